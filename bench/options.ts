import yargs, { type InferredOptionTypes } from 'yargs';
import type { BenchCase } from './case.ts';
import { DISTURBANCE_NAMES, type DisturbanceName, type KubernetesOptions, PROFILES } from './kubernetes/settings.ts';
import type { Contender, ServerKind } from './servers/server.ts';
import { type SizeName, SIZES, type Sizes } from './sizes.ts';

export interface BenchOptions {
  readonly size: SizeName;
  /** The sizes that flags override. */
  readonly overrides: Partial<Sizes>;
  /** Names of cases; undefined for all. */
  readonly only: readonly string[] | undefined;
  /** Default: the number that the size specifies. */
  readonly rounds: number | undefined;
  /** 1 for a single server. A higher number selects the cluster cases. */
  readonly members: number;
  readonly servers: readonly ServerKind[];
  /** Whether client and peer connections use TLS. */
  readonly tls: boolean;
  /** Whether clients present certificates too. */
  readonly mutualTls: boolean;
  readonly oneCore: boolean;
  /** The number of busy-looping processes to run meanwhile. */
  readonly busy: number;
  /** Where data directories lie; undefined for a folder on the file system of the repository. */
  readonly dir: string | undefined;
  /** Where the results go; undefined for .cache/bench/results. */
  readonly out: string | undefined;
  /** Whether to publish the figures in README.md and docs/benchmarks.md. */
  readonly publish: boolean;
  /** The checkout of quorate to measure; undefined for this one. */
  readonly checkout: string | undefined;
  /** A checkout to measure as a further server. */
  readonly baseline: string | undefined;
  /** Results files to publish instead of measuring. */
  readonly publishFrom: readonly string[] | undefined;
  readonly kubernetes: KubernetesOptions;
}

const GENERAL_OPTIONS = {
  smoke: { type: 'boolean', default: false, describe: 'tiny sizes, one round: proves that all cases work' },
  full: { type: 'boolean', default: false, describe: 'largest sizes: 1M keys' },
  members: { type: 'number', default: 1, describe: 'clusters of this many members, with cases of their own' },
  only: { type: 'string' },
  tls: { type: 'boolean', default: false, describe: 'all connections over TLS' },
  mtls: { type: 'boolean', default: false, describe: 'the same with client certificates, as kubeadm sets it up' },
  'one-core': { type: 'boolean', default: false, describe: 'limit the server to one core' },
  busy: { type: 'number', default: 0, describe: 'number of busy-looping processes to run beside the servers' },
  rounds: { type: 'number', describe: 'how often each case runs on each server' },
  seconds: { type: 'number', describe: 'how long each load is measured' },
  keys: { type: 'number', describe: 'round-trip: how many keys (default: 1000000)' },
  'value-bytes': { type: 'number', describe: 'round-trip: the size of a value (default: 100)' },
  server: { choices: ['quorate', 'etcd'], describe: 'measure only this server' },
  checkout: { type: 'string', describe: 'measure the quorate of another checkout, after npm ci there' },
  baseline: { type: 'string', describe: 'measure such a checkout, or an installed package, as a further server' },
  dir: { type: 'string', describe: 'where data directories go, and so which disk is measured' },
  out: { type: 'string', describe: 'where results go' },
  publish: { type: 'boolean', default: false, describe: 'put the figures into README.md and docs/benchmarks.md' },
  'publish-from': { type: 'string', describe: 'publish saved results (.json, separated by commas); measure nothing' },
} as const;

