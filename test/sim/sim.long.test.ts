/** These tests share one file, because each process needs several runs to optimize the server's code. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { IS_FULL_LENGTH } from '../support/test-length.ts';
import { ANNOUNCING_SEED_MIN } from './announcement-plans.ts';
import { BACKGROUND_SEED_MIN } from './background-work.ts';
import { runBatch } from './batch.ts';
import type { BackupCounts } from './checks/backup-book.ts';
import { CHUNKED_SEED_MIN } from './chunked-plans.ts';
import { generate } from './generator.ts';
import { readPlan, REGRESSIONS, regressions } from './plan-file.ts';
import type { Fault } from './plan.ts';
import { runPlan } from './run.ts';
import { STALE_SEED_MIN } from './stale-plans.ts';
import { type Mark, missingMarks } from './world/marks.ts';
import { writesBackup } from './world/sim-backup.ts';

/** The first seed and the number of seeds. */
const BATCHES = [
  [1, IS_FULL_LENGTH ? 120 : 15],
  [BACKGROUND_SEED_MIN, IS_FULL_LENGTH ? 25 : 0],
  [STALE_SEED_MIN, IS_FULL_LENGTH ? 100 : 20],
  [CHUNKED_SEED_MIN, IS_FULL_LENGTH ? 30 : 5],
  // The first of these reads amid elections.
  [996_218, IS_FULL_LENGTH ? 25 : 1],
  [ANNOUNCING_SEED_MIN, IS_FULL_LENGTH ? 60 : 8],
] as const;
/** The short batches miss some common situations. Which ones depends on the schedules. */
const MISSED_MAX = IS_FULL_LENGTH ? 0 : 30;
const REPEATED_SEEDS = IS_FULL_LENGTH ? [3, 11, 42, 77, 130, BACKGROUND_SEED_MIN, STALE_SEED_MIN] : [STALE_SEED_MIN];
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
  'awaitsOperator',
  'readEndedBySnapshot',
  'readEndedForSpace',
];

describe('simulator', () => {
  test('a batch of seeds violates no invariant and exercises the common faults', { timeout: 1_800_000 }, async () => {
    const seen = new Map<Mark, number>();
    for (const [from, count] of BATCHES) {
      const { failures, marks, runs } = await runBatch({ from, count, failuresMax: 1 });
      expect(failures.map(({ seed, message }) => `seed ${seed}: ${message}`)).toEqual([]);
      expect(runs).toBe(count);
      for (const [mark, times] of marks) seen.set(mark, times);
    }
    expect(seen.get('announced')).toBeGreaterThan(0);
    const missed = missingMarks(seen, true, true).filter((mark) => !RARE.includes(mark));
    expect(missed.length, missed.join(', ')).toBeLessThanOrEqual(MISSED_MAX);
  });

  test('the same seed gives the same trace', async () => {
    for (const seed of REPEATED_SEEDS) {
      const first = await runPlan(generate(seed), { withText: true });
      const second = await runPlan(generate(seed), { withText: true });
      expect(second.trace).toEqual(first.trace);
      expect(second.traceHash).toBe(first.traceHash);
      expect(first.trace.length).toBeGreaterThan(20);
    }
  });

  test('different seeds give different traces', async () => {
    const hashes = new Set<string>();
    const count = IS_FULL_LENGTH ? 10 : 2;
    for (let seed = 1; seed <= count; seed++) hashes.add((await runPlan(generate(seed))).traceHash);
    expect(hashes.size).toBe(count);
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
    [923_001, 'members that never ran count in the quorum of a cluster that keeps growing'],
    [924_214, 'a member that never ran counts although a voter has a membership change pending'],
    [926_427, 'a member that never ran counts after another member loses its disk'],
    [927_713, 'a member that caught up without a database is not rejoining after a restart'],
    [927_903, 'the extension of leases after a disk stall keeps a renewal'],
    [928_664, 'an emptied joiner does not elect a voter that missed an addition'],
    [934_176, 'a member below its vote floor makes a member that bootstrapped again stop'],
    [935_181, 'a member lowers its vote floor when the other of two voters has lost its data'],
    [939_063, 'an initial member does not wait for a voter whose removal only it has applied'],
  ])('regression seed %d violates no invariant: %s', { timeout: 120_000 }, async (seed) => {
    expect((await runPlan(generate(seed))).violation?.message).toBeUndefined();
  });

  test.each([
    { removed: 'the survivor', which: 1, waits: true },
    { removed: 'the emptied member', which: 0, waits: false },
  ])('two voters after a disk loss and a late removal of $removed: waits is $waits', async ({ which, waits }) => {
    const { plan } = readPlan(join(REGRESSIONS, 'survivor-logs-its-removal-after-the-loss.json'));
    const clients = [{ operations: [{ afterMs: 2742, kind: 'removeMember' as const, which }] }];
    const { violation, marks } = await runPlan({ ...plan, clients });
    expect(violation?.message).toBeUndefined();
    expect(marks.has('diskLost')).toBe(true);
    expect(marks.has('awaitsOperator')).toBe(waits);
  });

  test.each(regressions())('regression plan %s violates no invariant', async (name) => {
    const { violation } = await runPlan(readPlan(join(REGRESSIONS, name)).plan);
    expect(violation?.message).toBeUndefined();
  });
});

describe('backups', () => {
  const SEEDS = Array.from({ length: 120 }, (_, at) => at + 1).filter(writesBackup);

  test(
    'simulated runs with backups violate no invariant, and cover clock jumps, expiry, and successful and refused restores',
    { timeout: 600_000 },
    async () => {
      let missing: (keyof BackupCounts)[] = [
        'jumpRecords',
        'startRecords',
        'expiries',
        'restores',
        'restoresAcrossJumps',
        'refusals',
      ];
      for (const seed of SEEDS) {
        const { violation, backup } = await runPlan(generate(seed));
        expect(violation?.message, `seed ${seed}`).toBeUndefined();
        missing = missing.filter((name) => (backup?.[name] ?? 0) === 0);
        if (missing.length === 0) break;
      }
      expect(missing).toEqual([]);
    },
  );

  test('a run with a backup is deterministic', async () => {
    for (const seed of SEEDS.slice(0, IS_FULL_LENGTH ? 2 : 1)) {
      const [first, second] = [await runPlan(generate(seed)), await runPlan(generate(seed))];
      expect(second.traceHash).toBe(first.traceHash);
    }
  });
});

/** The generator crashes a member whose WAL it damages. Here the member keeps running, and repairs its WAL from memory. */
function inOpenWal(fault: Fault): Fault {
  if (fault.kind !== 'damage') return fault;
  const { downMs: _crash, ...rest } = fault;
  return { ...rest, target: 'open-wal' };
}

describe('open WAL', () => {
  const FIRST_SEED = 801_100;
  const SEEDS_MAX = 200;
  const REPAIRS = IS_FULL_LENGTH ? 3 : 1;

  test(
    'simulated damage to the WAL of a running member violates no invariant, and is repaired in some runs',
    { timeout: 600_000 },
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
});
