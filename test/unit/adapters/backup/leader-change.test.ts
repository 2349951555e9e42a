/** A leader change must neither look like a clock jump nor make the new leader's times ambiguous. */
import { expect, test } from 'vitest';
import { ClockRig, SECOND_MS } from './clock-rig.ts';

const recordKinds = (rig: ClockRig): string[] =>
  rig.generations.flatMap(({ clockRecords = [] }) => clockRecords.map(({ kind }) => kind));

test('a new leader that learns of the last commit only through its election reports no clock jump (seed 9320)', async () => {
  const rig = new ClockRig(SECOND_MS);
  const leader = rig.lead({ offsetMs: 0 });
  const follower = rig.start({ offsetMs: 0 });
  await rig.write(5 * SECOND_MS);
  const { index } = rig.history.commit();
  leader.apply();
  await rig.idle(SECOND_MS);
  await rig.stop(leader);
  await rig.idle(5 * SECOND_MS);
  const leaderlessMs = rig.nowMs - SECOND_MS;
  follower.lead();
  await rig.write(3 * SECOND_MS);
  expect(recordKinds(rig)).toEqual([]);
  expect(rig.lines).toEqual([]);
  expect(rig.restore({ timeMs: leaderlessMs }).index).toBe(index);
});

test("a deposed leader's timestamps do not hide the restore points of a successor whose clock is ahead", async () => {
  const rig = new ClockRig(SECOND_MS, { mergeMs: 10 * SECOND_MS });
  rig.lead({ offsetMs: 0 });
  const offsetMs = 5 * SECOND_MS;
  const successor = rig.start({ offsetMs });
  await rig.write(5 * SECOND_MS);
  successor.lead();
  await rig.idle(SECOND_MS);
  const elected = { index: rig.history.last, timeMs: rig.nowMs + offsetMs };
  await rig.idle(15 * SECOND_MS);
  expect(recordKinds(rig).slice(0, 2)).toEqual(['idle', 'start']);
  expect(rig.restore({ timeMs: elected.timeMs }).index).toBe(elected.index);
});