const KUBERNETES_OPTIONS = {
  nodes: { type: 'number', choices: PROFILES.map(({ nodes }) => nodes), describe: 'the profile (default: 5000)' },
  pods: { type: 'number', describe: "pods in the store (default: the profile's)" },
  'load-factor': { type: 'number', describe: "multiplies the profile's write rate (default: 1)" },
  compaction: { type: 'number', describe: 'seconds between compactions (default: 10)' },
  'loop-delay': { type: 'boolean', describe: "sample quorate's event-loop delay, which adds to its CPU time" },
  step: { type: 'number', describe: 'capacity: seconds at each rate (default: 10; production: 4)' },
  steps: { type: 'number', describe: 'capacity: rates to try, and more until one passes and one fails (default: 4)' },
  overload: { type: 'number', describe: 'capacity: then run at twice the capacity for this many seconds' },
  capacity: {
    type: 'string',
    describe: 'production: writes per second instead of a search, as 900 or quorate=900,etcd=800,baseline=700',
  },
  disturb: { type: 'string', describe: `disturbance: some of ${DISTURBANCE_NAMES.join(', ')} (default: all)` },
  'object-bytes': {
    type: 'number',
    describe: 'size of a pod or node object (default: 5000; production: 15000 and 40000)',
  },
  duration: { type: 'number', describe: 'seconds that each phase measures (default: 60; production: 10)' },
  warmup: {
    type: 'number',
    describe: 'seconds of load before the first phase (default: 20; production: 3, but at least 20 for its latency)',
  },
  'disk-limit': {
    choices: ['off', 'on', 'both'],
    describe: 'measure without or with a limit of 3,000 write IOPS and 125 MB/s (default: both)',
  },
  lists: { type: 'boolean', describe: 'paged LISTs beside the writes (default; --no-lists omits them)' },
  'memory-gb': { type: 'number', describe: 'memory limit of each server, page cache included' },
  'ballast-gb': { type: 'number', describe: 'values to preload besides those of the profile' },
  restart: {
    choices: ['kill', 'stop'],
    describe: 'then end the server this way, and restart it with a cold page cache',
  },
  restore: { type: 'boolean', describe: 'then save a snapshot, delete the data directory and restore it' },
  flood: { type: 'number', describe: 'instead of the phases: create this many custom resources beside the load' },
  'flood-batch': { type: 'number', describe: 'with --flood: objects per txn (default: 1)' },
  'flood-quota': {
    type: 'string',
    describe: "with --flood: their prefix quota, as 256MiB, under the store's default quota",
  },
  tenants: {
    type: 'number',
    describe: 'kubernetes, with --server quorate: the cluster is one of this many tenants with a --tenant-quota',
  },
  churn: { type: 'number', describe: 'database-size: seconds of updates (default: 30, with --full 180)' },
} as const;

const POSITIVE_OPTIONS = [
  'seconds',
  'keys',
  'value-bytes',
  'duration',
  'warmup',
  'memory-gb',
  'ballast-gb',
  'churn',
  'flood',
  'flood-batch',
  'tenants',
  'load-factor',
  'compaction',
  'step',
  'overload',
] as const;
const COUNT_OPTIONS = ['rounds', 'pods', 'steps'] as const;
/** Most other cases use h2load, which cannot present a certificate. */
const MUTUAL_TLS_CASES = ['kubernetes', 'capacity', 'list-paged', 'production', 'disturbance', 'shares', 'bulk-load'];
const CONTENDERS: readonly Contender[] = ['quorate', 'etcd', 'baseline'];

type Flags = InferredOptionTypes<typeof GENERAL_OPTIONS & typeof KUBERNETES_OPTIONS>;

