/** A few runs of the simulator for `npm test`. The long and extended suites have the batches, regressions and planted bugs. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { planOf } from './found-by.ts';
import { ALL_MUTATIONS } from './mutant-runner.ts';
import { MUTATIONS } from './mutations.ts';
import { runPlan } from './run.ts';

const SOLE_MEMBER_PLAN = 'first-start-cut-short.json';

test('a simulated cluster violates no invariant amid faults', async () => {
  const { violation, marks } = await runPlan(planOf(3));
  expect(violation?.message).toBeUndefined();
  expect([...marks.keys()]).toEqual(expect.arrayContaining(['newLeader', 'servedByFollower']));
});

test('a plan gives the same trace again, and another one under another schedule', async () => {
  const plan = planOf(SOLE_MEMBER_PLAN);
  const { violation, traceHash } = await runPlan(plan);
  expect(violation?.message).toBeUndefined();
  expect((await runPlan(plan)).traceHash).toBe(traceHash);
  expect((await runPlan({ ...plan, schedule: 1 })).traceHash).not.toBe(traceHash);
});

test('the simulator detects a planted bug', async () => {
  const mutation = MUTATIONS.find(({ name }) => name === 'term and vote are not stored');
  expect((await runPlan(planOf(3), { mutation })).violation).toBeDefined();
});

test('the source still has the text that each planted bug replaces', () => {
  const edits = ALL_MUTATIONS.flatMap((mutation) => ('edits' in mutation ? mutation.edits : []));
  const stale = edits.filter(
    ({ file, before }) => !readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8').includes(before),
  );
  expect(stale).toEqual([]);
});
