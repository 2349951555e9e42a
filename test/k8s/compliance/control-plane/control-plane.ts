/** A local control plane with simulated nodes, run from binaries on the store under test. */
import { join } from 'node:path';
import { type Authority, CertificateFolder, type Issued } from '../../../support/certificates.ts';
import { freePort } from '../../../support/free-port.ts';
import type { ServerKind } from '../../../support/server-process.ts';
import { until } from '../../../support/until.ts';
import { KubeClient } from '../kube-client.ts';
import type { Access } from '../kubeconfig.ts';
import type { Binaries } from './binaries.ts';
import { Component } from './component.ts';
import { KubeletSimulator } from './kubelet-simulator.ts';
import { servingFlags, TOKEN } from './serving-flags.ts';
import { Store } from './store.ts';

export interface ControlPlaneOptions {
  readonly store: ServerKind;
  readonly members: number;
  readonly binaries: Binaries;
  readonly eventTtlSeconds: number;
  readonly compactionSeconds: number;
  /** A value of --etcd-servers-overrides. Each of its entries gets a new store, whose URLs replace the entry's. */
  readonly overrides?: string;
}

const NODES = ['node-1', 'node-2'];
const START_TIMEOUT_MS = 300_000;
/** Long timeouts, so that the controllers keep their leases on a busy machine. */
const LONG_ELECTION_FLAGS = [
  '--leader-elect-lease-duration=120s',
  '--leader-elect-renew-deadline=90s',
  '--leader-elect-retry-period=5s',
];

export class ControlPlane {
  readonly access: Access;
  /** The path of the administrator's kubeconfig. */
  readonly kubeconfig: string;
  readonly store: Store;
  /** `store`, and then those of the overrides. */
  readonly stores: Store[];
  readonly client: KubeClient;
  readonly #folder: CertificateFolder;
  readonly #accounts: Issued;
  readonly #components: Component[] = [];
  #nodes: KubeletSimulator | undefined;

  static async start(options: ControlPlaneOptions): Promise<ControlPlane> {
    const folder = new CertificateFolder();
    const authority = await folder.authority('compliance');
    const store = await Store.start(options.store, options.members, authority);
    const port = await freePort();
    const access: Access = {
      server: `https://127.0.0.1:${port}`,
      ca: Buffer.from(authority.cert),
      token: TOKEN,
    };
    const accounts = await authority.issue('service-accounts');
    const kubeconfig = folder.write('kubeconfig', kubeconfigFor(access.server, authority.caFile));
    const plane = new ControlPlane(folder, store, access, accounts, kubeconfig);
    try {
      await plane.#startApiServer(port, authority, options);
      plane.#startControllers(options.binaries, authority.caFile);
      const identity = await authority.issue('kubelet');
      plane.#nodes = await KubeletSimulator.start(plane.client, NODES, identity);
      return plane;
    } catch (error) {
      await plane.stop();
      throw error;
    }
  }

  private constructor(folder: CertificateFolder, store: Store, access: Access, accounts: Issued, kubeconfig: string) {
    this.#folder = folder;
    this.#accounts = accounts;
    this.store = store;
    this.stores = [store];
    this.access = access;
    this.kubeconfig = kubeconfig;
    this.client = new KubeClient(access);
  }

  /** The names of the components that have exited unexpectedly. */
  get ended(): string[] {
    return this.#components.filter(({ running }) => !running).map(({ name }) => name);
  }

  logTail(name: string): string {
    return this.#components.find((component) => component.name === name)?.logTail() ?? '';
  }

  async stop(): Promise<void> {
    await this.#nodes?.stop();
    this.client.close();
    for (const component of this.#components.reverse()) await component.stop();
    await Promise.all(this.stores.map((store) => store.stop()));
    this.#folder.remove();
  }

  async #startApiServer(port: number, authority: Authority, options: ControlPlaneOptions): Promise<void> {
    const storeClient = await authority.issue('apiserver-etcd-client', { usages: ['client'] });
    this.#start('kube-apiserver', options.binaries.apiServer, [
      `--etcd-servers=${this.store.urls}`,
      ...(await this.#startOverrides(authority, options)),
      `--etcd-cafile=${authority.caFile}`,
      `--etcd-certfile=${storeClient.certFile}`,
      `--etcd-keyfile=${storeClient.keyFile}`,
      `--etcd-compaction-interval=${options.compactionSeconds}s`,
      `--event-ttl=${options.eventTtlSeconds}s`,
      ...(await servingFlags(this.#folder, authority, this.#accounts, port)),
    ]);
    await until('kube-apiserver is ready, or has exited', () => this.#isReadyOrEnded(), START_TIMEOUT_MS);
    for (const name of this.ended) throw new Error(`${name} has exited:\n${this.logTail(name)}`);
  }

  /** Resolves to the API server's flags for them. */
  async #startOverrides(authority: Authority, { store: kind, overrides }: ControlPlaneOptions): Promise<string[]> {
    if (overrides === undefined) return [];
    const entries: string[] = [];
    for (const entry of overrides.split(',')) {
      const [resource, urls = ''] = entry.split('#');
      const store = await Store.start(kind, urls.split(';').length, authority);
      this.stores.push(store);
      entries.push(`${resource}#${store.urls.replaceAll(',', ';')}`);
    }
    return [`--etcd-servers-overrides=${entries.join(',')}`];
  }

  async #isReadyOrEnded(): Promise<boolean> {
    return this.ended.length > 0 || (await this.client.text('/readyz')) === 'ok';
  }

  #startControllers({ controllerManager, scheduler }: Binaries, caFile: string): void {
    const common = [`--kubeconfig=${this.kubeconfig}`, '--secure-port=0', '--profiling=false', ...LONG_ELECTION_FLAGS];
    if (controllerManager !== undefined) {
      this.#start('kube-controller-manager', controllerManager, [
        ...common,
        `--service-account-private-key-file=${this.#accounts.keyFile}`,
        `--root-ca-file=${caFile}`,
        '--node-monitor-grace-period=300s',
      ]);
    }
    if (scheduler !== undefined) this.#start('kube-scheduler', scheduler, common);
  }

  #start(name: string, file: string, args: readonly string[]): void {
    this.#components.push(new Component(name, file, args, join(this.#folder.dir, `${name}.log`)));
  }
}

/** JSON is valid YAML. */
function kubeconfigFor(server: string, caFile: string): string {
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'c', cluster: { server, 'certificate-authority': caFile } }],
    users: [{ name: 'u', user: { token: TOKEN } }],
    contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
    'current-context': 'x',
  });
}
