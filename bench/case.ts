/** The interface of a benchmark case. */
import type { Cluster, ClusterOptions } from './servers/cluster.ts';
import type { Contender, MemberPlace, Server, ServerKind, ServerSpec } from './servers/server.ts';
import type { Usage } from './servers/tool.ts';
import type { Sizes } from './sizes.ts';
import type { Better } from './statistics.ts';

type Count = 'requests' | 'watchers' | 'runs' | 'nodes';
export type Unit = '/s' | 's' | 'ms' | 'µs' | 'kB' | 'MB' | 'MB/s' | 'times' | 'cores' | '%' | Count;

export const MB = 1e6;

/** One figure of one round on one server. */
export interface Measurement {
  /** The same in every round and on both servers; unique within its case. */
  readonly name: string;
  readonly unit: Unit;
  readonly better: Better;
  readonly value: number;
  /** Whether this figure represents the case in the chart. */
  readonly headline?: boolean;
}

/** A measurement for which lower is better. */
export function cost(name: string, value: number, unit: Unit): Measurement {
  return { name, unit, better: 'less', value };
}

/** A measurement for which higher is better. */
export function gain(name: string, value: number, unit: Unit): Measurement {
  return { name, unit, better: 'more', value };
}

/** The reports relate a latency to the failed requests of the same phase. */
export function inPhase(phase: string, measurements: readonly Measurement[]): Measurement[] {
  return measurements.map((measurement) => ({ ...measurement, name: `${phase}: ${measurement.name}` }));
}

export interface StartServer {
  /** Default: the server that this round measures. */
  readonly kind?: ServerKind;
  readonly onSpawned?: (pid: number) => void;
  /** A name below the case's folder. Each name is a separate, initially empty data directory. */
  readonly dataDir?: string;
  /** Monitors the event loop, if the server has one. */
  readonly probe?: boolean;
  /** In addition to the flags for addresses and the data directory. */
  readonly flags?: readonly string[];
  /** A command prefix, such as that of a control group. */
  readonly wrapper?: readonly string[];
}

/** The environment of a case: one round on one server. */
export interface CaseContext {
  readonly kind: ServerKind;
  readonly contender: Contender;
  /** For a case that starts and stops its own servers. */
  readonly spec: ServerSpec;
  readonly sizes: Sizes;
  /** For files of the case; empty at first, removed afterwards. */
  readonly dir: string;
  /** Servers that are still running when the case ends are stopped. */
  start(options?: StartServer): Promise<Server>;
  /** Undefined for a kind that is left out. */
  versionOf(kind: ServerKind): string | undefined;
  /** Starts a server of this kind with the given name and ports. Returns undefined if the run excludes that kind. */
  startAt(kind: ServerKind, place: MemberPlace, flags?: readonly string[]): Promise<Server> | undefined;
  /** Starts a cluster with the number of members that --members sets, `roundTripMs` apart. */
  startCluster(options?: ClusterOptions, roundTripMs?: number): Promise<Cluster>;
  /** Restores a snapshot file into the data directory of this name, with the server's own tool. */
  restore(snapshotFile: string, options?: Pick<StartServer, 'dataDir' | 'wrapper'>): Promise<Usage>;
  /** Runs a subcommand of quorate or etcdutl. */
  runTool(kind: ServerKind, args: readonly string[]): Promise<Usage>;
  /** Where start() puts a data directory of this name. */
  dataDir(name?: string): string;
}

export interface BenchCase {
  readonly name: string;
  /** A second name for `--only`, where `name` depends on the options. */
  readonly family?: string;
  readonly title: string;
  /** How the options changed its size or duration, such as `20,000 pods`. Every report names them. */
  readonly conditions?: readonly string[];
  /** It runs only if `--only` names it. */
  readonly isOptIn?: boolean;
  /** All its connections use mutual TLS, whatever the options say. */
  readonly needsMutualTls?: boolean;
  /** It mounts devices with latency (bench/disks). */
  readonly needsDevices?: boolean;
  /** Added to the time limit of a round, where the options decide how long the case runs. */
  readonly extraTimeMs?: number;
  /** Rejects if the server responded incorrectly or not at all. The round then has no figures. */
  run(context: CaseContext): Promise<readonly Measurement[]>;
}
