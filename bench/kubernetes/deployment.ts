/** The members of one round of a Kubernetes case, within their limits, and the objects that they start with. */
import type { BenchCase, CaseContext, Measurement, StartServer } from '../case.ts';
import { withClient } from '../cases/clients.ts';
import { preload } from '../load/preload.ts';
import { KeySpace } from '../load/workload.ts';
import type { Cluster } from '../servers/cluster.ts';
import type { Link } from '../servers/link.ts';
import type { Server } from '../servers/server.ts';
import { clientFigures, serverFigures } from './figures.ts';
import { FLOOD_PREFIX } from './flood.ts';
import { Limits } from './limits.ts';
import type { OpenLoop, TimedPhase, Workload } from './open-loop.ts';
import { preloadResource } from './prepare.ts';
import { type Resource, resourcesOf } from './resources.ts';
import { kubernetesSeries, Schedule, type Share, shareOf } from './schedule.ts';
import { RAISED_QUOTA_FLAG, type Settings } from './settings.ts';
import type { Tally } from './tally.ts';

const EVENT_TTL_SECONDS = 86_400;
const GB = 1e9;
/** For the time limit: the preload, the snapshot and the restore together. */
const TIME_PER_GB_MS = 600_000;

interface DeploymentCase extends Omit<BenchCase, 'name' | 'run'> {
  readonly family: string;
  /** What makes it another workload, besides the store and the members. */
  readonly variants?: readonly (string | false)[];
  run(deployment: Deployment): Promise<Measurement[]>;
}

/** The documents select published results by name, so the name holds every option that makes another workload. */
export function deploymentCase(settings: Settings, members: number, definition: DeploymentCase): BenchCase {
  const { profile, objectBytes, ballastGB, memoryGB, scale, shape } = settings;
  const variants = [
    members > 1 && `${members} members`,
    objectBytes !== settings.defaultObjectBytes && `${objectBytes} B objects`,
    ballastGB > 0 && `${ballastGB} GB ballast`,
    memoryGB !== undefined && `${memoryGB} GB memory`,
    ...(definition.variants ?? []),
  ].filter((variant) => variant !== false);
  // The shape of production scales its load to the server.
  const nodes = shape === undefined ? [`${Math.round(profile.nodes / scale / 1000)}k`] : [];
  const dataGB = members * (ballastGB + (profile.pods * objectBytes) / GB);
  return {
    ...definition,
    name: [definition.family, ...nodes, ...variants].join('-').replaceAll(' ', '-').toLowerCase(),
    title: [definition.title, ...variants].join(', '),
    needsMutualTls: shape !== undefined,
    extraTimeMs: Math.round((definition.extraTimeMs ?? 0) + dataGB * TIME_PER_GB_MS),
    run: async (context) => {
      const deployment = new Deployment(context, settings, members);
      try {
        return await definition.run(deployment);
      } finally {
        await deployment.remove();
      }
    },
  };
}

export class Deployment {
  readonly context: CaseContext;
  readonly settings: Settings;
  readonly limits: Limits;
  /** See WriteCosts. Set it before the start. */
  counterWrapper: readonly string[] | undefined;
  readonly #members: number;
  #servers: readonly Server[] = [];
  #cluster: Cluster | undefined;

  constructor(context: CaseContext, settings: Settings, members: number) {
    const { memoryGB } = settings;
    this.context = context;
    this.settings = settings;
    this.limits = new Limits(context.dir, members, memoryGB === undefined ? undefined : Math.round(memoryGB * GB));
    this.#members = members;
  }

  get servers(): readonly Server[] {
    return this.#servers;
  }

  get link(): Link | undefined {
    return this.#cluster?.link;
  }

  /** The member of each API server. */
  get ports(): number[] {
    const servers = this.#servers;
    const length = this.settings.shape?.apiServers ?? servers.length;
    return Array.from({ length }, (_, n) => (servers[n % servers.length] as Server).port);
  }

  /** Returns the leader. */
  async start(): Promise<Server> {
    const { shape } = this.settings;
    if (this.#members === 1 && shape === undefined) {
      const server = await this.context.start(this.startOptions(0));
      this.#servers = [server];
      return server;
    }
    const cluster = await this.context.startCluster((member) => this.startOptions(member), shape?.roundTripMs);
    this.#cluster = cluster;
    this.#servers = cluster.running;
    return cluster.leader();
  }

  async leader(): Promise<Server> {
    return (await this.#cluster?.leader()) ?? (this.#servers[0] as Server);
  }

  /** Kills a member of a cluster, and starts it again on the same ports. */
  async restart(member: Server): Promise<void> {
    const cluster = this.#cluster as Cluster;
    await cluster.startMember(await cluster.killMember(member));
    this.#servers = cluster.running;
  }

  startOptions(member: number): StartServer {
    const { floodQuota, tenants, loopDelay } = this.settings;
    const quota = floodQuota === undefined ? RAISED_QUOTA_FLAG : `--prefix-quota=${FLOOD_PREFIX}=${floodQuota}`;
    const flags = [quota, ...(tenants === undefined ? [] : ['--tenant-quota=/=1TiB', '--early-compaction'])];
    const wrapper = [...this.limits.wrapper(member), ...(this.counterWrapper ?? [])];
    return { probe: loopDelay || this.counterWrapper !== undefined, flags, wrapper };
  }

  /** Returns the writes and watches of the preloaded objects: all, or those of one store's share. */
  async preload(
    { port }: Server,
    share?: Share,
  ): Promise<Required<Pick<Workload, 'schedule' | 'watched'>> & { pods: Resource }> {
    const { profile, objectBytes, nodeBytes, ballastGB, tenants = 1 } = this.settings;
    const others = new KeySpace('/tenant-', (number) => `${number}/configmaps/default/map`);
    if (tenants > 1) await preload(port, { keys: others, count: tenants - 1, valueBytes: objectBytes });
    const count = Math.round((ballastGB * GB) / objectBytes);
    const keys = new KeySpace('/registry/configmaps/ballast/');
    if (count > 0) await preload(port, { keys, count, valueBytes: objectBytes });
    const resources = resourcesOf(profile, objectBytes, nodeBytes);
    const series = kubernetesSeries(profile, resources);
    const schedule = new Schedule(share === undefined ? series : shareOf(series, resources, share));
    const watched = [resources.pods, resources.nodes, resources.leases].filter((one) =>
      schedule.resources.includes(one),
    );
    for (const resource of watched) await preloadResource(port, resource);
    resources.events.lease = await withClient(port, (client) => client.leaseGrant({ TTL: EVENT_TTL_SECONDS }));
    // A follower may still be applying the preload. A linearizable read waits for that.
    await Promise.all(this.#servers.map((server) => withClient(server.port, (client) => client.revision())));
    return { schedule, watched, pods: resources.pods };
  }

  /** Runs a phase through all members. */
  async measure(load: OpenLoop, phase: TimedPhase): Promise<{ tally: Tally; figures: Measurement[] }> {
    const [tally, consumed] = await load.run(this.ports, phase, (running) => serverFigures(this, running));
    return { tally, figures: [...clientFigures(tally), ...consumed] };
  }

  async remove(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill()));
    await this.#cluster?.stop();
    await this.limits.remove();
  }
}
