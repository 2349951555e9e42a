import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import type { Backlog } from '#server/raft/durable-log.ts';
import { BacklogHold } from '#server/state/backlog-hold.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function setUp(storageLimitBytes = Infinity) {
  const clock = new ManualClock();
  const state = { backlogBytes: 0, refreshes: 0, isLeader: true, calls: [] as string[], warnings: [] as string[] };
  const volumes = { backlogSpaceBytes: 5000 };
  let held: Backlog;
  new BacklogHold({
    clock,
    logger: { ...silentLogger, warn: (message) => void state.warnings.push(message) },
    quotaBytes: 1000,
    storageLimitBytes,
    fileBytes: () => 100,
    volumes,
    log: {
      holdBacklog: (backlog) => void state.calls.push(`hold ${(held = backlog).index}`),
      release: (index) => void state.calls.push(`release ${index}`),
      usage: () => ({
        deletedBytes: 0,
        writtenBytes: 0,
        trimmableBytes: 0,
        backlogBytes: state.backlogBytes,
        storedBytes: 200 + state.backlogBytes,
      }),
    },
    storedIndex: 70,
    backup: { neededIndex: 7, refresh: () => state.refreshes++ },
    isLeader: () => state.isLeader,
  }).start();
  const poll = (backlogBytes: number, spaceBytes: number): Backlog => {
    state.backlogBytes = backlogBytes;
    volumes.backlogSpaceBytes = spaceBytes;
    clock.advance(500);
    return held;
  };
  return { state, poll };
}

test('holds before it releases what the previous process left', () => {
  expect(setUp().state.calls).toEqual(['hold 7', 'release 70']);
});

test('bounds the backlog by the quota and by the free space', () => {
  const { poll } = setUp();
  const bounds = [poll(300, 5000), poll(300, 100), poll(300, -100), poll(300, -5000)];
  expect(bounds.map(({ bytesMax }) => bytesMax)).toEqual([1000, 400, 200, 0]);
});

test("asks for the backup's end only while it holds a segment", () => {
  const { state, poll } = setUp();
  poll(0, 5000);
  expect(state.refreshes).toBe(0);
  poll(1, 5000);
  expect(state.refreshes).toBe(1);
});

test('the leader warns once a minute of an overflow, and names the limit', () => {
  const { state, poll } = setUp();
  state.isLeader = false;
  poll(300, 5000).onOverflow(8);
  state.isLeader = true;
  for (const lastIndex of [9, 10]) poll(300, 0).onOverflow(lastIndex);
  expect(state.warnings).toEqual([expect.stringContaining("the volume's free space")]);
});

test("leaves 20% of a pod's storage limit free, and space for a copy of the database", () => {
  const { state, poll } = setUp(1000);
  expect([poll(0, 5000).bytesMax, poll(700, 5000).bytesMax, setUp(400).poll(0, 5000).bytesMax]).toEqual([400, 400, 0]);
  poll(700, 5000).onOverflow(9);
  expect(state.warnings).toEqual([expect.stringContaining('the ephemeral-storage limit')]);
});
