/**
 * The load of a large Kubernetes cluster, in an open loop. docs/benchmarks.md describes the workload and the method.
 *
 * A round preloads the store once and runs these phases on it: without a disk limit, with one, after a restart with a cold page
 * cache, and a snapshot with its restore.
 */
import { type BenchCase, type CaseContext, cost, type Measurement, type StartServer } from '../case.ts';
import { clientFigures, serverFigures } from '../kubernetes/figures.ts';
import { FLOOD_PREFIX, floodFigures } from '../kubernetes/flood.ts';
import { Limits } from '../kubernetes/limits.ts';
import { Lister } from '../kubernetes/lister.ts';
import { OpenLoop, type Phase } from '../kubernetes/open-loop.ts';
import { preloadResource, settle } from '../kubernetes/prepare.ts';
import { resourcesOf } from '../kubernetes/resources.ts';
import { kubernetesSeries, Schedule } from '../kubernetes/schedule.ts';
import {
  DEFAULT_OBJECT_BYTES,
  type KubernetesOptions,
  PROFILES,
  RAISED_QUOTA_FLAG,
  type Settings,
  settingsOf,
} from '../kubernetes/settings.ts';
import { snapshotAndRestore } from '../kubernetes/snapshot-restore.ts';
import { preload } from '../load/preload.ts';
import { KeySpace } from '../load/workload.ts';
import { evictFiles } from '../servers/page-cache.ts';
import type { Server } from '../servers/server.ts';
import type { Sizes } from '../sizes.ts';
import { withClient } from './clients.ts';

/** The baseline of a general-purpose cloud disk. */
const CLOUD_DISK = { writeIops: 3000, writeBytesPerSecond: 125e6 } as const;
const COLD_DISK = { readIops: 3000 } as const;
const EVENT_TTL_SECONDS = 86_400;
const GB = 1e9;
/** For the time limit: the preload, the snapshot and the restore together. */
const TIME_PER_GB_MS = 600_000;
const TIME_PER_FLOOD_OBJECT_MS = 1;

export function kubernetesCase(sizes: Sizes, members: number, options: KubernetesOptions): BenchCase {
  const settings = settingsOf(sizes.kubernetes, options);
  const { profile, objectBytes, ballastGB, memoryGB, warmupMs, durationMs, flood, floodQuota } = settings;
  // Published results are replaced by name, so the name holds every option that changes the workload.
  const variants = [
    members > 1 && `${members} members`,
    objectBytes !== DEFAULT_OBJECT_BYTES && `${objectBytes} B objects`,
    ballastGB > 0 && `${ballastGB} GB ballast`,
    memoryGB !== undefined && `${memoryGB} GB memory`,
    !settings.lists && 'no LISTs',
    flood !== undefined && `flood of ${flood.objects}`,
    flood !== undefined && flood.batch > 1 && `${flood.batch} per txn`,
    floodQuota !== undefined && `${floodQuota} quota`,
  ].filter((variant) => variant !== false);
  const nodes = options.nodes ?? PROFILES[0].nodes;
  const dataGB = members * (ballastGB + (profile.pods * objectBytes) / GB);
  return {
    name: [`kubernetes-${nodes / 1000}k`, ...variants].join('-').replaceAll(' ', '-').toLowerCase(),
    family: 'kubernetes',
    title: [`Kubernetes with ${profile.nodes.toLocaleString('en')} nodes for ${durationMs / 1000} s`, ...variants].join(
      ', ',
    ),
    extraTimeMs: Math.round(
      2 * (warmupMs + durationMs) + dataGB * TIME_PER_GB_MS + (flood?.objects ?? 0) * TIME_PER_FLOOD_OBJECT_MS,
    ),
    run: async (context) => {
      const limits = new Limits(context.dir, members, memoryGB === undefined ? undefined : Math.round(memoryGB * GB));
      const round = new Round(context, settings, limits);
      try {
        return await round.run(members);
      } finally {
        await round.killServers();
        await limits.remove();
      }
    },
  };
}

class Round {
  readonly #context: CaseContext;
  readonly #settings: Settings;
  readonly #limits: Limits;
  #servers: readonly Server[] = [];

  constructor(context: CaseContext, settings: Settings, limits: Limits) {
    this.#context = context;
    this.#settings = settings;
    this.#limits = limits;
  }

