/** kube-apiserver and kube-controller-manager as plain processes on loopback. There are no nodes, so Pods stay pending. */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePort } from './free-port.ts';
import { need, type Need } from './needs.ts';

const BIN = process.env['KUBEBUILDER_ASSETS'] ?? '';
export const CONTROL_PLANE: Need = need(
  'KUBEBUILDER_ASSETS, a folder with kube-apiserver, kube-controller-manager and kubectl',
  () => BIN !== '',
);

const WAIT_MS = 180_000;

export class ControlPlane {
  readonly #dir = mkdtempSync(join(tmpdir(), 'quorate-control-plane-'));
  readonly #kubeconfig = `--kubeconfig=${join(this.#dir, 'kubeconfig')}`;
  readonly #processes = new Map<string, ChildProcess>();
  #apiServerFlags: readonly string[] = [];
  #server = { port: 0, token: '' };
  #logTail = '';

  /** With `tlsFlags`, `endpoint` is a list of URLs. */
  async start(
    endpoint: string,
    etcdPrefix: string,
    isEncrypted: boolean,
    tlsFlags: readonly string[] = [],
  ): Promise<void> {
    const servers = `--etcd-servers=${tlsFlags.length > 0 ? '' : 'http://'}${endpoint}`;
    await this.configure(isEncrypted);
    await this.startApiServer([servers, ...tlsFlags, `--etcd-prefix=${etcdPrefix}`, '--etcd-compaction-interval=0']);
    await this.restartControllers();
  }

  /** Chooses the port and the keys, which outlast a restart. */
  async configure(isEncrypted: boolean): Promise<void> {
    const port = await freePort();
    const token = randomBytes(16).toString('hex');
    this.#server = { port, token };
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const key = this.#file('key', privateKey.export({ type: 'pkcs1', format: 'pem' }));
    this.#file('kubeconfig', {
      'current-context': 'test',
      clusters: [{ name: 'test', cluster: { server: `https://127.0.0.1:${port}`, 'insecure-skip-tls-verify': true } }],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    });
    const aesgcm = { keys: [{ name: 'test', secret: randomBytes(32).toString('base64') }] };
    const encryption = this.#file('encryption', {
      apiVersion: 'apiserver.config.k8s.io/v1',
      kind: 'EncryptionConfiguration',
      resources: [{ resources: ['*.*'], providers: [isEncrypted ? { aesgcm } : { identity: {} }] }],
    });
    this.#apiServerFlags = [
      `--encryption-provider-config=${encryption}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
      `--secure-port=${port}`,
      `--cert-dir=${this.#dir}`,
      `--token-auth-file=${this.#file('tokens', `${token},admin,1,system:masters`)}`,
      `--service-account-key-file=${key}`,
      `--service-account-signing-key-file=${key}`,
      '--service-account-issuer=https://127.0.0.1',
      '--service-cluster-ip-range=10.96.0.0/16',
    ];
  }

  async startApiServer(storeFlags: readonly string[]): Promise<void> {
    this.#spawn('kube-apiserver', [...storeFlags, ...this.#apiServerFlags]);
    await this.#until('/readyz', () => this.request('GET', '/readyz'), 'ok');
  }

  /** Resolves once the garbage collector runs, which it shows by deleting an orphan. */
  async restartControllers(...flags: readonly string[]): Promise<void> {
    await this.kill('kube-controller-manager');
    this.#spawn('kube-controller-manager', [
      this.#kubeconfig,
      '--leader-elect=false',
      '--secure-port=0',
      `--flex-volume-plugin-dir=${join(this.#dir, 'plugins')}`,
      ...flags,
    ]);
    const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'absent', uid: crypto.randomUUID() }];
    await this.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'orphan', ownerReferences } });
    await this.waitFor('get configmap/orphan --ignore-not-found', '');
  }

  /** The command is split at spaces. */
  async kubectl(command: string): Promise<string> {
    const args = [this.#kubeconfig, `--cache-dir=${join(this.#dir, 'cache')}`, ...command.split(' ')];
    return (
      await promisify(execFile)(join(BIN, 'kubectl'), args, { timeout: WAIT_MS, maxBuffer: 2 ** 26 })
    ).stdout.trim();
  }

  async create(...items: readonly object[]): Promise<void> {
    await this.kubectl(`create --validate=false -f ${this.#file('list', { apiVersion: 'v1', kind: 'List', items })}`);
  }

  /** Repeats a kubectl command until it prints the expected text. */
  waitFor(command: string, expected: string): Promise<void> {
    return this.#until(`kubectl ${command}`, () => this.kubectl(command), expected);
  }

  /** Much cheaper than kubectl. Resolves to the body, and rejects with it unless the status is a success. */
  async request(method: string, path: string, body?: object): Promise<string> {
    const { port, token } = this.#server;
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const call = request({ host: '127.0.0.1', port, method, path, headers, rejectUnauthorized: false });
    const [response] = (await once(call.end(body && JSON.stringify(body)), 'response')) as [IncomingMessage];
    const content = await text(response);
    if ((response.statusCode ?? 0) >= 300) throw new Error(`${method} ${path}: ${content}`);
    return content;
  }

  async #until(what: string, read: () => Promise<string>, expected: string): Promise<void> {
    for (const deadlineMs = performance.now() + WAIT_MS; ; await sleep(2000)) {
      const printed = await read().catch(String);
      if (printed === expected) return;
      if (performance.now() > deadlineMs || [...this.#processes.values()].some(({ exitCode }) => exitCode !== null))
        throw new Error(`${what} printed:\n${printed}\nexpected:\n${expected}\nlog:\n${this.#logTail}`);
    }
  }

  async stop(): Promise<void> {
    for (const name of this.#processes.keys()) await this.kill(name);
    rmSync(this.#dir, { recursive: true, force: true });
  }

  #file(name: string, content: string | object): string {
    writeFileSync(join(this.#dir, name), typeof content === 'string' ? content : JSON.stringify(content));
    return join(this.#dir, name);
  }

  #spawn(name: string, args: readonly string[]): void {
    const child = spawn(join(BIN, name), args, { stdio: ['ignore', 'ignore', 'pipe'] });
    child.stderr.on('data', (chunk) => (this.#logTail = (this.#logTail + String(chunk)).slice(-2000)));
    this.#processes.set(name, child);
  }

  async kill(name: string): Promise<void> {
    const child = this.#processes.get(name);
    this.#processes.delete(name);
    if (child?.kill('SIGKILL') === true) await once(child, 'exit');
  }
}
