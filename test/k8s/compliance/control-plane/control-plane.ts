/** A local control plane with simulated nodes, run from binaries on the store under test. */
import { PlaneLauncher } from '../../../support/plane-launcher.ts';
import type { ServerKind } from '../../../support/server-process.ts';
import type { KubeClient } from '../kube-client.ts';
import type { Binaries } from './binaries.ts';
import { KubeletSimulator } from './kubelet-simulator.ts';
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
/** Long timeouts, so that the controllers keep their leases on a busy machine. */
const LONG_ELECTION_FLAGS = [
  '--leader-elect-lease-duration=120s',
  '--leader-elect-renew-deadline=90s',
  '--leader-elect-retry-period=5s',
];

export class ControlPlane {
  readonly launcher: PlaneLauncher;
  readonly store: Store;
  /** `store`, and then those of the overrides. */
  readonly stores: Store[];
  readonly client: KubeClient;
  #nodes: KubeletSimulator | undefined;

  static async start(options: ControlPlaneOptions): Promise<ControlPlane> {
    const launcher = await PlaneLauncher.create();
    const plane = new ControlPlane(launcher, await Store.start(options.store, options.members, launcher.authority));
    try {
      await plane.#startApiServer(options);
      plane.#startControllers(options.binaries);
      plane.#nodes = await KubeletSimulator.start(plane.client, NODES, await launcher.authority.issue('kubelet'));
      return plane;
    } catch (error) {
      await plane.stop();
      throw error;
    }
  }

  private constructor(launcher: PlaneLauncher, store: Store) {
    this.launcher = launcher;
    this.store = store;
    this.stores = [store];
    this.client = launcher.client;
  }

  async stop(): Promise<void> {
    await this.#nodes?.stop();
    await this.launcher.stop();
    await Promise.all(this.stores.map((store) => store.stop()));
  }

  async #startApiServer(options: ControlPlaneOptions): Promise<void> {
    const { authority } = this.launcher;
    const storeClient = await authority.issue('apiserver-etcd-client', { usages: ['client'] });
    await this.launcher.startApiServer(options.binaries.apiServer, [
      `--etcd-servers=${this.store.urls}`,
      ...(await this.#startOverrides(options)),
      `--etcd-cafile=${authority.caFile}`,
      `--etcd-certfile=${storeClient.certFile}`,
      `--etcd-keyfile=${storeClient.keyFile}`,
      `--etcd-compaction-interval=${options.compactionSeconds}s`,
      `--event-ttl=${options.eventTtlSeconds}s`,
      '--authorization-mode=RBAC',
      '--allow-privileged',
    ]);
  }

  /** Resolves to the API server's flags for them. */
  async #startOverrides({ store: kind, overrides }: ControlPlaneOptions): Promise<string[]> {
    if (overrides === undefined) return [];
    const entries: string[] = [];
    for (const entry of overrides.split(',')) {
      const [resource, urls = ''] = entry.split('#');
      const store = await Store.start(kind, urls.split(';').length, this.launcher.authority);
      this.stores.push(store);
      entries.push(`${resource}#${store.urls.replaceAll(',', ';')}`);
    }
    return [`--etcd-servers-overrides=${entries.join(',')}`];
  }

  #startControllers({ controllerManager, scheduler }: Binaries): void {
    const { launcher } = this;
    const common = [
      `--kubeconfig=${launcher.kubeconfig}`,
      '--secure-port=0',
      '--profiling=false',
      ...LONG_ELECTION_FLAGS,
    ];
    if (controllerManager !== undefined) {
      launcher.start('kube-controller-manager', controllerManager, [
        ...common,
        `--service-account-private-key-file=${launcher.accounts.keyFile}`,
        `--root-ca-file=${launcher.authority.caFile}`,
        '--node-monitor-grace-period=300s',
      ]);
    }
    if (scheduler !== undefined) launcher.start('kube-scheduler', scheduler, common);
  }
}