  async run(members: number): Promise<Measurement[]> {
    const { diskLimit, durationMs, compactionMs, restart, restore, quietMs, flood } = this.#settings;
    const leader = await this.#start(members);
    const startMs = performance.now();
    const load = await this.#preload(leader.port);
    const figures = [cost('preload', (performance.now() - startMs) / 1000, 's')];
    await Promise.all(this.#servers.map((server) => settle(server, quietMs)));

    let { warmupMs } = this.#settings;
    if (flood !== undefined) return [...figures, ...(await floodFigures(leader.port, load, flood, warmupMs))];
    if (diskLimit !== 'on') {
      figures.push(...(await this.#phase(load, '', { warmupMs, durationMs })));
      // The server is warm now, and its compactions have work to do.
      warmupMs = Math.min(warmupMs, compactionMs);
    }
    if (diskLimit !== 'off' && this.#canLimitDisk('the phase with a disk limit')) {
      this.#limits.limitDisk(CLOUD_DISK);
      figures.push(...(await this.#phase(load, '3,000 IOPS: ', { warmupMs, durationMs })));
    }
    if (members > 1) return figures;
    if (restart !== undefined && this.#canLimitDisk('the cold restart'))
      figures.push(...(await this.#coldRestart(load, restart)));
    this.#limits.limitDisk({});
    if (restore)
      figures.push(...(await snapshotAndRestore(this.#context, this.#servers[0] as Server, this.#options(0))));
    return figures;
  }

  async killServers(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill()));
  }

  /** Returns the leader. */
  async #start(members: number): Promise<Server> {
    if (members === 1) {
      const server = await this.#context.start(this.#options(0));
      this.#servers = [server];
      return server;
    }
    const cluster = await this.#context.startCluster((member) => this.#options(member));
    this.#servers = cluster.running;
    return cluster.leader();
  }

  #options(member: number): StartServer {
    const { floodQuota } = this.#settings;
    const quota = floodQuota === undefined ? RAISED_QUOTA_FLAG : `--prefix-quota=${FLOOD_PREFIX}=${floodQuota}`;
    return { probe: true, flags: [quota], wrapper: this.#limits.wrapper(member) };
  }

  async #preload(port: number): Promise<OpenLoop> {
    const { profile, objectBytes, ballastGB, compactionMs, lists } = this.#settings;
    const ballast = Math.round((ballastGB * GB) / objectBytes);
    if (ballast > 0)
      await preload(port, {
        keys: new KeySpace('/registry/configmaps/ballast/'),
        count: ballast,
        valueBytes: objectBytes,
      });
    const resources = resourcesOf(profile, objectBytes);
    const watched = [resources.pods, resources.nodes, resources.leases];
    for (const resource of watched) await preloadResource(port, resource);
    resources.events.lease = await withClient(port, (client) => client.leaseGrant({ TTL: EVENT_TTL_SECONDS }));
    return new OpenLoop({
      schedule: new Schedule(kubernetesSeries(profile, resources)),
      compactionMs,
      watched,
      listers: lists ? watched.map((resource) => new Lister(resource)) : [],
    });
  }

  async #phase(load: OpenLoop, prefix: string, phase: Phase): Promise<Measurement[]> {
    const ports = this.#servers.map(({ port }) => port);
    const [tally, consumed] = await load.run(ports, phase, () =>
      serverFigures(this.#servers, this.#limits, phase.durationMs),
    );
    return [...clientFigures(tally, phase.durationMs), ...consumed].map((figure) => ({
      ...figure,
      name: prefix + figure.name,
      headline: figure.name === 'write p99',
    }));
  }

  async #coldRestart(load: OpenLoop, how: 'kill' | 'stop'): Promise<Measurement[]> {
    await this.#servers[0]?.[how]();
    await evictFiles(this.#context.dataDir());
    this.#limits.limitDisk(COLD_DISK);
    const { healthyMs } = await this.#start(1);
    const prefix = `cold restart after ${how}: `;
    const figures = await this.#phase(load, prefix, { warmupMs: 0, durationMs: this.#settings.afterRestartMs });
    return [cost(`${prefix}until healthy`, healthyMs, 'ms'), ...figures];
  }

  #canLimitDisk(what: string): boolean {
    const reason = this.#limits.noDiskLimit;
    if (reason !== undefined) console.error(`SKIPPED ${what}: ${reason}`);
    return reason === undefined;
  }
}
