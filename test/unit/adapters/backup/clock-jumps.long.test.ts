/** A wall clock that jumps costs no history, and a restore to a time is right or refused. */
import { describe, expect, test } from 'vitest';
import { readCatalog } from '#adapters/backup/catalog.ts';
import { objectText, parseObjectName } from '#adapters/backup/names.ts';
import { supersede } from '#adapters/backup/lineage.ts';
import { clockWarnings, findTarget } from '#adapters/backup/target.ts';
import { ClockRig, DAY_MS, HOUR_MS, SECOND_MS, YEAR_MS, type Point } from './clock-rig.ts';
import { History } from './test-member.ts';

const JUMPS_MS = [5 * SECOND_MS, 3 * HOUR_MS, YEAR_MS].flatMap((byMs) => [byMs, -byMs]);
/** For tests that span days. */
const COARSE_MS = HOUR_MS;

describe.each(JUMPS_MS)(
  'a restore to a time is correct or refused if the clock is temporarily off by %i ms',
  (offsetMs) => {
    /** A jump by seconds also makes the seconds around it ambiguous. */
    function check(rig: ClockRig, [before, during, after]: readonly [Point[], Point[], Point[]]): void {
      expect(rig.outcomes(before.slice(0, -6))).toEqual(['right']);
      expect(rig.outcomes(after.slice(6))).toEqual(['right']);
      const around = rig.outcomes([...before, ...during, ...after]);
      expect(around.filter((outcome) => outcome !== 'refused')).toEqual(['right']);
      expect(rig.restore({}).index).toBe(rig.history.last);
      for (const { index } of during)
        expect(rig.restore({ revision: index + 1 }).entries).toContainEqual(rig.history.entries[index - 1]);
    }

    test('within one process', async () => {
      const [rig, machine] = [new ClockRig(SECOND_MS), { offsetMs: 0 }];
      const { writer } = rig.lead(machine);
      const before = await rig.write(20 * SECOND_MS);
      machine.offsetMs = offsetMs;
      const during = await rig.write(20 * SECOND_MS);
      machine.offsetMs = 0;
      check(rig, [before, during, await rig.write(20 * SECOND_MS)]);
      expect(writer.totals.clockJumps).toBe(2);
      expect(rig.lines.filter((line) => line.startsWith('the wall clock jumped'))).toHaveLength(2);
    });

    test('on another leader', async () => {
      const rig = new ClockRig(SECOND_MS);
      const [right, wrong] = [rig.lead({ offsetMs: 0 }), rig.start({ offsetMs })];
      const before = await rig.write(20 * SECOND_MS);
      wrong.lead();
      const during = await rig.write(20 * SECOND_MS);
      right.lead();
      check(rig, [before, during, await rig.write(20 * SECOND_MS)]);
      expect([wrong.writer.totals.clockJumps, right.writer.totals.clockJumps]).toEqual([1, 1]);
    });

    test('between two restarts', async () => {
      const rig = new ClockRig(SECOND_MS);
      const points: Point[][] = [];
      // Any longer, a small offset would look constant, because a restart hides the jump.
      for (const [offset, seconds] of [
        [0, 20],
        [offsetMs, 3],
        [0, 20],
      ] as const) {
        const member = rig.lead({ offsetMs: offset });
        points.push(await rig.write(seconds * SECOND_MS));
        await rig.stop(member);
        await rig.idle(SECOND_MS);
      }
      check(rig, points as [Point[], Point[], Point[]]);
    });
  },
);

test.each([
  ['just before', -30 * SECOND_MS, 10 * SECOND_MS],
  ['days before', -30 * DAY_MS, 10 * DAY_MS],
])('a time %s the oldest state is refused after the clock went back over it', async (_, offsetMs, earlierMs) => {
  const [rig, machine] = [new ClockRig(SECOND_MS), { offsetMs: 0 }];
  const timeMs = rig.nowMs - earlierMs;
  rig.lead(machine);
  await rig.write(5 * SECOND_MS);
  machine.offsetMs = offsetMs;
  await rig.write(5 * SECOND_MS);
  expect(() => rig.restore({ timeMs })).toThrow('is ambiguous');
});

