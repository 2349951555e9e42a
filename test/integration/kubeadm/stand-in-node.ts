/** A control-plane node in a folder, with kubeadm's files, and stand-ins for the kubelet, the API server, ctr and kubectl. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { parse, stringify } from 'yaml';
import { Authority, newKey } from '#tools/cluster/authority.ts';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { freePorts } from '../../support/free-port.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdIsAtLeast, etcdToolPath, etcdVersion } from '../../support/real-etcd.ts';
import { TlsWriter } from '../../support/tls-writer.ts';
import { KILL_STRIDE, workDirectory, type Result } from '../cluster-commands/folder-machine.ts';
import { Kubelet, type Image } from './kubelet.ts';

export const ETCD_VERSION: string = etcdVersion();
export const ETCD_IMAGE = `registry.example/etcd:${ETCD_VERSION}-0`;
const PORTS = 5;

/** An image's file holds only its name. The registry has every image. */
const CTR = `#!/bin/sh
store="$(dirname "$0")/images"
shift 2
case "$1 $2" in
  'images ls') cat "$store" ;;
  'images import') cat "$3" >>"$store" ;;
  'images pull') echo "$3" >>"$store" ;;
  'images label') grep -qxF "$3" "$store" && echo "$3" >>"$store.pinned" ;;
  'version ') printf 'Server:\\n  Version: v2.1.0\\n' ;;
  *) exit 1 ;;
esac
`;
const KUBECTL = `#!/bin/sh
work="$(dirname "$0")/../.."
[ ! -e "$work/api-is-down" ] || { echo 'connection refused' >&2; exit 1; }
case "$4" in
  get) cat "$work/kubeadm-config.json" ;;
  replace) cat >"$work/kubeadm-config.json" ;;
  *) exit 1 ;;
esac
`;

export class StandInNode {
  readonly name: string;
  readonly root: string;
  readonly port: number;
  readonly kubelet: Kubelet;
  readonly images = new Map<string, Image>([
    [ETCD_IMAGE, { file: etcdToolPath('etcd'), args: [] }],
    [RELEASE_IMAGE, quorateCommand()],
  ]);

  constructor(work: string, name: string, port: number) {
    this.name = name;
    this.root = join(work, name);
    this.port = port;
    mkdirSync(this.path('etc/kubernetes/manifests'), { recursive: true });
    this.write('bin/ctr', CTR, 0o755);
    this.write('bin/crictl', '#!/bin/sh\nexit 1\n', 0o755);
    this.write('bin/kubectl', KUBECTL, 0o755);
    this.write('bin/images', `${ETCD_IMAGE}\n`);
    this.write('image.tar', `${RELEASE_IMAGE}\n`);
    const isHere = (image: string): boolean => this.read('bin/images').split('\n').includes(image);
    this.kubelet = new Kubelet(this.root, (image) => (isHere(image) ? this.images.get(image) : undefined));
    onTestFinished(async () => {
      await this.kubelet.end();
      expect(this.kubelet.faults).toEqual([]);
    });
  }

  get url(): string {
    return `https://127.0.0.1:${this.port}`;
  }

  get peerUrl(): string {
    return `https://127.0.0.1:${this.port + 1}`;
  }

  get manifest(): string {
    return this.read('etc/kubernetes/manifests/etcd.yaml');
  }

  /** The words of `adopt` with the release's file. */
  get adopt(): string[] {
    return ['adopt', '--image-file', this.path('image.tar')];
  }

  path(name: string): string {
    return join(this.root, name);
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8');
  }

  write(name: string, text: string, mode = 0o600): void {
    mkdirSync(dirname(this.path(name)), { recursive: true });
    writeFileSync(this.path(name), text, { mode });
  }

