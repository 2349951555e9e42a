import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { BACKGROUND_SEED_MIN } from './background-work.ts';
import { runBatch } from './batch.ts';
import { generate } from './generator.ts';
import { readPlan, REGRESSIONS, regressions } from './plan-file.ts';
import { runPlan } from './run.ts';
import { type Mark, missingMarks } from './world/marks.ts';

/** The first seed and the number of seeds. */
const BATCHES = [
  [1, 120],
  [BACKGROUND_SEED_MIN, 25],
] as const;
/** Situations that are too rare for so few runs. A batch of 5000 must reach them. */
const RARE: readonly Mark[] = [
  'tornTail',
  'commitKeptByKernelLost',
  'compactionResumed',
  'watchFragmented',
  'learnerRefuses',
  'servedByLearner',
  'memberPromoted',
  'powerLossInSnapshot',
  'joinRepeated',
  'messageOvertakes',
  'keepAliveTooLate',
  'fedFromDisk',
  'proposalOutlivesTerm',
  'damageOnTwoMembers',
];

describe('simulator', () => {
  test('a batch of seeds violates no invariant and exercises every common fault', { timeout: 600_000 }, async () => {
    const seen = new Map<Mark, number>();
    for (const [from, count] of BATCHES) {
      const { failures, marks, runs } = await runBatch({ from, count, failuresMax: 1 });
      expect(failures.map(({ seed, message }) => `seed ${seed}: ${message}`)).toEqual([]);
      expect(runs).toBe(count);
      for (const [mark, times] of marks) seen.set(mark, times);
    }
    expect(missingMarks(seen).filter((mark) => !RARE.includes(mark))).toEqual([]);
  });

  test('the same seed gives the same trace', async () => {
    for (const seed of [3, 11, 42, 77, 130, BACKGROUND_SEED_MIN]) {
      const first = await runPlan(generate(seed), { withText: true });
      const second = await runPlan(generate(seed), { withText: true });
      expect(second.trace).toEqual(first.trace);
      expect(second.traceHash).toBe(first.traceHash);
      expect(first.trace.length).toBeGreaterThan(20);
    }
  });

  test('different seeds give different traces', async () => {
    const hashes = new Set<string>();
    for (let seed = 1; seed <= 10; seed++) hashes.add((await runPlan(generate(seed))).traceHash);
    expect(hashes.size).toBe(10);
  });

  test.each([
    [515_209, 'a replay after a snapshot waits for a large write without spinning'],
    [513_652, 'members compare their data soon after a disk stall'],
    [519_117, 'a scrub finds a WAL record of an unknown type'],
    [620_258, 'corruption that a database commit detects starts a repair'],
    [661_767, 'a member stops cleanly after a hash computation finds a damaged journal'],
    [662_294, 'a member still joins when the peers that it contacted first are gone'],
    [663_975, 'a rejoining member with a longer log votes for the other of two voters'],
    [669_695, 'a learner that is promoted while it rejoins votes for the other of two voters'],
    [700_806, 'a leader does not resume a backup generation that a later generation continues'],
    [710_277, 'an initial member that lost its disk still checks for the loss after a restart'],
    [745_761, 'an initial member rejoins if it loses its WAL before its database holds an entry of a leader'],
    [750_676, 'a WAL write that is pending when its process is killed is not reported as a violation'],
    [753_518, 'members that take turns hashing their data each release their resources'],
  ])('regression seed %d violates no invariant: %s', { timeout: 120_000 }, async (seed) => {
    expect((await runPlan(generate(seed))).violation?.message).toBeUndefined();
  });

  test.each(regressions())('regression plan %s violates no invariant', async (name) => {
    const { violation } = await runPlan(readPlan(join(REGRESSIONS, name)).plan);
    expect(violation?.message).toBeUndefined();
  });
});