describe('retention with clock jumps', () => {
  const oldestIndex = (rig: ClockRig): number | undefined => rig.generations[0]?.snapshots[0]?.end.index;

  /** The state of seven days ago is there, and that of nine days ago is not. */
  function expectOneWeek(rig: ClockRig, points: readonly Point[]): void {
    const indexAt = (agoMs: number): number => points.findLast(({ timeMs }) => timeMs <= rig.nowMs - agoMs)?.index ?? 0;
    expect(oldestIndex(rig)).toBeLessThanOrEqual(indexAt(7 * DAY_MS));
    expect(oldestIndex(rig)).toBeGreaterThan(indexAt(9 * DAY_MS));
  }

  test.each([
    [YEAR_MS, false],
    [YEAR_MS, true],
    [-YEAR_MS, false],
    [-YEAR_MS, true],
  ])('follows the real time after a lasting jump by %i ms (with a restart: %s)', async (offsetMs, restarts) => {
    const [rig, machine] = [new ClockRig(COARSE_MS), { offsetMs: 0 }];
    const member = rig.lead(machine);
    const points = await rig.write(3 * DAY_MS);
    const first = oldestIndex(rig);
    if (restarts) await rig.stop(member);
    machine.offsetMs = offsetMs;
    if (restarts) rig.lead(machine);
    points.push(...(await rig.write(3 * DAY_MS)));
    expect(oldestIndex(rig)).toBe(first);
    points.push(...(await rig.write(6 * DAY_MS)));
    expectOneWeek(rig, points);
  });

  test('retention and the snapshot interval add up the running time of short-lived processes', async () => {
    const rig = new ClockRig(COARSE_MS);
    const points: Point[] = [];
    for (let run = 0; run < 44; run++) {
      // Each start finds the clock at the same time, as on a machine without a battery.
      const member = rig.lead({ offsetMs: -run * 6 * HOUR_MS });
      points.push(...(await rig.write(6 * HOUR_MS)));
      await rig.stop(member);
    }
    expectOneWeek(rig, points);
    expect(rig.generations[0]?.snapshots.length).toBeGreaterThanOrEqual(7);
  });

  test('counts the time that an idle cluster ran before a restart', async () => {
    const rig = new ClockRig(COARSE_MS);
    const member = rig.lead({ offsetMs: 0 });
    await rig.write(1.5 * DAY_MS);
    await rig.idle(6 * DAY_MS);
    await rig.stop(member);
    expect(rig.generations[0]?.clockRecords?.length).toBeLessThanOrEqual(3);
    const first = oldestIndex(rig) as number;
    rig.lead({ offsetMs: 0 });
    await rig.idle(DAY_MS);
    expect(oldestIndex(rig)).toBeGreaterThan(first);
  });

  test.each([YEAR_MS, -YEAR_MS])(
    'keeps an earlier generation for a week if the next is off by %i ms',
    async (offsetMs) => {
      const rig = new ClockRig(COARSE_MS);
      const member = rig.lead({ offsetMs: 0 });
      await rig.write(DAY_MS);
      await rig.stop(member);
      rig.history = new History('b');
      rig.lead({ offsetMs }, { superseded: supersede(rig.generations) });
      await rig.write(6.5 * DAY_MS);
      expect(rig.generations).toHaveLength(2);
      expect(findTarget(rig.generations, {}).generation.name.number).toBe(2);
      await rig.write(DAY_MS);
      expect(rig.generations.map(({ name }) => name.number)).toEqual([2]);
    },
  );
});

test('snapshots and merges go on after the clock was a year ahead', async () => {
  const [rig, machine] = [new ClockRig(HOUR_MS / 10), { offsetMs: 0 }];
  const { writer } = rig.lead(machine);
  await rig.write(HOUR_MS);
  machine.offsetMs = YEAR_MS;
  await rig.write(HOUR_MS);
  expect(writer.totals.snapshots).toBe(2);
  machine.offsetMs = 0;
  const after = await rig.write(25 * HOUR_MS);
  expect(writer.totals.snapshots).toBe(3);
  expect(rig.generations[0]?.logs.length).toBeLessThan(60);
  expect(rig.outcomes(after.slice(1))).toEqual(['right']);
});

test('no timestamp after a clock jump is stored before the record of that jump', async () => {
  const [rig, machine] = [new ClockRig(SECOND_MS), { offsetMs: 0 }];
  rig.lead(machine);
  const before = await rig.write(3 * SECOND_MS);
  rig.store.refused = '/clock-';
  machine.offsetMs = YEAR_MS;
  await rig.write(3 * SECOND_MS);
  expect(rig.restore({}).index).toBe(before.at(-1)?.index);
  rig.store.refused = undefined;
  await rig.write(15 * SECOND_MS);
  expect(rig.restore({}).index).toBe(rig.history.last);
});

test('a restore warns about a lasting forward clock jump, and refuses a time that the clock jumped over', async () => {
  const [rig, machine] = [new ClockRig(SECOND_MS), { offsetMs: 0 }];
  rig.lead(machine);
  await rig.write(5 * SECOND_MS);
  const warningsAt = (timeMs: number): string[] => clockWarnings(findTarget(rig.generations, { timeMs }));
  expect(warningsAt(rig.nowMs)).toEqual([]);
  machine.offsetMs = HOUR_MS;
  await rig.write(5 * SECOND_MS);
  expect(warningsAt(rig.nowMs + HOUR_MS)).toEqual([
    "the writer's clock jumped from 2027-01-15T08:00:06.000Z to 2027-01-15T09:00:06.000Z at revision 9: the times on one side of that revision are wrong",
  ]);
  expect(() => rig.restore({ timeMs: rig.nowMs })).toThrow(
    /jumped over that time\. .*--at-revision; the clock showed \S+ to \S+ for revisions 4 to 9, then \S+ to \S+ for revisions 9 to 13$/,
  );
});

