import { expect, test } from 'vitest';
import type { Job } from '#core/ports/job.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { Compactor, type CompactionPauses } from '#server/state/compactor.ts';
import type { Flusher } from '#server/state/flusher.ts';
import { RevisionHolds } from '#server/state/revision-holds.ts';
import { JobRunner } from '#server/job-runner.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const IDLE = { writes: () => 0, lastSyncMs: () => 0, lastCommitMs: () => 0 };

function noHolds(clock: ManualClock): RevisionHolds {
  return new RevisionHolds({ clock, compactRev: () => 0, isShortOfSpace: () => false });
}

/** How long a compaction of the given number of revisions takes, in ms. */
function durationOf(revisions: number, pauses: CompactionPauses | undefined): number {
  const clock = new ManualClock();
  let left = revisions;
  let doneMs: number | undefined;
  const job: Job<unknown> = {
    step: (units) => {
      left -= units;
      if (left > 0) return false;
      doneMs ??= clock.nowMs;
      return true;
    },
    result: () => undefined,
    close: () => {},
  };
  const jobs = [job];
  const compactor = new Compactor({
    jobs: new JobRunner(clock),
    logger: silentLogger,
    holds: noHolds(clock),
    nextJob: () => jobs.shift(),
    flusher: { noteApplied: () => {}, flush: (done: () => void) => done() } as unknown as Flusher,
    pendingBytes: () => 0,
    ...IDLE,
    monotonicMs: () => clock.monotonicMs(),
    pauses,
  });
  compactor.kick();
  for (let i = 0; i < 10_000 && doneMs === undefined; i++) clock.advance(1);
  return doneMs ?? NaN;
}

test('a compaction without configured pauses does not sleep', () => {
  expect(durationOf(10_000, undefined)).toBeLessThan(5);
});

test('a compaction with configured pauses sleeps after each batch', () => {
  const shortMs = durationOf(10_000, { batchRevisions: 1000, sleepMs: 10 });
  // Nine pauses. The end of each is detected within 5 ms.
  expect(shortMs).toBeGreaterThanOrEqual(90);
  expect(shortMs).toBeLessThan(180);
  expect(durationOf(10_000, { batchRevisions: 100, sleepMs: 50 })).toBeGreaterThanOrEqual(99 * 50);
});

test("a compaction prepares its next batch during a commit unless clients write, and never starts a commit from the last one's callback", () => {
  const clock = new ManualClock();
  let pendingBytes = 0;
  const commits: (() => void)[] = [];
  const step = (): boolean => {
    pendingBytes += 64 * 1024;
    return false;
  };
  const flush = (done: () => void): void => {
    pendingBytes = 0;
    commits.push(done);
  };
  new Compactor({
    jobs: new JobRunner(clock),
    logger: silentLogger,
    holds: noHolds(clock),
    nextJob: () => ({ step, result: () => undefined, close: () => {} }),
    flusher: { noteApplied: () => {}, flush } as unknown as Flusher,
    pendingBytes: () => pendingBytes,
    needsSpace: () => true,
    ...IDLE,
    monotonicMs: () => clock.monotonicMs(),
  }).kick();
  clock.advance(1000);
  expect([commits.length, pendingBytes]).toEqual([1, 256 * 1024]);

  commits[0]?.();
  // A waiting defragmentation starts here, unless the next commit already has.
  expect(commits).toHaveLength(1);
  clock.advance(1000);
  expect([commits.length, pendingBytes]).toEqual([2, 256 * 1024]);

  pendingBytes += 100;
  commits[1]?.();
  clock.advance(1000);
  expect([commits.length, pendingBytes]).toEqual([3, 0]);

  commits[2]?.();
  clock.advance(1000);
  expect([commits.length, pendingBytes]).toEqual([4, 256 * 1024]);
});

interface Disk {
  readonly syncMs: number;
  /** What each deleted version adds to a commit. */
  readonly versionMs: number;
}

const FAST: Disk = { syncMs: 0.2, versionMs: 0.01 };
const NETWORK: Disk = { syncMs: 2, versionMs: 0.2 };
const SLOW: Disk = { syncMs: 10, versionMs: 1.5 };

interface Paced {
  readonly versionsPerSecond: number;
  readonly longestCommitMs: number;
  readonly commitsPerSecond: number;
  /** The share of the time in which a commit ran. */
  readonly busyShare: number;
}

