/** Which generation holds the newest state, when a deposed leader writes after its successor has begun another. */
import { describe, expect, test } from 'vitest';
import { readCatalog, type Generation } from '#adapters/backup/catalog.ts';
import { clockRecordText, type ClockRecord, type Stamp } from '#adapters/backup/clock-records.ts';
import type { LocalRecord } from '#adapters/backup/local-record.ts';
import { objectText } from '#adapters/backup/names.ts';
import { expired } from '#adapters/backup/retention.ts';
import { findTarget, RivalHistories, type Target } from '#adapters/backup/target.ts';
import { timelineOf } from '#adapters/backup/timeline.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { ClockRig, HOUR_MS, SECOND_MS } from './clock-rig.ts';
import type { TestMember } from './test-member.ts';

/** A snapshot at `index`, or with `first` a log object. The revision is the index unless it is given. */
type Written = { first?: number; index: number; term: number; timeMs: number; revision?: number };

function generation(number: number, tag: string, ...objects: readonly Written[]): { name: string; bytes: number }[] {
  return objects.map(({ first, index, term, timeMs, revision = index }) => {
    const common = {
      generation: { number, tag, key: 'plain' },
      end: { index, term, revision, timeMs, mark: undefined },
    };
    const name = objectText(first === undefined ? { kind: 'snapshot', ...common } : { kind: 'log', first, ...common });
    return { name, bytes: 100 };
  });
}

function restoredIndex(generations: readonly Generation[], target: Target = {}): number {
  const { cut, end } = findTarget(generations, target);
  return cut?.knownIndex ?? end.index;
}

/** The first three belong to one cluster. */
const [OLD, NEW, OWN, FOREIGN] = ['c1c10001', 'c1c10002', 'c1c10003', 'f0f00003'];
const BEFORE_PAUSE: Written[] = [
  { index: 21, term: 2, timeMs: 2000 },
  { first: 22, index: 22, term: 2, timeMs: 3000 },
];
const LATE_SNAPSHOT: Written = { index: 22, term: 2, timeMs: 8000 };
const LATE_LOG: Written = { first: 23, index: 25, term: 2, timeMs: 8000 };
const SUCCESSOR: Written[] = [
  { index: 32, term: 4, timeMs: 5000 },
  { first: 33, index: 33, term: 4, timeMs: 6000 },
];

describe("the successor's state stays the newest if a deposed leader writes late", () => {
  test.each([
    ['a snapshot', LATE_SNAPSHOT],
    ['a log object', LATE_LOG],
    ['a log object, with a clock that is a year ahead', { ...LATE_LOG, timeMs: 365 * 86_400_000 }],
  ])('%s', (_name, late) => {
    const generations = readCatalog([
      ...generation(1, OLD, ...BEFORE_PAUSE, late),
      ...generation(2, NEW, ...SUCCESSOR),
    ]);
    expect(restoredIndex(generations)).toBe(33);
    expect(restoredIndex(generations, { timeMs: 7000 })).toBe(33);
    expect(restoredIndex(generations, { timeMs: 9000 })).toBe(33);
    expect(restoredIndex(generations, { timeMs: 3000 })).toBe(22);
  });

  test('a snapshot, in a backup whose tags do not identify the cluster', () => {
    const old = generation(1, '046d76e0', ...BEFORE_PAUSE, LATE_SNAPSHOT);
    expect(restoredIndex(readCatalog([...old, ...generation(2, '8a6d1429', ...SUCCESSOR)]))).toBe(33);
  });

  test('its first snapshot, under the same generation number as the successor', () => {
    expect(
      restoredIndex(readCatalog([...generation(1, NEW, LATE_SNAPSHOT), ...generation(1, OLD, ...SUCCESSOR)])),
    ).toBe(33);
  });

  test("and retention never deletes the successor's generation in favour of the old one", () => {
    const generations = readCatalog([
      ...generation(1, OLD, ...BEFORE_PAUSE, LATE_LOG),
      ...generation(2, NEW, ...SUCCESSOR),
      // Its snapshot is missing, so the second generation still holds the newest restorable state.
      ...generation(3, OWN, { first: 35, index: 35, term: 5, timeMs: 9000 }),
    ]);
    const rules = { nowMs: 99_000, keepMs: 10_000, keepSnapshots: 0, observed: { index: 35, term: 5, agoMs: 90_000 } };
    const gone = expired(generations, { number: 3, tag: OWN, key: 'plain' }, rules);
    expect([...new Set(gone.map(({ name }) => name.slice(0, 9)))]).toEqual(['g00000001']);
  });
});

