/** `npm run bench`: quorate and a real etcd under the same load, one after the other. See bench/README.md. */
import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { BenchCase } from './case.ts';
import { allCases, clusterCases } from './cases/all.ts';
import { missingForDevices, restartWithOwnMounts } from './disks/device.ts';
import { h2loadVersion } from './load/h2load.ts';
import { describeMachine } from './machine.ts';
import { longestStandstillMs } from './standstill.ts';
import { chooseCases, commandOf, parseOptions, underOptions } from './options.ts';
import { markdown } from './report/markdown.ts';
import { publish, readResults } from './report/published.ts';
import { Progress } from './report/progress.ts';
import { type Results, rowsOf } from './report/results.ts';
import { writeResults } from './report/write.ts';
import { type CaseRun, runCases } from './runner.ts';
import { startBusy } from './servers/busy.ts';
import { type TlsMode, tlsSwitch } from './servers/secure.ts';
import type { ServerSpec } from './servers/server.ts';
import { baselineSpec, etcdSpec, onOneCore, quorateSpec, sourceCommit } from './servers/specs.ts';
import { SIZES } from './sizes.ts';
import { CertificateFolder } from '../test/support/certificates.ts';

const ROOT = join(import.meta.dirname, '..');

// Servers that still run are killed, and their data removed, when the process exits for whatever reason.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit(130));

const nameOf = ({ name, family }: BenchCase): string => family ?? name;
const names = [...new Set(Object.values(SIZES).flatMap((sizes) => allCases(sizes).map(nameOf)))];
const clusterNames = [...new Set(clusterCases(SIZES.medium, 3).map(nameOf))];
const options = parseOptions(process.argv.slice(2), names, clusterNames);
// A case that timed out may have left timers and connections behind.
process.exit(await (options.publishFrom === undefined ? main() : publishFiles(options.publishFrom)));

async function publishFiles(paths: readonly string[]): Promise<number> {
  try {
    const runs = paths.map(readResults);
    await publish(runs);
    return runs.every(({ failures }) => failures.length === 0) ? 0 : 1;
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    return 1;
  }
}

function serverSpecs(workDir: string, checkout: string): ServerSpec[] {
  const { servers, baseline, oneCore } = options;
  const specs = servers.map((kind) => (kind === 'quorate' ? quorateSpec(workDir, checkout) : etcdSpec()));
  if (baseline !== undefined) specs.push(baselineSpec(workDir, resolve(baseline)));
  return oneCore ? specs.map(onOneCore) : specs;
}

function tlsModeOf({ needsMutualTls }: BenchCase): TlsMode {
  if (options.mutualTls || needsMutualTls === true) return 'mutual';
  return options.tls ? 'server' : 'off';
}

/** Prepares for the cases that need devices, or omits them. Call it first, because it may restart the program. */
function withDevices(cases: readonly BenchCase[]): readonly BenchCase[] {
  const needing = cases.filter(({ needsDevices }) => needsDevices === true);
  if (needing.length === 0) return cases;
  const missing = missingForDevices();
  if (missing === undefined) {
    restartWithOwnMounts();
    return cases;
  }
  for (const { name } of needing) console.error(`SKIPPED ${name}: it needs ${missing}`);
  return cases.filter((one) => !needing.includes(one));
}

async function main(): Promise<number> {
  const sizes = { ...SIZES[options.size], ...options.overrides };
  const rounds = options.rounds ?? sizes.rounds;
  const { members, kubernetes } = options;
  const available = members === 1 ? allCases(sizes, kubernetes) : clusterCases(sizes, members, kubernetes);
  const cases = withDevices(chooseCases(available, options.only).map((one) => underOptions(one, options)));
  const checkout = resolve(options.checkout ?? ROOT);
  // Avoid the system's temporary directory, which may be in memory, where a sync is free.
  const workDir = join(resolve(options.dir ?? join(ROOT, '.cache', 'bench')), `run-${process.pid}`);
  const removeWork = (): void => rmSync(workDir, { recursive: true, force: true });
  process.once('exit', removeWork);
  const certificates = new CertificateFolder();
  mkdirSync(workDir, { recursive: true });
  try {
    const loadGenerator = h2loadVersion();
    const machine = describeMachine(workDir);
    const beforeMs = await longestStandstillMs(sizes.standstillMs);
    const servers = serverSpecs(workDir, checkout);
    const commit = sourceCommit(checkout);
    const progress = new Progress(cases.length * rounds * servers.length);
    const endBusy = startBusy(options.busy);
    const withTls = tlsSwitch(certificates);
    const runs: CaseRun[] = [];
    for (const one of cases) {
      const caseRuns = await runCases({
        cases: [one],
        servers: await withTls(servers, tlsModeOf(one)),
        sizes,
        rounds,
        members: options.members,
        workDir,
        onStep: (what) => progress.step(what),
        onStepDone: (error) => progress.stepDone(error),
      });
      runs.push(...caseRuns);
    }
    progress.stop();
    endBusy();
    const afterMs = await longestStandstillMs(sizes.standstillMs);
    const results: Results = {
      date: new Date().toISOString(),
      command: commandOf(process.argv.slice(2)),
      size: options.size,
      rounds,
      members: options.members,
      ...(options.tls && { tls: true }),
      ...(options.busy > 0 && { busy: options.busy }),
      machine,
      standstillMs: { before: beforeMs, after: afterMs },
      versions: Object.fromEntries(servers.map(({ contender, version }) => [contender, version])),
      commit,
      fsync: true,
      loadGenerator,
      rows: runs.flatMap(rowsOf),
      failures: runs.flatMap(({ name, failures }) =>
        failures.map(({ server, round, error }) => `${name}, round ${round}, ${server}: ${error}`),
      ),
    };
    console.log(markdown(results));
    const path = writeResults(resolve(options.out ?? join(ROOT, '.cache', 'bench', 'results')), results);
    console.error(`written: ${path}.json, .md, .svg`);
    if (options.publish) await publish([results]);
    return results.failures.length === 0 ? 0 : 1;
  } finally {
    removeWork();
    certificates.remove();
  }
}