/** Observes 10 s of an endless compaction at the given write rate. */
function paceOn(disk: Disk, writesPerSecond: number, reason?: 'awaited' | 'space' | 'overdue'): Paced {
  const clock = new ManualClock();
  let [pendingBytes, versions, lastCommitMs, busyUntilMs] = [0, 0, 0, 0];
  let commitsMs: number[] = [];
  const step = (units: number): boolean => {
    pendingBytes += units * 400;
    versions += units;
    return false;
  };
  const flush = (done: () => void): void => {
    lastCommitMs = 4 * disk.syncMs + (pendingBytes / 400) * disk.versionMs;
    busyUntilMs = clock.nowMs + lastCommitMs;
    commitsMs.push(lastCommitMs);
    pendingBytes = 0;
    clock.after(lastCommitMs, done);
  };
  const compactor = new Compactor({
    jobs: new JobRunner(clock),
    logger: silentLogger,
    holds: noHolds(clock),
    nextJob: () => ({ step, result: () => undefined, close: () => {} }),
    flusher: { noteApplied: () => {}, flush } as unknown as Flusher,
    pendingBytes: () => pendingBytes,
    needsSpace: () => reason === 'space',
    writes: () => Math.floor((clock.nowMs * writesPerSecond) / 1000),
    // A sync waits behind the running commit.
    lastSyncMs: () => disk.syncMs + (clock.nowMs <= busyUntilMs ? lastCommitMs : 0),
    lastCommitMs: () => lastCommitMs,
    monotonicMs: () => clock.monotonicMs(),
  });
  compactor.kick();
  // As after a replay that has begun the compaction. The pace must not change.
  compactor.start();
  if (reason === 'awaited') void compactor.whenDone();
  if (reason === 'overdue') compactor.kick();
  clock.advance(4000);
  [versions, commitsMs] = [0, []];
  clock.advance(10_000);
  return {
    versionsPerSecond: versions / 10,
    longestCommitMs: Math.max(...commitsMs),
    commitsPerSecond: commitsMs.length / 10,
    busyShare: commitsMs.reduce((sum, ms) => sum + ms) / 10_000,
  };
}

test('on a fast disk, a compaction deletes versions at 1.25 times the write rate, but at least 1,500 per second', () => {
  expect(paceOn(FAST, 10_000).versionsPerSecond / 12_500).toBeCloseTo(1, 1);
  expect(paceOn(FAST, 500).versionsPerSecond / 1500).toBeCloseTo(1, 1);
  expect(paceOn(FAST, 30).commitsPerSecond).toBeLessThan(3);
});

test.each([
  [NETWORK, 30],
  [SLOW, 30],
  [SLOW, 1],
])('on the disk %o at %i writes/s, a compaction commits briefly, for about half of the time', (disk, writes) => {
  const { longestCommitMs, busyShare } = paceOn(disk, writes);
  expect(longestCommitMs).toBeLessThan(12 * disk.syncMs);
  expect(busyShare).toBeGreaterThan(0.4);
  expect(busyShare).toBeLessThan(0.55);
});

test('on a slow disk, a compaction follows the write rate, in batches that grow with it', () => {
  const { versionsPerSecond, commitsPerSecond } = paceOn(SLOW, 400);
  expect(versionsPerSecond).toBeGreaterThan(1.2 * 400);
  expect(commitsPerSecond).toBeLessThan(3);
});

test('a compaction stops yielding to a slow disk once the next one is accepted', () => {
  expect(paceOn(SLOW, 30, 'overdue').busyShare).toBeGreaterThan(0.9);
});

test('a compaction runs at full speed if no client writes, if a caller waits for it, or if space is short', () => {
  for (const [writes, reason] of [[0], [30, 'awaited'], [30, 'space']] as const) {
    expect(paceOn(FAST, writes, reason).versionsPerSecond).toBeGreaterThan(50_000);
    expect(paceOn(SLOW, writes, reason).versionsPerSecond).toBeGreaterThan(550);
  }
});

test('on a nearly full volume a compaction commits in small batches', () => {
  const clock = new ManualClock();
  let pendingBytes = 0;
  const batches: number[] = [];
  const step = (): boolean => {
    pendingBytes += 4096;
    return batches.length === 3;
  };
  const flush = (done: () => void): void => {
    batches.push(pendingBytes);
    pendingBytes = 0;
    clock.after(10, done);
  };
  const jobs = [{ step, result: () => undefined, close: () => {} }];
  new Compactor({
    jobs: new JobRunner(clock),
    logger: silentLogger,
    holds: noHolds(clock),
    nextJob: () => jobs.shift(),
    flusher: { noteApplied: () => {}, flush } as unknown as Flusher,
    pendingBytes: () => pendingBytes,
    isShortOfSpace: () => true,
    ...IDLE,
    monotonicMs: () => clock.monotonicMs(),
  }).kick();
  clock.advance(1000);
  expect(batches).toEqual([16_384, 16_384, 16_384]);
});
