import { mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type BatchFailure, type BatchResult, runBatch, runInParallel } from './batch.ts';
import { findMutations } from './find-mutations.ts';
import { CHUNKED_SEED_MIN } from './chunked-plans.ts';
import { generate } from './generator.ts';
import { readPlan, writePlan } from './plan-file.ts';
import type { Plan } from './plan.ts';
import { runPlan } from './run.ts';
import { shrink } from './shrink.ts';
import { STALE_SEED_MIN } from './stale-plans.ts';
import { missingMarks } from './world/marks.ts';

/**
 * Runs clusters in one process, on virtual time, with injected faults.
 *
 *   npm run sim -- --runs 10000 [--from 1] [--jobs 4]   many seeds, in parallel processes
 *   npm run sim -- --seed 7 [--trace]                   one seed; with its trace
 *   npm run sim -- --plan file.json [--trace]           a saved plan
 *   npm run sim -- --mutations [--runs 300] [--only word]   replaces the stale plans of planted bugs
 *
 * A seed that fails is shrunk and saved as a plan; copy it to test/sim/regressions once its cause is removed.
 * With --no-shrink, it is only listed.
 */
const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    plan: { type: 'string' },
    runs: { type: 'string' },
    from: { type: 'string', default: '1' },
    jobs: { type: 'string', default: '1' },
    trace: { type: 'boolean', default: false },
    'keep-going': { type: 'boolean', default: false },
    'no-shrink': { type: 'boolean', default: false },
    mutations: { type: 'boolean', default: false },
    only: { type: 'string', default: '' },
  },
});

/** A smaller batch may miss some situations. */
const RUNS_TO_COVER_ALL = 5000;
const REPORT_EVERY_MS = 5000;
/** The maximum number of failures to shrink per batch. */
const SHRUNK_MAX = 5;

const from = Number(values.from);
if (values.plan !== undefined) await one(readPlan(values.plan).plan, `plan ${values.plan}`);
else if (values.seed !== undefined) await one(generate(Number(values.seed)), `seed ${values.seed}`);
else if (values.mutations) process.exitCode = await findMutations(from, Number(values.runs ?? 300), values.only);
else await many(from, Number(values.runs ?? 1000), Number(values.jobs));

async function one(plan: Plan, name: string): Promise<void> {
  const { violation, trace, traceHash, events, virtualMs } = await runPlan(plan, { withText: values.trace });
  for (const line of trace) console.log(line);
  console.log(`${name}: trace ${traceHash}, ${events} events, ${(virtualMs / 1000).toFixed(1)} s of virtual time`);
  if (violation !== undefined) await keep(plan, violation, name);
}

async function many(first: number, count: number, jobs: number): Promise<void> {
  const began = Date.now();
  let reported = began;
  const logProgress = (done: number, failures: readonly BatchFailure[] = []): void => {
    if (Date.now() - reported < REPORT_EVERY_MS) return;
    reported = Date.now();
    const failed = failures.length > 0 ? `; failed: ${failures.map(({ seed }) => seed).join(' ')}` : '';
    console.log(`${done} runs, ${(done / ((reported - began) / 1000)).toFixed(0)} per second${failed}`);
  };
  const order = { from: first, count, failuresMax: values['keep-going'] ? Infinity : 1 };
  const result =
    jobs > 1
      ? await runInParallel(order, jobs, logProgress)
      : await runBatch(order, (seed) => logProgress(seed - first + 1));
  report(first, result, (Date.now() - began) / 1000);
  // Shrinking takes minutes, so the complete list comes first.
  for (const { seed, message } of result.failures) console.log(`seed ${seed}: ${message}`);
  for (const failure of result.failures.slice(0, values['no-shrink'] ? 0 : SHRUNK_MAX)) {
    await keep(generate(failure.seed), failure, `seed ${failure.seed}`);
  }
  if (result.failures.length > 0) process.exitCode = 1;
  const missing = missingMarks(new Map(result.marks), first >= STALE_SEED_MIN, first >= CHUNKED_SEED_MIN);
  if (missing.length === 0 || result.runs < RUNS_TO_COVER_ALL) return;
  console.log(`never came up: ${missing.join(', ')}`);
  process.exitCode = 1;
}

function report(first: number, { runs, events, virtualMs, failures, marks }: BatchResult, seconds: number): void {
  console.log(
    `${runs} runs from seed ${first} in ${seconds.toFixed(0)} s (${(runs / seconds).toFixed(0)} per second): ` +
      `${events} events, ${(virtualMs / 3_600_000).toFixed(1)} h of virtual time, ${failures.length} violations`,
  );
  console.log(`${new Map(marks).get('announced') ?? 0} runs had announcements`);
  console.log(marks.map(([mark, times]) => `${mark} ${times}`).join(', '));
}

async function keep(
  plan: Plan,
  { rule, message }: Pick<BatchFailure, 'rule' | 'message'>,
  name: string,
): Promise<void> {
  process.exitCode = 1;
  console.log(`${name}: ${message}`);
  if (values['no-shrink']) return;
  const small = await shrink(plan, async (candidate) => {
    const result = await runPlan(candidate);
    return result.violation?.rule === rule;
  });
  const dir = join(tmpdir(), 'quorate-sim');
  mkdirSync(dir, { recursive: true });
  const path = join(dir, `${name.replaceAll(/\W+/g, '-')}.json`);
  writePlan(path, { found: message.split('\n')[0] ?? '', plan: small });
  const operations = small.clients.reduce((sum, client) => sum + client.operations.length, 0);
  console.log(
    `shrunk to ${operations} operations and ${small.faults.length} faults: npm run sim -- --trace --plan ${path}`,
  );
}
