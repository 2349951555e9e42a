/** The profiles of the Kubernetes workload, and the settings that follow from the command line. */
import type { Contender } from '../servers/server.ts';
import type { KubernetesSizes } from '../sizes.ts';

export interface FloodSize {
  /** Counts the attempts, of which a quota may reject some. */
  readonly objects: number;
  /** Objects per txn. An API server creates one, and more let a slow machine finish. */
  readonly batch: number;
}

export interface Profile {
  readonly nodes: number;
  /** The node objects in the store, over which all nodes' updates are spread. Default: `nodes`. */
  readonly nodeObjects?: number;
  readonly pods: number;
  readonly podsReplacedPerSecond: number;
}

/** The first is the default: the largest cluster that Kubernetes tests. */
export const PROFILES: readonly [Profile, ...Profile[]] = [
  { nodes: 5000, pods: 150_000, podsReplacedPerSecond: 100 },
  { nodes: 30_000, pods: 400_000, podsReplacedPerSecond: 200 },
  { nodes: 100_000, pods: 900_000, podsReplacedPerSecond: 500 },
];

export const DISTURBANCE_NAMES = ['leader', 'follower', 'api-server', 'disk', 'restart', 'relist'] as const;
export type DisturbanceName = (typeof DISTURBANCE_NAMES)[number];

const DEFAULT_OBJECT_BYTES = 5000;
/** High enough that no run reaches it. */
export const RAISED_QUOTA_FLAG = `--quota-backend-bytes=${100 * 2 ** 30}`;

/** As given on the command line; undefined for the default. */
export interface KubernetesOptions {
  readonly nodes?: number | undefined;
  readonly pods?: number | undefined;
  readonly loadFactor?: number | undefined;
  readonly compactionSeconds?: number | undefined;
  readonly stepSeconds?: number | undefined;
  readonly steps?: number | undefined;
  readonly overloadSeconds?: number | undefined;
  readonly loopDelay?: boolean | undefined;
  readonly objectBytes?: number | undefined;
  readonly durationSeconds?: number | undefined;
  readonly warmupSeconds?: number | undefined;
  readonly diskLimit?: 'off' | 'on' | 'both' | undefined;
  readonly lists?: boolean | undefined;
  readonly memoryGB?: number | undefined;
  readonly ballastGB?: number | undefined;
  readonly restart?: 'kill' | 'stop' | undefined;
  readonly restore?: boolean | undefined;
  /** How many objects of a custom resource to create beside the load, how many per txn, and the limit of their prefix, as `256MiB`. */
  readonly flood?: number | undefined;
  readonly floodBatch?: number | undefined;
  readonly floodQuota?: string | undefined;
  readonly tenants?: number | undefined;
  readonly churnSeconds?: number | undefined;
  /** Writes per second. The capacity of a server without an entry is searched for. */
  readonly capacity?: Readonly<Partial<Record<Contender, number>>> | undefined;
  readonly disturbances?: readonly DisturbanceName[] | undefined;
}

/** What the shape of production adds, besides mutual TLS and larger objects. */
export interface Shape {
  readonly apiServers: number;
  /** Between members. */
  readonly roundTripMs: number;
  readonly deadlineMs: number;
  /** A rate at which a watcher falls further behind is above the capacity. */
  readonly watchLagMsMax: number;
}

export interface Settings extends KubernetesSizes {
  /** Already multiplied by `scale`. */
  readonly profile: Profile;
  /** Multiplies the profile's write rate. */
  readonly loadFactor: number;
  /** Whether to sample quorate's event loop, which costs its main thread CPU time. */
  readonly loopDelay: boolean;
  /** The size of a pod. The name of a case states it unless it is the default. */
  readonly objectBytes: number;
  readonly defaultObjectBytes: number;
  readonly nodeBytes: number;
  readonly shape?: Shape;
  readonly diskLimit: 'off' | 'on' | 'both';
  readonly lists: boolean;
  readonly memoryGB: number | undefined;
  readonly ballastGB: number;
  readonly restart: 'kill' | 'stop' | undefined;
  readonly restore: boolean;
  readonly flood: FloodSize | undefined;
  readonly floodQuota: string | undefined;
  /** With a --tenant-quota. /registry/ is one of them, and the others are idle. */
  readonly tenants: number | undefined;
}

export function settingsOf(sizes: KubernetesSizes, options: KubernetesOptions): Settings {
  const profile = PROFILES.find(({ nodes }) => nodes === options.nodes) ?? PROFILES[0];
  const toMs = (seconds: number | undefined, defaultMs: number): number =>
    seconds === undefined ? defaultMs : seconds * 1000;
  // The smoke size runs every phase, to prove that each works.
  const isSmoke = sizes.scale < 1;
  return {
    ...sizes,
    profile: {
      nodes: Math.round(profile.nodes * sizes.scale),
      pods: options.pods ?? Math.round(profile.pods * sizes.scale),
      // Scaled less, so that a run of a second sees whole life cycles.
      podsReplacedPerSecond: profile.podsReplacedPerSecond * Math.sqrt(sizes.scale),
    },
    durationMs: toMs(options.durationSeconds, sizes.durationMs),
    warmupMs: toMs(options.warmupSeconds, sizes.warmupMs),
    compactionMs: toMs(options.compactionSeconds, sizes.compactionMs),
    stepMs: toMs(options.stepSeconds, sizes.stepMs),
    steps: options.steps ?? sizes.steps,
    overloadMs: toMs(options.overloadSeconds, sizes.overloadMs),
    loadFactor: options.loadFactor ?? 1,
    loopDelay: options.loopDelay ?? isSmoke,
    churnMs: toMs(options.churnSeconds, sizes.churnMs),
    objectBytes: options.objectBytes ?? DEFAULT_OBJECT_BYTES,
    defaultObjectBytes: DEFAULT_OBJECT_BYTES,
    nodeBytes: options.objectBytes ?? DEFAULT_OBJECT_BYTES,
    diskLimit: options.diskLimit ?? 'both',
    lists: options.lists ?? true,
    memoryGB: options.memoryGB,
    ballastGB: options.ballastGB ?? 0,
    restart: options.restart ?? (isSmoke ? 'kill' : undefined),
    restore: options.restore ?? isSmoke,
    flood: options.flood === undefined ? undefined : { objects: options.flood, batch: options.floodBatch ?? 1 },
    floodQuota: options.floodQuota,
    tenants: options.tenants,
  };
}

/** How the reports name an option. `#` stands for its value. */
const CONDITIONS = {
  pods: '# pods',
  loadFactor: '# times the load',
  durationSeconds: '# s',
  warmupSeconds: '# s warm-up',
  compactionSeconds: 'compaction every # s',
  stepSeconds: '# s steps',
  steps: '# steps',
  overloadSeconds: '# s overload',
  churnSeconds: '# s churn',
} as const;

/** Describes those of the named options that were given. */
export function conditionsOf(options: KubernetesOptions, names: readonly (keyof typeof CONDITIONS)[]): string[] {
  return names.flatMap((name) => {
    const value = options[name];
    return value === undefined ? [] : CONDITIONS[name].replace('#', value.toLocaleString('en'));
  });
}
