import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import type { VolumeSpace } from '#core/ports/volume.ts';
import { VolumeGuard } from '#server/state/volume-guard.ts';
import { FreeRuns } from '#adapters/storage/lmdb/free-runs.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MIB = 1024 ** 2;

function setUp(...spaces: (VolumeSpace | undefined)[]) {
  const clock = new ManualClock();
  const state = {
    clock,
    spaces,
    pendingBytes: 0,
    keys: { count: 0, bytes: 0 },
    reusableBytes: 0,
    fileBytes: 0,
    log: { writtenBytes: 0, trimmableBytes: 0 },
    /** In pages of 4 KiB. */
    freeRuns: [] as number[],
    lines: [] as string[],
  };
  const logger = {
    ...silentLogger,
    info: (message: string) => state.lines.push(message),
    warn: (message: string) => state.lines.push(message),
  };
  const guard = new VolumeGuard({
    clock,
    logger,
    volumes: new Map(spaces.map((_, at) => [`/v${at}`, () => state.spaces[at]])),
    pendingBytes: () => state.pendingBytes,
    liveKeys: () => state.keys,
    fileBytes: () => state.fileBytes,
    logUsage: () => state.log,
    freePages: () => {
      const runs = new FreeRuns(state.freeRuns, 4096);
      return { bytesFor: (bytes) => runs.bytesFor(bytes), sharedBytesMax: 32_000 };
    },
    reusableBytes: () => state.reusableBytes,
  });
  return { state, guard };
}

test('reserves 5% of a small volume, and admits a write only if the rest holds three times the new and unflushed bytes', () => {
  const { state, guard } = setUp({ freeBytes: 20 * MIB, totalBytes: 100 * MIB });
  expect(guard.hasRoom(4.9 * MIB)).toBe(true);
  state.clock.advance(100);
  expect(guard.hasRoom(5.1 * MIB)).toBe(false);
  state.pendingBytes = 2 * MIB;
  expect(guard.hasRoom(2.9 * MIB)).toBe(true);
  state.clock.advance(100);
  expect(guard.hasRoom(3.1 * MIB)).toBe(false);
});

test('reserves at most 128 MiB of a large volume', () => {
  const { state, guard } = setUp({ freeBytes: 129 * MIB, totalBytes: 1e6 * MIB });
  expect(guard.hasRoom(1000)).toBe(true);
  state.spaces[0] = { freeBytes: 128 * MIB, totalBytes: 1e6 * MIB };
  state.clock.advance(100);
  expect(guard.hasRoom(1000)).toBe(false);
});

test('admitted writes count as used between two samples', () => {
  const { state, guard } = setUp({ freeBytes: 20 * MIB, totalBytes: 100 * MIB });
  let granted = 0;
  while (guard.hasRoom(MIB / 4)) granted++;
  expect(granted).toBe(20);
  state.clock.advance(99);
  expect(guard.hasRoom(MIB / 4)).toBe(false);
  state.clock.advance(1);
  expect(guard.hasRoom(MIB / 4)).toBe(true);
});

test('the fullest volume decides, and a volume of unknown size is ignored', () => {
  const roomy = { freeBytes: 1000 * MIB, totalBytes: 2000 * MIB };
  const full = { freeBytes: MIB, totalBytes: 2000 * MIB };
  expect(setUp(roomy, full).guard.hasRoom(1)).toBe(false);
  expect(setUp(roomy, roomy).guard.hasRoom(1)).toBe(true);
  expect(setUp(undefined).guard.hasRoom(1e12)).toBe(true);
  expect(setUp(undefined, full).guard.hasRoom(1)).toBe(false);
});

test('logs once when space runs out, and once when it is available again', () => {
  const { state, guard } = setUp({ freeBytes: MIB, totalBytes: 100 * MIB });
  for (let i = 0; i < 3; i++) guard.hasRoom(1);
  state.spaces[0] = { freeBytes: 50 * MIB, totalBytes: 100 * MIB };
  state.clock.advance(100);
  for (let i = 0; i < 3; i++) guard.hasRoom(1);
  expect(state.lines).toEqual(['the volume of the data is nearly full', 'the volume of the data has room again']);
});