/** Prints a message and exits for --help and for invalid options. */
export function parseOptions(
  args: readonly string[],
  caseNames: readonly string[],
  clusterCaseNames: readonly string[],
): BenchOptions {
  const parsed = yargs(args)
    .scriptName('npm run bench --')
    .parserConfiguration({ 'duplicate-arguments-array': false })
    .usage('$0 [options]\n\nRuns quorate and a real etcd, one after the other, under the same load.')
    .options({ ...GENERAL_OPTIONS, ...KUBERNETES_OPTIONS })
    .describe(
      'only',
      `cases, separated by commas: ${caseNames.join(', ')}; with --members: ${clusterCaseNames.join(', ')}`,
    )
    .group(
      Object.keys(KUBERNETES_OPTIONS),
      'The cases production, disturbance, shares, kubernetes, capacity, list-paged and database-size:',
    )
    .check(checkValues)
    .check(checkCombination)
    .version(false)
    .strict()
    .wrap(110)
    .parseSync();
  const size = parsed.smoke ? 'smoke' : parsed.full ? 'full' : 'medium';
  const { seconds } = parsed;
  return {
    size,
    overrides: {
      ...(seconds !== undefined && { loadMs: seconds * 1000, disks: { ...SIZES[size].disks, seconds } }),
      ...(parsed.keys !== undefined && { roundTripKeys: parsed.keys }),
      ...(parsed.valueBytes !== undefined && { roundTripValueBytes: parsed.valueBytes }),
    },
    only: listOf(parsed.only),
    rounds: parsed.rounds,
    members: parsed.members,
    servers: parsed.server === undefined ? ['quorate', 'etcd'] : [parsed.server],
    tls: parsed.tls || parsed.mtls,
    mutualTls: parsed.mtls,
    oneCore: parsed.oneCore,
    busy: parsed.busy,
    dir: parsed.dir,
    out: parsed.out,
    publish: parsed.publish,
    checkout: parsed.checkout,
    baseline: parsed.baseline,
    publishFrom: listOf(parsed.publishFrom),
    kubernetes: {
      nodes: parsed.nodes,
      pods: parsed.pods,
      loadFactor: parsed.loadFactor,
      compactionSeconds: parsed.compaction,
      loopDelay: parsed.loopDelay,
      stepSeconds: parsed.step,
      steps: parsed.steps,
      overloadSeconds: parsed.overload,
      objectBytes: parsed.objectBytes,
      durationSeconds: parsed.duration,
      warmupSeconds: parsed.warmup,
      diskLimit: parsed.diskLimit,
      lists: parsed.lists,
      memoryGB: parsed.memoryGb,
      ballastGB: parsed.ballastGb,
      restart: parsed.restart,
      restore: parsed.restore,
      flood: parsed.flood,
      floodBatch: parsed.floodBatch,
      floodQuota: parsed.floodQuota,
      tenants: parsed.tenants,
      churnSeconds: parsed.churn,
      capacity: capacityOf(parsed.capacity),
      disturbances: disturbancesOf(parsed.disturb),
    },
  };
}

/** The command line that repeats a run on another machine: without the options that name local paths, and without --publish. */
export function commandOf(args: readonly string[]): string {
  const isLocal = (arg = ''): boolean => /^--(baseline|checkout|dir|out)(=|$)/.test(arg);
  const kept = args.filter((arg, i) => {
    const isLocalValue = isLocal(args[i - 1]) && args[i - 1]?.includes('=') === false;
    return !isLocal(arg) && !isLocalValue && arg !== '--publish';
  });
  return ['npm run bench', ...(kept.length > 0 ? ['--', ...kept] : [])].join(' ');
}

function listOf(text: string | undefined): string[] | undefined {
  return text?.split(',').map((item) => item.trim());
}

function capacityOf(text: string | undefined): KubernetesOptions['capacity'] {
  const entries = listOf(text)?.flatMap((item) => {
    const [, name, rate] = /^(?:(\w+)=)?([1-9]\d*)$/.exec(item) ?? [];
    const contenders = CONTENDERS.filter((contender) => name === undefined || name === contender);
    if (rate === undefined || contenders.length === 0)
      throw new Error('--capacity must be writes per second, as 900 or quorate=900,etcd=800,baseline=700');
    return contenders.map((contender) => [contender, Number(rate)] as const);
  });
  return entries && Object.fromEntries(entries);
}

function disturbancesOf(text: string | undefined): DisturbanceName[] | undefined {
  return listOf(text)?.map((item) => {
    const name = DISTURBANCE_NAMES.find((each) => each === item);
    if (name === undefined) throw new Error(`no such disturbance: ${item}; there are ${DISTURBANCE_NAMES.join(', ')}`);
    return name;
  });
}

