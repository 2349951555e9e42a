/** The doctor campaign. README.md describes it and its options. */
import { randomInt } from 'node:crypto';
import { statfsSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { commandWords } from '../../scripts/cluster/command-words.ts';
import { faultyDisksUnavailable } from '../support/faulty-disk.ts';
import { withBundle } from '../support/quorate-process.ts';
import { etcdBinDir, NO_ETCD } from '../support/real-etcd.ts';
import { exitOnSignals, exitWithVerdict, oneOf, positive, runRounds } from '../support/rounds.ts';
import { CAUSES, diagnose } from './causes.ts';
import { FAULT_NAMES, planRound, planText, type Direction, type FaultName } from './plan.ts';
import { runRound } from './round.ts';

const MEMORY_DIR = '/dev/shm';
const MEMORY_BYTES_PER_JOB = 2e9;

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: String(randomInt(1e9)) },
    rounds: { type: 'string', default: '10' },
    jobs: { type: 'string', default: '4' },
    faults: { type: 'string' },
    causes: { type: 'string' },
    servers: { type: 'string' },
    doctor: { type: 'string' },
    verbose: { type: 'boolean', default: false },
  },
});

function direction(): Direction {
  const noDisks = faultyDisksUnavailable();
  if (noDisks !== undefined) console.log(`no slow disks: ${noDisks}`);
  if (etcdBinDir() === undefined && values.servers !== 'quorate')
    throw new Error(`${NO_ETCD}; or use --servers=quorate`);
  const names = values.faults === 'none' ? [] : values.faults?.split(',');
  return {
    faults: names?.map((name): FaultName => oneOf('faults', name, FAULT_NAMES)),
    servers:
      values.servers === undefined
        ? undefined
        : oneOf('servers', values.servers, ['quorate', 'etcd', 'mixed'] as const),
    excluded: noDisks === undefined ? [] : ['slow-disks'],
  };
}

/** On a busy disk, doctor would rightly warn of a cluster that the campaign takes for healthy. */
function preferMemory(jobs: number): void {
  try {
    const { bavail, bsize } = statfsSync(MEMORY_DIR);
    if (bavail * bsize > jobs * MEMORY_BYTES_PER_JOB) process.env['TMPDIR'] ??= MEMORY_DIR;
  } catch {
    // This system has no such folder.
  }
}

const jobs = positive('jobs', values.jobs);
const rounds = { first: positive('seed', values.seed), count: positive('rounds', values.rounds), jobs };
const doctor = values.doctor === undefined ? undefined : commandWords(values.doctor);
const trials = new Map<string, number>();

async function play(seed: number, directed: Direction): Promise<boolean> {
  const plan = planRound(seed, directed);
  const startMs = performance.now();
  const { outcome, detail, findings, trials: made } = await runRound(plan, { doctor });
  for (const name of made) trials.set(name, (trials.get(name) ?? 0) + 1);
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const label = outcome === 'passed' ? outcome : outcome.toUpperCase();
  console.log(`${label}  ${planText(plan)}: ${detail} (trials: ${made.length}, ${seconds} s)`);
  if (values.verbose || outcome !== 'passed') for (const line of findings) console.log(`    ${line}`);
  return outcome === 'passed';
}

/** One at a time, because a round's load would be another's cause. Resolves to whether all have passed. */
async function diagnoseAll(list: string): Promise<boolean> {
  const known = Object.keys(CAUSES);
  const names = list === 'all' ? known : list.split(',').map((name) => oneOf('causes', name, known));
  let passed = 0;
  for (const name of names) {
    const { isRight, findings } = await diagnose(CAUSES[name]!, doctor);
    passed += Number(isRight);
    console.log(`${isRight ? 'passed' : 'WRONG CAUSE'}  ${name}`);
    if (values.verbose || !isRight) for (const line of findings) console.log(`    ${line}`);
  }
  console.log(`${passed} of ${names.length} rounds passed`);
  return passed === names.length;
}

preferMemory(jobs);
exitOnSignals();
const { causes } = values;
if (causes !== undefined) process.exit((await withBundle(() => diagnoseAll(causes))) ? 0 : 1);
const directed = direction();
const failed = await withBundle(() => runRounds(rounds, (seed) => play(seed, directed)));
console.log(`trials: ${Array.from(trials, ([name, times]) => `${times} ${name}`).join(', ')}`);
exitWithVerdict('rounds', rounds, failed);
