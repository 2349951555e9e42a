/** Runs the cases round by round, one server at a time, each in its own folder. */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { BenchCase, CaseContext, Measurement } from './case.ts';
import { Cluster } from './servers/cluster.ts';
import { type Contender, Server, type ServerKind, type ServerSpec } from './servers/server.ts';
import { runTool } from './servers/tool.ts';
import type { Sizes } from './sizes.ts';

export interface CaseRun {
  readonly name: string;
  readonly title: string;
  readonly conditions?: readonly string[] | undefined;
  /** Each round's measurements. */
  readonly rounds: Readonly<Partial<Record<Contender, readonly (readonly Measurement[])[]>>>;
  readonly failures: readonly { readonly server: Contender; readonly round: number; readonly error: string }[];
}

export interface RunnerDeps {
  readonly cases: readonly BenchCase[];
  readonly servers: readonly ServerSpec[];
  readonly sizes: Sizes;
  readonly rounds: number;
  /** The cluster size, for the cases that start a cluster. */
  readonly members: number;
  readonly workDir: string;
  readonly onStep: (what: string) => void;
  readonly onStepDone: (error: string | undefined) => void;
}

export async function runCases(deps: RunnerDeps): Promise<CaseRun[]> {
  const runs: CaseRun[] = [];
  for (const one of deps.cases) runs.push(await runCase(deps, one));
  return runs;
}

async function runCase(deps: RunnerDeps, one: BenchCase): Promise<CaseRun> {
  const rounds: Partial<Record<Contender, (readonly Measurement[])[]>> = {};
  const failures: CaseRun['failures'][number][] = [];
  for (let round = 1; round <= deps.rounds; round++) {
    for (const spec of deps.servers) {
      deps.onStep(`${one.name}, round ${round}, ${spec.contender}`);
      try {
        const measurements = await runStep(deps, one, spec);
        (rounds[spec.contender] ??= []).push(measurements);
        deps.onStepDone(undefined);
      } catch (error) {
        const text = error instanceof Error ? error.message : String(error);
        failures.push({ server: spec.contender, round, error: text });
        deps.onStepDone(`${one.name}, round ${round}, ${spec.contender}: ${text}`);
      }
    }
  }
  return { name: one.name, title: one.title, conditions: one.conditions, rounds, failures };
}

async function runStep(deps: RunnerDeps, one: BenchCase, spec: ServerSpec): Promise<readonly Measurement[]> {
  const dir = join(deps.workDir, `${one.name}-${spec.contender}`);
  await rm(dir, { recursive: true, force: true });
  await mkdir(dir, { recursive: true });
  const started: (Server | Cluster)[] = [];
  const dataDir = (name = 'data'): string => join(dir, name);
  // In the baseline's round, every quorate member is the baseline.
  const find = (kind: ServerKind): ServerSpec | undefined =>
    [spec, ...deps.servers].find((server) => server.kind === kind);
  const specOf = (kind: ServerKind): ServerSpec => {
    const found = find(kind);
    if (found === undefined) throw new Error(`${one.name} needs ${kind}: omit --server`);
    return found;
  };
  const context: CaseContext = {
    kind: spec.kind,
    contender: spec.contender,
    spec,
    sizes: deps.sizes,
    dir,
    dataDir,
    start: async (options = {}) => {
      const server = await Server.start(specOf(options.kind ?? spec.kind), {
        ...options,
        dataDir: dataDir(options.dataDir),
        logFile: join(dir, 'server.log'),
      });
      started.push(server);
      return server;
    },
    versionOf: (kind) => find(kind)?.version,
    startAt: (kind, place, flags = []) => {
      const chosen = find(kind);
      if (chosen === undefined) return undefined;
      const options = { dataDir: dataDir(place.name), logFile: join(dir, `${place.name}.log`), place, flags };
      return Server.start(chosen, options).then((server) => {
        started.push(server);
        return server;
      });
    },
    restore: (file, options = {}) =>
      runTool(spec, ['snapshot', 'restore', file, `--data-dir=${dataDir(options.dataDir)}`], options.wrapper),
    runTool: (kind, args) => runTool(specOf(kind), args),
    startCluster: async (options, roundTripMs) => {
      const cluster = await Cluster.start(spec, dir, deps.members, options, roundTripMs);
      started.push(cluster);
      return cluster;
    },
  };
  try {
    return await withinTime(one.run(context), deps.sizes.stepTimeoutMs + (one.extraTimeMs ?? 0));
  } finally {
    for (const server of started) await server.stop();
    await rm(dir, { recursive: true, force: true });
  }
}

function withinTime<T>(work: Promise<T>, timeoutMs: number): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`not done after ${timeoutMs} ms`)), timeoutMs);
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