test('commits may use the reserve that new writes may not', () => {
  const { state, guard } = setUp({ freeBytes: 3 * MIB, totalBytes: 100 * MIB });
  expect([guard.hasRoom(1), guard.hasSpaceToCommit()]).toEqual([false, true]);
  state.pendingBytes = 2 * MIB;
  expect(guard.hasSpaceToCommit()).toBe(false);
});

test('free pages in the database count as space for commits', () => {
  const { state, guard } = setUp({ freeBytes: MIB, totalBytes: 100 * MIB });
  state.pendingBytes = 2 * MIB;
  expect(guard.hasSpaceToCommit()).toBe(false);
  state.reusableBytes = 4 * MIB;
  expect(guard.hasSpaceToCommit()).toBe(true);
});

test("the reserve for deletions applies only to the database's volume, not to the WAL's", () => {
  const roomy = { freeBytes: 1000 * MIB, totalBytes: 2000 * MIB };
  const { state, guard } = setUp(roomy, { freeBytes: 20 * MIB, totalBytes: 100 * MIB });
  state.keys = { count: 1_000_000, bytes: 40_000_000 };
  expect(guard.hasRoom(MIB)).toBe(true);
  state.pendingBytes = 100 * MIB;
  expect(guard.hasSpaceToCommit()).toBe(true);
});

test('refuses new writes early enough that a deletion of all keys can still be committed', () => {
  const { state, guard } = setUp({ freeBytes: 50 * MIB, totalBytes: 100 * MIB });
  state.keys = { count: 100_000, bytes: 4_000_000 };
  expect(guard.hasRoom(MIB)).toBe(true);
  const deletionBytes = 100_000 * 59 + 3 * 4_000_000;
  state.spaces[0] = { freeBytes: 2 * deletionBytes + 5 * MIB, totalBytes: 100 * MIB };
  state.clock.advance(100);
  expect(guard.hasRoom(1)).toBe(false);
  state.pendingBytes = deletionBytes;
  expect(guard.hasSpaceToCommit()).toBe(true);
});

/** A volume with a reserve of 50 MiB and a headroom of 100 MiB. */
function filled(freeMib: number, runs: number, pages: number, ...others: VolumeSpace[]) {
  const { state, guard } = setUp({ freeBytes: freeMib * MIB, totalBytes: 1000 * MIB, device: 1 }, ...others);
  state.fileBytes = 800 * MIB;
  state.freeRuns = Array.from({ length: runs }, () => pages);
  return guard;
}

test('the file stops growing a headroom before the reserve, unless the WAL is on another volume', () => {
  const wal = { freeBytes: 150 * MIB, totalBytes: 1000 * MIB };
  expect(filled(151, 0, 0).hasRoom(1000)).toBe(true);
  expect(filled(150, 0, 0).hasRoom(1000)).toBe(false);
  expect(filled(150, 0, 0, { ...wal, device: 1 }).hasRoom(1000)).toBe(false);
  expect(filled(150, 0, 0, { ...wal, device: 2 }).hasRoom(1000)).toBe(true);
});

test('free pages pay only for values that fit their runs', () => {
  const guard = filled(140, 1000, 25);
  expect([110_000, 100_000].map((bytes) => guard.hasRoom(bytes))).toEqual([false, true]);
});

test('free pages do not pay for the WAL', () => {
  expect(filled(27, 1, 100_000).hasRoom(MIB)).toBe(true);
  expect(filled(25, 1, 100_000).hasRoom(MIB)).toBe(false);
  expect(filled(140, 1, 100_000, { freeBytes: MIB, totalBytes: 100 * MIB }).hasRoom(1)).toBe(false);
});

test('runs that are shorter than a block count only while half of the headroom is left', () => {
  expect(filled(101, 10_000, 2).hasRoom(5000)).toBe(true);
  expect(filled(99, 10_000, 2).hasRoom(5000)).toBe(false);
  expect(filled(99, 10_000, 8).hasRoom(5000)).toBe(true);
});

test('after a value that fits no run, smaller writes resume only while half of the headroom is left', () => {
  const resumes = (guard: VolumeGuard): boolean => !guard.hasRoom(MIB) && guard.hasRoomToResume(64 * MIB);
  expect([filled(101, 1000, 25), filled(99, 1000, 25)].map(resumes)).toEqual([true, false]);
});

