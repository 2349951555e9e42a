/** The generator crashes a member whose WAL it damages. Here the member keeps running, and repairs its WAL from memory. */
import { expect, test } from 'vitest';
import { generate } from './generator.ts';
import type { Fault } from './plan.ts';
import { runPlan } from './run.ts';

const FIRST_SEED = 801_100;
const SEEDS_MAX = 200;
const REPAIRS = 3;

function inOpenWal(fault: Fault): Fault {
  if (fault.kind !== 'damage') return fault;
  const { downMs: _crash, ...rest } = fault;
  return { ...rest, target: 'open-wal' };
}

test(
  'simulated damage to the WAL of a running member violates no invariant, and is repaired in some runs',
  { timeout: 120_000 },
  async () => {
    let repairs = 0;
    for (let seed = FIRST_SEED; repairs < REPAIRS && seed < FIRST_SEED + SEEDS_MAX; seed++) {
      const plan = generate(seed);
      if (!plan.faults.some(({ kind }) => kind === 'damage')) continue;
      const { violation, trace } = await runPlan({ ...plan, faults: plan.faults.map(inOpenWal) }, { withText: true });
      expect(violation?.message, `seed ${seed}`).toBeUndefined();
      repairs += trace.filter((line) => /repaired damaged data.*database/.test(line)).length;
    }
    expect(repairs).toBeGreaterThanOrEqual(REPAIRS);
  },
);