describe('a restore refuses to choose between a cluster that keeps writing', () => {
  const running = generation(1, OLD, ...BEFORE_PAUSE, LATE_LOG);

  test('and another cluster with a higher term and index', () => {
    expect(() => restoredIndex(readCatalog([...running, ...generation(2, FOREIGN, ...SUCCESSOR)]))).toThrow(
      RivalHistories,
    );
  });

  test.each([
    ['its log starts over', { index: 3, term: 2, revision: 22 }],
    ['it was forced from a copy of the disk', { index: 24, term: 3 }],
    ['its revision was raised', { index: 32, term: 4, revision: 1_000_000_050 }],
    ['it began empty', { index: 32, term: 4, revision: 2 }],
  ])('and a copy with the same cluster ID: %s', (_name, start) => {
    expect(() => restoredIndex(readCatalog([...running, ...generation(2, NEW, { ...start, timeMs: 5000 })]))).toThrow(
      RivalHistories,
    );
  });
});

test('a cluster that was restored under the same ID replaces the lost one, despite its lower term and index', () => {
  const restored = generation(2, NEW, { index: 3, term: 2, revision: 33, timeMs: 9000 });
  expect(restoredIndex(readCatalog([...generation(1, OLD, ...SUCCESSOR), ...restored]))).toBe(3);
});

test('if leaders alternate between two generations, a time is restored from the one that was written last', () => {
  const generations = readCatalog([
    ...generation(1, OLD, ...BEFORE_PAUSE, { first: 23, index: 30, term: 4, timeMs: 5000 }),
    ...generation(2, NEW, { index: 23, term: 3, timeMs: 4000 }, { index: 40, term: 5, timeMs: 7000 }),
  ]);
  expect([4500, 5000, 6000, 7000].map((timeMs) => restoredIndex(generations, { timeMs }))).toEqual([23, 30, 30, 40]);
});

describe('with real writers and correct clocks', () => {
  /** Elects a member. With `isPurged`, its log does not reach back to the end of the backup. */
  async function elect(
    rig: ClockRig,
    { isPurged = false, record }: { isPurged?: boolean; record?: LocalRecord | undefined } = {},
  ): Promise<TestMember> {
    const member = rig.lead({ offsetMs: 0 }, { record });
    if (isPurged) member.releasedIndex = rig.history.last;
    await rig.idle(SECOND_MS);
    return member;
  }

  test('the newest state is restorable if a deposed leader uploads entries after its successor began a generation', async () => {
    const rig = new ClockRig(SECOND_MS);
    const deposed = await elect(rig);
    rig.history.commit();
    await elect(rig, { isPurged: true, record: deposed.record });
    await rig.idle(3 * SECOND_MS);
    const { index, term } = rig.history.entries[2] as Entry;
    deposed.applyThrough(index);
    await rig.idle(3 * SECOND_MS);
    expect(rig.generations).toHaveLength(2);
    expect(rig.generations[0]?.logs.at(-1)?.end).toMatchObject({ index, term });
    expect(rig.restore({}).index).toBe(rig.history.last);
  });

  test('a deposed leader whose new generation failed to upload abandons it once its successor has resumed the old one', async () => {
    const rig = new ClockRig(SECOND_MS);
    await rig.stop(await elect(rig));
    rig.store.refused = 'g00000002';
    await elect(rig, { isPurged: true });
    await elect(rig);
    rig.store.refused = undefined;
    await rig.idle(20 * SECOND_MS);
    expect(rig.restore({}).index).toBe(rig.history.last);
    expect(rig.generations).toHaveLength(1);
  });
});