test('segments get short well before the WAL must give up space, and only its own volume counts', () => {
  const tight = { freeBytes: 10 * MIB, totalBytes: 80 * MIB };
  const asked = (guard: VolumeGuard): unknown[] => [guard.shortSegmentBytes, guard.walShortageBytes / MIB];
  expect(asked(filled(500, 0, 0))).toEqual([undefined, -318]);
  expect(asked(filled(200, 0, 0))).toEqual([12.5 * MIB, -18]);
  expect(asked(filled(180, 0, 0))).toEqual([12.5 * MIB, 2]);
  expect(asked(filled(500, 0, 0, tight))).toEqual([MIB, 2]);
  expect(filled(10, 0, 0, { ...tight, freeBytes: 70 * MIB }).walShortageBytes).toBeLessThan(0);
});

test('the WAL gives up space before any write is refused, and later if free pages pay for the database', () => {
  for (const [runs, pages] of [
    [0, 0],
    [1, 5000],
    [1, 100_000],
    [10_000, 2],
  ] as const) {
    const guards = Array.from({ length: 300 }, (_, freeMib) => filled(freeMib, runs, pages));
    expect(guards.filter((guard) => guard.walShortageBytes <= 0 && !guard.hasRoom(MIB))).toEqual([]);
  }
  expect(filled(140, 1, 100_000).walShortageBytes).toBeLessThan(0);
});

test('the margin follows the rate of writes, and a rejected commit costs no WAL', () => {
  const { state, guard } = setUp({ freeBytes: 100 * MIB, totalBytes: 1000 * MIB });
  state.log.writtenBytes = 10 * MIB;
  expect(guard.walShortageBytes).toBe(12 * MIB);
  state.clock.advance(2000);
  guard.isRefused = true;
  expect(guard.walShortageBytes).toBeLessThan(0);
});

test('the WAL gives up enough for the alarm to be cleared', () => {
  const { state, guard } = setUp({ freeBytes: 170 * MIB, totalBytes: 1e6 * MIB });
  expect(guard.hasRoomToResume(64 * MIB)).toBe(false);
  state.spaces[0] = { freeBytes: 170 * MIB + guard.walShortageBytes, totalBytes: 1e6 * MIB };
  state.clock.advance(100);
  expect(guard.hasRoomToResume(64 * MIB)).toBe(true);
});

test('the retained WAL counts as available to writes, but not to a temporary file', () => {
  const { state, guard } = setUp({ freeBytes: 100 * MIB, totalBytes: 1000 * MIB });
  state.log.trimmableBytes = 200 * MIB;
  expect([guard.availableBytes, guard.spillBytesMax, guard.isNearlyFull]).toEqual([250 * MIB, 18 * MIB, false]);
});

test('a write right after a defragmentation is not held to the headroom of the former file', () => {
  const { state, guard } = setUp({ freeBytes: 140 * MIB, totalBytes: 1000 * MIB });
  state.fileBytes = 800 * MIB;
  guard.refresh();
  state.fileBytes = MIB;
  expect(guard.hasRoom(1000)).toBe(true);
});

test("no temporary file takes the space of a defragmentation's copy", () => {
  expect(setUp({ freeBytes: 900 * MIB, totalBytes: 1000 * MIB, hasCopy: true }).guard.spillBytesMax).toBe(0);
});

test("the backup's backlog leaves 20% of the volume free, and space for a copy of the database", () => {
  const space = { freeBytes: 500 * MIB, totalBytes: 1000 * MIB, device: 1 };
  const backlogMib = (...spaces: (VolumeSpace | undefined)[]): number => {
    const { state, guard } = setUp(...spaces);
    state.fileBytes = 100 * MIB;
    return guard.backlogSpaceBytes / MIB;
  };
  expect(backlogMib(space)).toBe(200);
  expect(backlogMib({ ...space, freeBytes: 400 * MIB, hasCopy: true })).toBe(200);
  expect(backlogMib(space, { ...space, freeBytes: 150 * MIB, device: 2 })).toBe(-50);
  expect(backlogMib(undefined)).toBe(Infinity);
});
