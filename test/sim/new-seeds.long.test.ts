/** Runs only with SIM_SEEDS, as in the release check. `npm run sim -- --seed N` repeats and shrinks a failure. */
import { availableParallelism } from 'node:os';
import { expect, test } from 'vitest';
import { lacks, need, optional } from '../support/needs.ts';
import { campaignSeed } from '../support/test-length.ts';
import { runInParallel } from './batch.ts';

const COUNT = Number(process.env['SIM_SEEDS'] ?? 0);
const WANTED = optional(need('SIM_SEEDS, for new seeds of the simulator', () => COUNT > 0));

// Each run ends at its limit of events.
test.skipIf(lacks(WANTED))('new seeds violate no invariant', { timeout: 0 }, async () => {
  const order = { from: campaignSeed('simulator'), count: COUNT, failuresMax: Infinity };
  const { failures, runs } = await runInParallel(order, availableParallelism());
  expect(failures.map(({ seed, message }) => `seed ${seed}: ${message}`)).toEqual([]);
  expect(runs).toBe(COUNT);
});