  async attempt(words: readonly string[], env: NodeJS.ProcessEnv = {}, killAfterMs?: number): Promise<Result> {
    // The PATH would otherwise lead to this machine's own container runtime.
    if (!existsSync(this.path('bin/ctr'))) throw new Error(`${this.root} has lost its stand-in programs`);
    const { file, args } = quorateCommand();
    const own = {
      QUORATE_KUBERNETES_DIR: this.path('etc/kubernetes'),
      PATH: `${this.path('bin')}:${process.env['PATH']}`,
    };
    // A busy machine may need more than the default for a request.
    const patience = words[0] === 'certs' ? [] : ['--command-timeout=30s'];
    const all = [...args, ...words, ...patience];
    const child = spawn(file, all, { env: { ...process.env, HOME: this.root, ...own, ...env } });
    child.stdin.end();
    let [out, error] = ['', ''];
    child.stdout.on('data', (chunk) => (out += String(chunk)));
    child.stderr.on('data', (chunk) => (error += String(chunk)));
    onTestFinished(() => void child.kill('SIGKILL'));
    const timer = killAfterMs === undefined ? undefined : setTimeout(() => child.kill('SIGKILL'), killAfterMs);
    const [status] = (await once(child, 'close')) as [number | null];
    clearTimeout(timer);
    if (process.env['QUORATE_SHOW_COMMANDS'] !== undefined)
      console.info(`${this.name}# quorate ${words.join(' ')}\n${error}${out}`);
    return { status, out, error };
  }

  /** Resolves to all output of a command that must succeed. */
  async run(...words: readonly string[]): Promise<string> {
    return this.#expect(0, await this.attempt(words));
  }

  async refused(...words: readonly string[]): Promise<string> {
    return this.#expect(1, await this.attempt(words));
  }

  /** Kills the command at one step after another, and runs it again each time, until it ends with `status`. */
  async interrupted(status: number, ...words: readonly string[]): Promise<string> {
    const passed: string[] = [];
    for (;;) {
      const result = await this.attempt(words, {
        NODE_OPTIONS: `--require=${join(import.meta.dirname, '../cluster-commands/kill-at-step.cjs')}`,
        KILLED_AT: JSON.stringify(passed),
        KILL_STRIDE: String(KILL_STRIDE),
      });
      if (result.status !== null) {
        expect(passed, result.error).not.toEqual([]);
        return this.#expect(status, result);
      }
      passed.push(...Array.from(result.error.matchAll(/^passed:(.*)$/gm), ([, point = '']) => point));
    }
  }

  /** Writes what `kubeadm init` or `kubeadm join` would, with a comment and a flag of the operator's. */
  async install(authority: Authority, members: readonly StandInNode[]): Promise<void> {
    const pki = this.path('etc/kubernetes/pki/etcd');
    const key = newKey();
    const hosts = ['127.0.0.1'];
    const cert = await authority.issue({ commonName: this.name, hosts, usages: ['server', 'client'] }, key);
    const client = await authority.issue({ commonName: 'healthcheck-client', hosts: [], usages: ['client'] }, key);
    this.write('etc/kubernetes/pki/etcd/ca.crt', authority.certificate.toString());
    for (const [name, text] of Object.entries({ server: cert, peer: cert, 'healthcheck-client': client })) {
      this.write(`etc/kubernetes/pki/etcd/${name}.crt`, text);
      this.write(`etc/kubernetes/pki/etcd/${name}.key`, key);
    }
    const api = createServer({ cert, key }, (_request, response) => {
      response.writeHead(existsSync(this.path('../api-is-down')) ? 500 : 200).end();
    });
    await once(api.listen(this.port + 3, '127.0.0.1'), 'listening');
    onTestFinished(() => void api.close());
    for (const name of ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler']) {
      const readinessProbe = { httpGet: { host: '127.0.0.1', port: 'probe-port', path: '/readyz' } };
      const container = { name, readinessProbe, ports: [{ name: 'probe-port', containerPort: this.port + 3 }] };
      this.#place(name, stringify({ metadata: { name }, spec: { containers: [container] } }));
    }
    this.#place('etcd', this.#manifestText(pki, members));
  }

  /** As docs/kubernetes.md says, but without a clean exit. */
  async stopMember(): Promise<void> {
    renameSync(this.path('etc/kubernetes/manifests/etcd.yaml'), this.path('etc/kubernetes/manifests/.etcd.yaml'));
    await this.kubelet.stopMember('SIGKILL');
  }

