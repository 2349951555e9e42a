/** The size of each case. */
export interface Sizes {
  readonly rounds: number;
  /** The measured duration of a load, and of its warm-up. */
  readonly loadMs: number;
  /** How long the idle machine is monitored for stalls. */
  readonly standstillMs: number;
  readonly warmupMs: number;
  /** Sequential loads need a longer warm-up, because V8 optimizes only code that has run often enough. */
  readonly sequentialWarmupMs: number;
  /** Keys that mixed loads spread over. */
  readonly keys: number;
  /** Objects of 1 kB below the prefix of a LIST. */
  readonly listObjects: number;
  readonly watchers: readonly number[];
  /** Events delivered to all watchers together while the rate is measured; at least one put for each. */
  readonly fanOutEvents: number;
  readonly leases: number;
  readonly startups: number;
  readonly restarts: number;
  /** Keys of 256 B on the disk before a restart. */
  readonly restartKeys: readonly number[];
  readonly roundTripKeys: number;
  readonly roundTripValueBytes: number;
  readonly pauses: PauseSizes;
  /** Objects of 1 kB that a cluster has when a new member joins it. */
  readonly joinObjects: number;
  /** How often the leader is stopped, frozen or killed in one round. */
  readonly leaderEnds: number;
  /** Values of 500 kB in the bulk load. */
  readonly bulkValues: number;
  /** The round trips between members in the cases `distance`, and how often each request is timed. */
  readonly distancesMs: readonly number[];
  readonly distanceSamples: number;
  readonly kubernetes: KubernetesSizes;
  readonly production: ProductionSizes;
  readonly disks: DiskSizes;
  /** A case that takes longer has failed. */
  readonly stepTimeoutMs: number;
}

export interface PauseSizes {
  /** The number of keys in the large LIST. */
  readonly keys: number;
  /** The total number of versions of these keys, which HashKV scans. */
  readonly revisions: number;
  /** Versions that the compaction removes. */
  readonly compacted: number;
  readonly baselineMs: number;
  /** The number of keys that one delete, or one lease revocation, removes. */
  readonly deleted: number;
}

/** Defaults of the cases `kubernetes`, `capacity` and `database-size`. */
export interface KubernetesSizes {
  /** Multiplies the numbers of objects and the rates. */
  readonly scale: number;
  readonly durationMs: number;
  /** Two compaction intervals, because the first compaction finds nothing to remove. */
  readonly warmupMs: number;
  readonly compactionMs: number;
  /** How long the load runs after a restart. */
  readonly afterRestartMs: number;
  /** A server has settled when its writes, or its database size, stand still for this long. */
  readonly quietMs: number;
  readonly churnMs: number;
  /** The capacity search: each of its two closed-loop bursts, and its steps. */
  readonly burstMs: number;
  readonly stepMs: number;
  readonly steps: number;
  /** 0 omits the overload phase. */
  readonly overloadMs: number;
}

/** The cases in the shape of production. These replace the KubernetesSizes of the same name. */
export interface ProductionSizes extends Pick<KubernetesSizes, 'durationMs' | 'warmupMs' | 'stepMs'> {
  /** Writes per second that replace the search for the capacity. */
  readonly capacity?: number;
  /** The rate at which latency is compared. It is the same for all servers, and well below their capacities. */
  readonly lightPerSecond: number;
  /** Covers two compaction intervals, and enough writes for V8 to compile their path. */
  readonly lightWarmupMs: number;
  /** The load before each disturbance, in which the receive windows of the new connections grow. */
  readonly leadInMs: number;
  readonly pauseMs: number;
  /** The load has recovered once it has been normal for this long. */
  readonly normalForMs: number;
  readonly recoveryMsMax: number;
}

/** The cases `zones`, `disks`, `compaction`, `reboot`, `api-server` and `fio`. */
export interface DiskSizes {
  /** The size of the pods' values. */
  readonly megabytes: number;
  /** Writes before the first measurement, so that V8 compiles their path. */
  readonly warmupWrites: number;
  /** The time of a measurement on one kind of disk. The API server gets twice as long. */
  readonly seconds: number;
  /** The versions that the compaction removes. As many writes precede the reboot. */
  readonly compacted: number;
  /** The round trips between members in the cases `zones`. */
  readonly distancesMs: readonly number[];
}

