import { describe, expect, test } from 'vitest';
import type { ConfState } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { DurableLog, LogDone, SnapshotMarkInit } from '#server/raft/durable-log.ts';
import { LogCompactor } from '#server/raft/log-compactor.ts';

const CONF_STATE: ConfState = { voters: [1n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };

/** An uncompacted log of 10,000 entries, with followers at the match indexes in `matches`. */
function setUp(options: { snapshotCount?: number; catchupEntries?: number; marked?: number } = {}) {
  const state = {
    matches: [] as number[],
    logBytes: 0,
    firstIndex: 1,
    marks: [] as SnapshotMarkInit[],
    released: [] as number[],
    wantsMark: false,
    compacted: [] as number[],
    waiting: [] as LogDone[],
    errors: [] as string[],
  };
  const raft = {
    committed: 5000,
    get logBytes() {
      return state.logBytes;
    },
    get firstIndex() {
      return state.firstIndex;
    },
    termAt: (index: number) => (index >= state.firstIndex - 1 && index <= 10_000 ? 3 : undefined),
    status: () => ({ progress: new Map(state.matches.map((match, at) => [BigInt(at + 1), { match }])) }),
    compactLog: (index: number) => {
      state.compacted.push(index);
      state.firstIndex = index + 1;
    },
  };
  const log: Pick<DurableLog, 'markSnapshot' | 'release' | 'wantsMark'> = {
    markSnapshot: (mark, done) => {
      state.marks.push(mark);
      state.waiting.push(done);
    },
    wantsMark: () => state.wantsMark,
    release: (index) => void state.released.push(index),
  };
  const compactor = new LogCompactor(
    {
      snapshotCount: options.snapshotCount ?? 1000,
      catchupEntries: options.catchupEntries ?? 100,
      memoryBytesMax: 1_000_000,
    },
    {
      raft: raft as unknown as Raft,
      log: log as DurableLog,
      logger: silentLogger,
      onLogError: (error) => state.errors.push(error.message),
    },
    options.marked ?? 0,
  );
  return { state, compactor, marked: (error?: Error) => state.waiting.shift()?.(error) };
}

describe('LogCompactor', () => {
  test('writes a snapshot record every snapshotCount entries, and compacts only once that record is durable', () => {
    const { state, compactor, marked } = setUp();
    compactor.flushed(999, CONF_STATE);
    expect(state.marks).toEqual([]);
    compactor.flushed(1000, CONF_STATE);
    expect(state.marks).toEqual([{ index: 1000, term: 3, confState: CONF_STATE }]);
    expect([state.released, state.compacted]).toEqual([[], []]);
    marked();
    expect([state.released, state.compacted]).toEqual([[900], [900]]);
    compactor.flushed(1999, CONF_STATE);
    expect(state.marks.length).toBe(1);
    compactor.flushed(2000, CONF_STATE);
    expect(state.marks.length).toBe(2);
  });

  test('includes the membership at that index in the snapshot record', () => {
    const { state, compactor } = setUp();
    const three = { ...CONF_STATE, voters: [1n, 2n, 3n] };
    compactor.flushed(1000, three);
    expect(state.marks).toEqual([{ index: 1000, term: 3, confState: three }]);
  });

  test('counts entries from the snapshot record of the previous run', () => {
    const { state, compactor } = setUp({ marked: 5000 });
    compactor.flushed(5000, CONF_STATE);
    compactor.flushed(5999, CONF_STATE);
    expect(state.marks).toEqual([]);
    compactor.flushed(6000, CONF_STATE);
    expect(state.marks.length).toBe(1);
  });

  test('writes one snapshot record at a time', () => {
    const { state, compactor, marked } = setUp();
    compactor.flushed(1000, CONF_STATE);
    compactor.flushed(3000, CONF_STATE);
    expect(state.marks.length).toBe(1);
    marked();
    compactor.flushed(3000, CONF_STATE);
    expect(state.marks.length).toBe(2);
  });

  test('keeps the entries that the slowest follower still needs', () => {
    const { state, compactor, marked } = setUp();
    state.matches = [4000, 3990, 250];
    compactor.flushed(4000, CONF_STATE);
    marked();
    expect(state.compacted).toEqual([250]);
    state.matches = [5000, 5000, 5000];
    compactor.flushed(5000, CONF_STATE);
    marked();
    expect(state.compacted).toEqual([250, 4900]);
  });

  test('compacts half of the log, despite a slow follower, once the log exceeds its memory limit', () => {
    const { state, compactor, marked } = setUp();
    state.logBytes = 1_000_001;
    state.matches = [600, 600, 0];
    compactor.flushed(600, CONF_STATE);
    marked();
    // Before snapshotCount is reached, and beyond what the catch-up entries would allow.
    expect(state.compacted).toEqual([300]);
    state.matches = [700, 700, 700];
    compactor.flushed(700, CONF_STATE);
    marked();
    expect(state.compacted).toEqual([300, 700]);
  });

  test('does not compact while the log is shorter than the number of catch-up entries', () => {
    const { state, compactor, marked } = setUp({ catchupEntries: 5000 });
    compactor.flushed(1000, CONF_STATE);
    marked();
    expect([state.released, state.compacted]).toEqual([[0], []]);
    compactor.flushed(7000, CONF_STATE);
    marked();
    expect(state.compacted).toEqual([2000]);
  });

  test('writes no snapshot record for an index whose term is no longer in the log', () => {
    const { state, compactor } = setUp();
    state.firstIndex = 5000;
    compactor.flushed(2000, CONF_STATE);
    expect(state.marks).toEqual([]);
  });

  test('reports a failure to write the snapshot record, and compacts nothing', () => {
    const { state, compactor, marked } = setUp();
    compactor.flushed(1000, CONF_STATE);
    marked(new Error('EIO'));
    expect([state.errors, state.released, state.compacted]).toEqual([['EIO'], [], []]);
  });

  test('writes no snapshot record at or before the last one, even if the log exceeds its memory limit', () => {
    const { state, compactor } = setUp({ marked: 5000 });
    state.logBytes = 1_000_001;
    for (const index of [4999, 5000]) compactor.flushed(index, CONF_STATE);
    expect(state.marks).toEqual([]);
  });

  test('counts the entries until the next snapshot record from an installed snapshot', () => {
    const { state, compactor } = setUp();
    compactor.restart(5000);
    for (const index of [5000, 5999, 6000]) compactor.flushed(index, CONF_STATE);
    expect(state.marks).toMatchObject([{ index: 6000 }]);
  });

  test('writes no snapshot record after stop()', () => {
    const { state, compactor } = setUp();
    compactor.stop();
    compactor.flushed(5000, CONF_STATE);
    expect(state.marks).toEqual([]);
  });
});

test('forgetCommitted() compacts the committed entries once they are flushed, even if a follower lacks them', () => {
  const { state, compactor, marked } = setUp();
  state.matches = [10, 5000];
  compactor.forgetCommitted();
  compactor.flushed(900, CONF_STATE);
  compactor.flushed(4999, CONF_STATE);
  marked();
  marked();
  expect(state.compacted.every((index) => index <= 10)).toBe(true);
  compactor.flushed(5001, CONF_STATE);
  marked();
  expect(state.compacted.at(-1)).toBe(5000);
  expect(state.released.at(-1)).toBe(5000);
  // Only once.
  const { length } = state.marks;
  compactor.flushed(5100, CONF_STATE);
  expect(state.marks).toHaveLength(length);
});

test('allows a trim up to the flush before the last, also after a restart', () => {
  const { compactor } = setUp({ marked: 7 });
  const limit = (): unknown[] => [compactor.trimmableIndex, compactor.awaitsFlush];
  expect(limit()).toEqual([0, true]);
  compactor.flushed(10, CONF_STATE);
  expect(limit()).toEqual([7, true]);
  compactor.flushed(10, CONF_STATE);
  expect(limit()).toEqual([10, false]);
});

test('marks early if that frees a short segment', () => {
  const { state, compactor } = setUp();
  for (let count = 0; count < 2; count++) compactor.flushed(10, CONF_STATE);
  state.wantsMark = true;
  expect([state.marks, compactor.awaitsFlush]).toEqual([[], true]);
  compactor.flushed(10, CONF_STATE);
  expect(state.marks).toMatchObject([{ index: 10 }]);
});