  #place(name: string, text: string): void {
    this.write('etc/kubernetes/new.yaml', text);
    renameSync(this.path('etc/kubernetes/new.yaml'), this.path(`etc/kubernetes/manifests/${name}.yaml`));
  }

  #manifestText(pki: string, members: readonly StandInNode[]): string {
    const data = this.path('var/lib/etcd');
    const prefix = etcdIsAtLeast('3.6') ? '' : 'experimental-';
    return `# The operator's comment.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls=${this.url}
    - --cert-file=${pki}/server.crt
    - --client-cert-auth=true
    - --data-dir=${data}
    - ${prefix === '' ? '--feature-gates=InitialCorruptCheck=true' : '--experimental-initial-corrupt-check=true'}
    - --initial-advertise-peer-urls=${this.peerUrl}
    - --initial-cluster=${members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()}
    - --key-file=${pki}/server.key
    - --listen-client-urls=${this.url}
    - --listen-metrics-urls=http://127.0.0.1:${this.port + 2}
    - --listen-peer-urls=${this.peerUrl}
    - --name=${this.name}
    - --peer-cert-file=${pki}/peer.crt
    - --peer-client-cert-auth=true
    - --peer-key-file=${pki}/peer.key
    - --peer-trusted-ca-file=${pki}/ca.crt
    - --quota-backend-bytes=4000000000 # Raised by hand.
    - --trusted-ca-file=${pki}/ca.crt
    - --${prefix}watch-progress-notify-interval=5s
    image: ${ETCD_IMAGE}
    name: etcd
    startupProbe:
      failureThreshold: 24
      periodSeconds: 10
    volumeMounts:
    - mountPath: ${data}
      name: etcd-data
    - mountPath: ${pki}
      name: etcd-certs
  volumes:
  - hostPath:
      path: ${pki}
    name: etcd-certs
  - hostPath:
      path: ${data}
    name: etcd-data
`;
  }

  #expect(status: number, result: Result): string {
    expect(result.status, `${this.name}: ${result.error}${result.out}\n${this.kubelet.log}`).toBe(status);
    return result.error + result.out;
  }
}

export interface StandInCluster {
  readonly work: string;
  readonly nodes: readonly [StandInNode, StandInNode, StandInNode];
  readonly writer: TlsWriter;
  /** `etcd.local` of kubeadm-config. */
  readonly recorded: () => Record<string, unknown>;
}

/** Starts etcd on `size` nodes, under writes. The other nodes have no member. */
export async function startCluster(size: 1 | 3): Promise<StandInCluster> {
  const work = workDirectory();
  const first = await freePorts(3 * PORTS);
  const nodeAt = (at: number): StandInNode => new StandInNode(work, `cp${at + 1}`, first + at * PORTS);
  const nodes = [nodeAt(0), nodeAt(1), nodeAt(2)] as const;
  const members = nodes.slice(0, size);
  const authority = await Authority.create('etcd-ca', newKey());
  for (const node of members) await node.install(authority, members);
  const config = stringify({ apiVersion: 'kubeadm.k8s.io/v1beta4', etcd: { local: { dataDir: '/var/lib/etcd' } } });
  const configFile = join(work, 'kubeadm-config.json');
  writeFileSync(configFile, JSON.stringify({ metadata: {}, data: { ClusterConfiguration: config } }));
  const read = (name: string): string => nodes[0].read(`etc/kubernetes/pki/etcd/${name}`);
  const credentials = { ca: read('ca.crt'), cert: read('server.crt'), key: read('server.key') };
  const writer = new TlsWriter(
    members.map(({ url }) => url),
    credentials,
  );
  onTestFinished(() => writer.stop());
  writer.start();
  await writer.expectNoLoss();
  const recorded = (): Record<string, unknown> => {
    const { data } = JSON.parse(readFileSync(configFile, 'utf8')) as { data: { ClusterConfiguration: string } };
    return (parse(data.ClusterConfiguration) as { etcd: { local: Record<string, unknown> } }).etcd.local;
  };
  return { work, nodes, writer, recorded };
}