export type SizeName = 'smoke' | 'medium' | 'full';

const MEDIUM: Sizes = {
  rounds: 3,
  loadMs: 3000,
  standstillMs: 1000,
  warmupMs: 1500,
  sequentialWarmupMs: 5000,
  keys: 10_000,
  listObjects: 10_000,
  watchers: [1, 100, 1000],
  fanOutEvents: 2_000_000,
  leases: 100,
  startups: 5,
  restarts: 3,
  restartKeys: [100_000],
  roundTripKeys: 1_000_000,
  roundTripValueBytes: 100,
  pauses: { keys: 100_000, revisions: 300_000, compacted: 200_000, baselineMs: 2000, deleted: 200_000 },
  joinObjects: 100_000,
  leaderEnds: 3,
  bulkValues: 400,
  distancesMs: [2, 10, 40],
  distanceSamples: 15,
  kubernetes: {
    scale: 1,
    durationMs: 60_000,
    warmupMs: 20_000,
    compactionMs: 10_000,
    afterRestartMs: 15_000,
    quietMs: 2000,
    churnMs: 30_000,
    burstMs: 1500,
    stepMs: 10_000,
    steps: 4,
    overloadMs: 0,
  },
  production: {
    durationMs: 10_000,
    warmupMs: 3000,
    stepMs: 4000,
    lightPerSecond: 150,
    lightWarmupMs: 20_000,
    leadInMs: 1000,
    pauseMs: 2000,
    normalForMs: 2000,
    recoveryMsMax: 15_000,
  },
  disks: { megabytes: 200, warmupWrites: 3000, seconds: 5, compacted: 18_000, distancesMs: [2, 10] },
  stepTimeoutMs: 300_000,
};

export const SIZES: Readonly<Record<SizeName, Sizes>> = {
  /** Proves that every case works on both servers; its figures mean nothing. */
  smoke: {
    rounds: 1,
    loadMs: 150,
    standstillMs: 100,
    warmupMs: 100,
    sequentialWarmupMs: 100,
    keys: 200,
    listObjects: 1000,
    watchers: [1, 20],
    fanOutEvents: 2000,
    leases: 10,
    startups: 1,
    restarts: 1,
    restartKeys: [2000],
    roundTripKeys: 2000,
    roundTripValueBytes: 100,
    pauses: { keys: 2000, revisions: 6000, compacted: 4000, baselineMs: 100, deleted: 2000 },
    joinObjects: 2000,
    leaderEnds: 1,
    bulkValues: 8,
    distancesMs: [10],
    distanceSamples: 2,
    kubernetes: {
      scale: 0.02,
      durationMs: 900,
      warmupMs: 300,
      compactionMs: 300,
      afterRestartMs: 300,
      quietMs: 100,
      churnMs: 700,
      burstMs: 200,
      stepMs: 200,
      steps: 2,
      overloadMs: 200,
    },
    production: {
      durationMs: 300,
      warmupMs: 100,
      stepMs: 200,
      capacity: 80,
      lightPerSecond: 30,
      lightWarmupMs: 100,
      leadInMs: 50,
      pauseMs: 100,
      normalForMs: 50,
      recoveryMsMax: 500,
    },
    disks: { megabytes: 2, warmupWrites: 30, seconds: 0.2, compacted: 60, distancesMs: [2] },
    stepTimeoutMs: 180_000,
  },
  medium: MEDIUM,
  full: {
    ...MEDIUM,
    rounds: 5,
    joinObjects: 1_000_000,
    restartKeys: [100_000, 1_000_000],
    pauses: { keys: 100_000, revisions: 1_000_000, compacted: 500_000, baselineMs: 3000, deleted: 200_000 },
    kubernetes: { ...MEDIUM.kubernetes, churnMs: 180_000 },
    stepTimeoutMs: 1_200_000,
  },
};
