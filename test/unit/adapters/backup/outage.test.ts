/** What a member knows of its backup's end, and how the writer catches up after an outage. */
import { expect, test, vi } from 'vitest';
import { WAYPOINT_BYTES } from '#adapters/backup/waypoints.ts';
import { ClockRig, SECOND_MS } from './clock-rig.ts';
import { History, type TestMember } from './test-member.ts';

const STEADY = { offsetMs: 0 };

async function refreshed(rig: ClockRig, { writer }: TestMember): Promise<number> {
  writer.progress.refresh();
  await rig.idle(SECOND_MS);
  return writer.progress.neededIndex;
}

test('the writer needs no listing, and keeps its knowledge when it is deposed during an outage', async () => {
  const rig = new ClockRig(SECOND_MS);
  const leader = rig.lead(STEADY);
  await rig.write(5 * SECOND_MS);
  const { last } = rig.history;
  const list = vi.spyOn(rig.store, 'list');
  expect([await refreshed(rig, leader), list.mock.calls.length]).toEqual([last, 0]);
  rig.store.isAway = true;
  rig.start(STEADY).lead();
  await rig.write(30 * SECOND_MS);
  expect([leader.writer.isWriting, await refreshed(rig, leader)]).toEqual([false, last]);
});

test('a follower needs the mark, which precedes the empty entry of an election', async () => {
  const rig = new ClockRig(SECOND_MS);
  const leader = rig.lead(STEADY);
  await rig.write(5 * SECOND_MS);
  const { last } = rig.history;
  const follower = rig.start(STEADY);
  leader.lead();
  await rig.idle(3 * SECOND_MS);
  expect(rig.restore({}).index).toBe(last + 1);
  expect([follower.writer.progress.neededIndex, await refreshed(rig, follower)]).toEqual([0, last]);
});

test("an unreachable destination, an empty one and another cluster's backup release nothing, and are listed rarely", async () => {
  const [rig, other] = [new ClockRig(SECOND_MS), new ClockRig(SECOND_MS)];
  other.history = new History('b');
  other.lead(STEADY);
  await other.write(5 * SECOND_MS);
  const follower = rig.start(STEADY);
  await rig.write(20 * SECOND_MS);
  const list = vi.spyOn(rig.store, 'list');
  const changes = [
    () => void (rig.store.isAway = true),
    () => rig.store.heal(),
    () => other.store.objects.forEach((object, name) => rig.store.objects.set(name, object)),
  ];
  for (const change of changes) {
    change();
    list.mockClear();
    for (let second = 0; second < 70; second++) expect(await refreshed(rig, follower)).toBe(0);
    expect(list.mock.calls.length).toBeOneOf([1, 2, 3, 4, 5, 6, 7, 8]);
  }
});

test.each(['unreachable', 'empty'])(
  'the backlog of an %s destination is uploaded in objects of bounded size, with their own times',
  async (outage) => {
    const rig = new ClockRig(SECOND_MS);
    const leader = rig.lead(STEADY);
    await rig.write(3 * SECOND_MS);
    const before = rig.generations[0]?.logs.length ?? 0;
    const stored = new Map(rig.store.objects);
    if (outage === 'empty') {
      rig.store.objects.clear();
      leader.writer.checkListingSoon();
      await rig.idle(3 * SECOND_MS);
      expect(leader.writer.isWriting).toBe(false);
    } else rig.store.isAway = true;
    const data = new Uint8Array(WAYPOINT_BYTES);
    const points = [];
    for (let round = 0; round < 3; round++) {
      // The log itself keeps the small entry.
      const large = vi.spyOn(leader.writer, 'applied').mockImplementationOnce((entry) => {
        large.mockRestore();
        leader.writer.applied({ ...entry, data });
      });
      await rig.write(2 * SECOND_MS);
      await rig.idle(20 * SECOND_MS);
      points.push({ index: rig.history.last, timeMs: rig.nowMs });
    }
    for (const [name, object] of stored) rig.store.objects.set(name, object);
    rig.store.heal();
    await rig.write(15 * SECOND_MS);
    const added = rig.generations[0]?.logs.slice(before) ?? [];
    for (const [round, { index, timeMs }] of points.entries()) {
      expect(added[round]?.end.index).toBeOneOf([index - 1, index]);
      expect(rig.restore({ timeMs }).index).toBe(added[round]?.end.index);
    }
    expect([rig.generations.length, rig.restore({}).index]).toEqual([1, rig.history.last]);
  },
);