describe('a clock goes back, and a later generation begins', () => {
  const AHEAD_MS = 3 * HOUR_MS;
  const point = (index: number, term: number, timeMs: number): Stamp => ({ index, term, revision: index, timeMs });
  const record = (number: number, tag: string, clock: ClockRecord): { name: string; bytes: number } => ({
    name: clockRecordText({ number, tag, key: 'plain' }, clock),
    bytes: 0,
  });

  describe("a time before a gap in the earlier generation's log", () => {
    const earlier = generation(
      1,
      OLD,
      { index: 21, term: 2, timeMs: AHEAD_MS + 2000 },
      { first: 22, index: 22, term: 2, timeMs: AHEAD_MS + 3000 },
      { index: 25, term: 2, timeMs: AHEAD_MS + 4000 },
    );
    const catalog = (timeMs: number): Generation[] => {
      const start = { index: 32, term: 4, revision: 32, timeMs };
      return readCatalog([
        ...earlier,
        record(2, NEW, { ...start, kind: 'start', previousMs: AHEAD_MS + 4000, sequence: 0 }),
        ...generation(2, NEW, start),
      ]);
    };

    test('is restored from that generation if the later clock never came near it', () => {
      expect(restoredIndex(catalog(5000), { timeMs: AHEAD_MS + 3000 })).toBe(22);
      expect(restoredIndex(catalog(5000), { timeMs: AHEAD_MS + 4000 })).toBe(25);
    });

    test('is refused if the later clock may have shown it too', () => {
      expect(() => restoredIndex(catalog(AHEAD_MS), { timeMs: AHEAD_MS + 3000 })).toThrow('is ambiguous');
    });
  });

  test.each([
    ['5 s', 5000],
    ['3 h', AHEAD_MS],
  ])('a time that the earlier generation showed before it went back by %s is refused', (_name, byMs) => {
    const previousMs = AHEAD_MS + 4000;
    const jump = { index: 23, term: 2, revision: 23, timeMs: previousMs - byMs };
    const generations = readCatalog([
      ...generation(
        1,
        OLD,
        { index: 21, term: 2, timeMs: AHEAD_MS + 2000 },
        { first: 22, index: 22, term: 2, timeMs: AHEAD_MS + 3000 },
        { first: 23, index: 24, term: 2, timeMs: jump.timeMs + 100 },
      ),
      record(1, OLD, { ...jump, kind: 'jump', previousMs, sinceMs: previousMs, sequence: 0 }),
      ...generation(2, NEW, { index: 32, term: 4, timeMs: AHEAD_MS + 1000 }),
    ]);
    expect(() => restoredIndex(generations, { timeMs: AHEAD_MS + 3000 })).toThrow('is ambiguous');
  });

  test.each([
    ['behind', -AHEAD_MS],
    ['ahead', AHEAD_MS],
  ])(
    "time during which a deposed leader and its successor both wrote counts once for retention, with the successor's clock %s",
    (_name, byMs) => {
      const [written] = readCatalog([
        ...generation(1, OLD, point(21, 2, AHEAD_MS), { first: 22, ...point(22, 2, AHEAD_MS + 1000) }),
        record(1, OLD, { ...point(22, 2, AHEAD_MS + 9000), kind: 'idle', sequence: 0 }),
        record(1, OLD, {
          ...point(23, 3, AHEAD_MS + byMs + 1000),
          kind: 'start',
          previousMs: AHEAD_MS + 1000,
          sequence: 0,
        }),
        ...generation(1, OLD, { first: 23, ...point(24, 3, AHEAD_MS + byMs + 9000) }),
      ]) as [Generation];
      expect(timelineOf(written).elapsedMs).toBe(9000);
    },
  );

  test("time during which two leaders both wrote counts once if only the deposed leader's clock jumps", () => {
    const jump = {
      ...point(22, 2, AHEAD_MS + 5000),
      kind: 'jump',
      previousMs: 5000,
      sinceMs: 1000,
      sequence: 0,
    } as const;
    const [written] = readCatalog([
      ...generation(1, OLD, point(21, 2, 0), { first: 22, ...point(22, 2, 1000) }),
      record(1, OLD, jump),
      record(1, OLD, { ...point(22, 2, AHEAD_MS + 9000), kind: 'idle', sequence: 1 }),
      ...generation(1, OLD, { first: 23, ...point(23, 3, 2000) }, { first: 24, ...point(24, 3, 9000) }),
    ]) as [Generation];
    expect(timelineOf(written).elapsedMs).toBe(9000);
  });
});