function checkValues(given: Flags): true {
  capacityOf(given.capacity);
  disturbancesOf(given.disturb);
  for (const name of POSITIVE_OPTIONS) {
    const value = given[name];
    if (value !== undefined && !(Number.isFinite(value) && value > 0))
      throw new Error(`--${name} must be a number above 0`);
  }
  for (const name of COUNT_OPTIONS) {
    const value = given[name];
    if (value !== undefined && !(Number.isInteger(value) && value > 0))
      throw new Error(`--${name} must be an integer above 0`);
  }
  const { members, busy, 'object-bytes': bytes } = given;
  if (bytes !== undefined && !(Number.isInteger(bytes) && bytes >= 8 && bytes <= 1e6))
    throw new Error('--object-bytes must be an integer from 8 to 1000000');
  if (!(Number.isInteger(members) && members >= 1 && members <= 7)) throw new Error(`${members} members: 1 to 7`);
  if (members === 2) throw new Error('2 members serve no more without their leader: 1, or from 3 on');
  if (!(Number.isInteger(busy) && busy >= 0)) throw new Error(`${busy} busy processes`);
  return true;
}

function checkCombination(given: Flags): true {
  const { members, flood, publish, server, smoke } = given;
  if (members > 1 && (given.restart !== undefined || given.restore === true || given['one-core']))
    throw new Error('--restart, --restore and --one-core are for one member');
  if (flood !== undefined && (members > 1 || server !== 'quorate' || given['load-factor'] !== undefined))
    throw new Error('--flood is for one member at the standard load, with --server quorate');
  if (given.tenants !== undefined && server !== 'quorate') throw new Error('--tenants needs --server quorate');
  if (given['flood-quota'] !== undefined && flood === undefined) throw new Error('--flood-quota needs --flood');
  if (given.mtls && listOf(given.only)?.every((name) => MUTUAL_TLS_CASES.includes(name)) !== true)
    throw new Error(`--mtls needs --only with some of these cases: ${MUTUAL_TLS_CASES.join(', ')}`);
  if (publish && given.checkout !== undefined) throw new Error('--publish is for this checkout');
  if (publish && given.busy > 0) throw new Error('--publish is for a machine on which nothing else runs');
  if (publish && (smoke || server !== undefined)) throw new Error('--publish excludes --smoke and --server');
  if (smoke && given.full) throw new Error('--smoke and --full exclude each other');
  return true;
}

/** Adds the general options to a case's name and conditions. A case with its own conditions has its own sizes. */
export function underOptions(one: BenchCase, { overrides, mutualTls, oneCore }: BenchOptions): BenchCase {
  const { loadMs, roundTripKeys, roundTripValueBytes } = overrides;
  const sizes = one.conditions ?? [
    loadMs !== undefined && `${loadMs / 1000} s`,
    roundTripKeys !== undefined && `${roundTripKeys} keys`,
    roundTripValueBytes !== undefined && `${roundTripValueBytes} B values`,
  ];
  return {
    ...one,
    ...(oneCore && { name: `${one.name}-one-core`, title: `${one.title}, on one core` }),
    conditions: [...sizes, mutualTls && 'client certificates'].filter((condition) => condition !== false),
  };
}

/** Returns the chosen cases in their defined order. Throws for an unknown name. */
export function chooseCases<Case extends Pick<BenchCase, 'name' | 'family' | 'isOptIn'>>(
  cases: readonly Case[],
  only: readonly string[] | undefined,
): readonly Case[] {
  if (only === undefined) return cases.filter(({ isOptIn }) => isOptIn !== true);
  const unknown = only.filter((name) => !cases.some((one) => one.name === name || one.family === name));
  if (unknown.length > 0) {
    throw new Error(`no such case: ${unknown.join(', ')}; there are ${cases.map(({ name }) => name).join(', ')}`);
  }
  return cases.filter(({ name, family }) => only.includes(name) || only.includes(family ?? name));
}
