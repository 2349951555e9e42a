/** kube-apiserver and kube-controller-manager as plain processes on loopback. There are no nodes, so Pods stay pending. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { must } from '#core/base/assert.ts';
import { need, type Need } from './needs.ts';
import { PlaneLauncher } from './plane-launcher.ts';

const BIN = process.env['KUBEBUILDER_ASSETS'] ?? '';
export const CONTROL_PLANE: Need = need(
  'KUBEBUILDER_ASSETS, a folder with kube-apiserver, kube-controller-manager and kubectl',
  () => BIN !== '',
);

const WAIT_MS = 180_000;

export class ControlPlane {
  #configured: PlaneLauncher | undefined;
  #encryptionFile = '';

  get #launcher(): PlaneLauncher {
    return must(this.#configured, 'configured control plane');
  }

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
    this.#configured = await PlaneLauncher.create();
    const aesgcm = { keys: [{ name: 'test', secret: randomBytes(32).toString('base64') }] };
    this.#encryptionFile = this.#file('encryption', {
      apiVersion: 'apiserver.config.k8s.io/v1',
      kind: 'EncryptionConfiguration',
      resources: [{ resources: ['*.*'], providers: [isEncrypted ? { aesgcm } : { identity: {} }] }],
    });
  }

  startApiServer(storeFlags: readonly string[]): Promise<void> {
    return this.#launcher.startApiServer(join(BIN, 'kube-apiserver'), [
      ...storeFlags,
      `--encryption-provider-config=${this.#encryptionFile}`,
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
    ]);
  }

  /** Resolves once the garbage collector runs, which it shows by deleting an orphan. */
  async restartControllers(...flags: readonly string[]): Promise<void> {
    await this.kill('kube-controller-manager');
    this.#launcher.start('kube-controller-manager', join(BIN, 'kube-controller-manager'), [
      `--kubeconfig=${this.#launcher.kubeconfig}`,
      '--leader-elect=false',
      '--secure-port=0',
      `--flex-volume-plugin-dir=${join(this.#launcher.folder.dir, 'plugins')}`,
      ...flags,
    ]);
    const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'absent', uid: crypto.randomUUID() }];
    await this.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'orphan', ownerReferences } });
    await this.waitFor('get configmap/orphan --ignore-not-found', '');
  }

  /** The command is split at spaces. */
  async kubectl(command: string): Promise<string> {
    const { kubeconfig, folder } = this.#launcher;
    const args = [`--kubeconfig=${kubeconfig}`, `--cache-dir=${join(folder.dir, 'cache')}`, ...command.split(' ')];
    return (
      await promisify(execFile)(join(BIN, 'kubectl'), args, { timeout: WAIT_MS, maxBuffer: 2 ** 26 })
    ).stdout.trim();
  }

  async create(...items: readonly object[]): Promise<void> {
    await this.kubectl(`create --validate=false -f ${this.#file('list', { apiVersion: 'v1', kind: 'List', items })}`);
  }

  /** Repeats a kubectl command until it prints the expected text. */
  async waitFor(command: string, expected: string): Promise<void> {
    for (const deadlineMs = performance.now() + WAIT_MS; ; await sleep(2000)) {
      const printed = await this.kubectl(command).catch(String);
      if (printed === expected) return;
      this.#launcher.throwIfEnded();
      if (performance.now() < deadlineMs) continue;
      const logs = ['kube-apiserver', 'kube-controller-manager'].map((name) => this.#launcher.logTail(name));
      throw new Error(`kubectl ${command} printed:\n${printed}\nexpected:\n${expected}\nlogs:\n${logs.join('\n')}`);
    }
  }

  /** Much cheaper than kubectl. Rejects with the server's message unless the status is a success. */
  request(method: string, path: string, body?: object): Promise<unknown> {
    return this.#launcher.client.call(method, path, body);
  }

  kill(name: string): Promise<void> {
    return this.#launcher.kill(name);
  }

  async stop(): Promise<void> {
    await this.#configured?.stop();
  }

  #file(name: string, content: object): string {
    return this.#launcher.folder.write(name, JSON.stringify(content));
  }
}