test('a generation with timestamps in the future does not hide the next generation or its restore points', async () => {
  const rig = new ClockRig(SECOND_MS);
  for (const offsetMs of [0, YEAR_MS]) {
    const member = rig.lead({ offsetMs });
    await rig.write(5 * SECOND_MS);
    await rig.stop(member);
  }
  rig.history = new History('b');
  rig.lead({ offsetMs: 0 }, { superseded: supersede(rig.generations) });
  expect(rig.outcomes(await rig.write(5 * SECOND_MS))).toEqual(['right']);
  for (const target of [{}, { timeMs: rig.nowMs + 10 * SECOND_MS }]) {
    expect(findTarget(rig.generations, target).generation.name.number).toBe(2);
  }
});

test('a restore does not take a test restore that idled for longer than the original cluster wrote', async () => {
  const rig = new ClockRig(COARSE_MS);
  const [original, history] = [rig.lead({ offsetMs: 0 }), rig.history];
  await rig.write(HOUR_MS);
  rig.history = new History('b');
  rig.lead({ offsetMs: 0 });
  await rig.idle(HOUR_MS);
  rig.history = history;
  await rig.write(HOUR_MS);
  await rig.stop(original);
  await rig.idle(5 * HOUR_MS);
  expect(() => findTarget(rig.generations, {})).toThrow('2 histories with data');
});

test('a leader that stops after a leadership transfer backs up the rest of its own term, and nothing of the next', async () => {
  const rig = new ClockRig(SECOND_MS);
  const member = rig.lead({ offsetMs: 0 });
  await rig.write(2 * SECOND_MS);
  const { index, term } = rig.history.commit();
  rig.history.elect();
  rig.history.commit();
  member.apply();
  await rig.stop(member);
  expect(findTarget(rig.generations, {}).end).toMatchObject({ index, term });
});

describe('a backup of an earlier release, whose timestamps stuck after the clock was a year ahead', () => {
  /** That release repeated its highest time, and wrote no clock records. */
  async function legacyBackup(): Promise<{ rig: ClockRig; before: Point[]; after: Point[] }> {
    const [rig, machine] = [new ClockRig(COARSE_MS), { offsetMs: 0 }];
    const member = rig.lead(machine);
    const before = await rig.write(2 * DAY_MS);
    const futureMs = rig.nowMs + YEAR_MS;
    const after = await rig.write(5 * HOUR_MS);
    await rig.stop(member);
    const { objects } = rig.store;
    for (const [name, content] of Array.from(objects)) {
      const parsed = parseObjectName(name);
      if (parsed !== undefined && parsed.end.index < (after[0] as Point).index) continue;
      objects.delete(name);
      if (parsed === undefined) continue;
      if (parsed.kind === 'log') Buffer.from(content.buffer, content.byteOffset).writeBigUInt64BE(BigInt(futureMs));
      objects.set(objectText({ ...parsed, end: { ...parsed.end, timeMs: futureMs } }), content);
    }
    return { rig, before, after };
  }

  test('restores its newest state and the times before the jump, and refuses the times after it', async () => {
    const { rig, before, after } = await legacyBackup();
    expect(rig.restore({}).index).toBe(rig.history.last);
    expect([rig.outcomes(before), rig.outcomes(after)]).toEqual([['right'], ['refused']]);
  });

  test('is continued with the correct time, and eventually expires', async () => {
    const { rig, before, after } = await legacyBackup();
    rig.lead({ offsetMs: 0 });
    const continued = await rig.write(2 * DAY_MS);
    const outcomes = [before, after.slice(0, -1), continued].map((points) => rig.outcomes(points));
    expect(outcomes).toEqual([['right'], ['refused'], ['right']]);
    await rig.write(7 * DAY_MS);
    expect(rig.generations[0]?.snapshots[0]?.end.index).toBeGreaterThan(after.at(-1)?.index ?? Infinity);
  });
});

test('the object name pattern of earlier releases skips only the clock record and the history record, and still finds the newest state', async () => {
  const [rig, machine] = [new ClockRig(SECOND_MS), { offsetMs: 0 }];
  rig.lead(machine);
  await rig.write(2 * SECOND_MS);
  machine.offsetMs = -HOUR_MS;
  await rig.write(2 * SECOND_MS);
  const known = /\/(snapshot|log)-((?:\d{16}-){1,2})(\d+)-(\d+)-(\d+)-(?:none|(\d+)\.([0-9a-f]{16}))$/;
  const objects = [...rig.store.objects.keys()].filter((name) => known.test(name)).map((name) => ({ name, bytes: 1 }));
  expect(rig.store.size - objects.length).toBe(2);
  expect(findTarget(readCatalog(objects), {}).end.index).toBe(rig.history.last);
});
