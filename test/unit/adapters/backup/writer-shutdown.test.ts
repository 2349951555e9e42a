/** What a shutdown writes to the backup, for members whose next start may have no disk. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { silentLogger, type Logger } from '#core/ports/logger.ts';
import { until } from '../../../support/until.ts';
import { MemoryStore } from './memory-store.ts';
import { History, restorableTo, TestMember } from './test-member.ts';

const HOUR_MS = 3600 * 1000;
/** Longer than a shutdown waits if it need not finish the backup. */
const OUTAGE_MS = 700;
const LOSS = 'the server stops before its backup is finished: without its disk, the rest is lost';

function recorder(): { errors: string[]; logger: Logger } {
  const errors: string[] = [];
  return { errors, logger: { ...silentLogger, error: (message) => void errors.push(message) } };
}

/** A leader with some entries. */
function startLeader(
  history: History,
  store: MemoryStore,
  finishMs: number,
  logger: Logger = silentLogger,
): TestMember {
  const settings = { finishMs, intervalMs: HOUR_MS, snapshotMs: HOUR_MS, keepMs: HOUR_MS };
  const member = new TestMember(history, store, { settings, logger });
  history.commit();
  member.lead();
  return member;
}

test('a shutdown writes the first snapshot of a new generation', async () => {
  const [store, history] = [MemoryStore.reliable(), new History('a')];
  await startLeader(history, store, 10_000).writer.stop();
  expect(await restorableTo(store)).toBe(history.last);
});

test('a shutdown waits for the snapshot in progress, and does not write it twice', async () => {
  const [store, history] = [MemoryStore.reliable(), new History('a')];
  const member = startLeader(history, store, 10_000);
  const opening = Promise.withResolvers<void>();
  const open = member.openSnapshot.bind(member);
  let opened = 0;
  member.openSnapshot = async () => {
    opened++;
    const snapshot = open();
    await opening.promise;
    return snapshot;
  };
  await until('a snapshot that has begun', () => Promise.resolve(opened === 1));
  for (let i = 0; i < 5; i++) history.commit();
  member.apply();
  const stopped = member.writer.stop();
  await sleep(OUTAGE_MS);
  expect(await restorableTo(store)).toBe(0);
  opening.resolve();
  await stopped;
  expect([opened, await restorableTo(store)]).toEqual([1, history.last]);
});

test.each([
  ['the first snapshot', true],
  ['the last entries', false],
])('a shutdown waits for an unreachable destination to return, and writes %s', async (_what, isNew) => {
  const [store, history, { errors, logger }] = [MemoryStore.reliable(), new History('a'), recorder()];
  store.isAway = isNew;
  const member = startLeader(history, store, 10_000, logger);
  if (!isNew) await until('a snapshot', () => Promise.resolve(member.writer.totals.snapshots === 1));
  store.isAway = true;
  history.commit();
  member.apply();
  const stopped = member.writer.stop();
  await sleep(OUTAGE_MS);
  store.isAway = false;
  await stopped;
  expect(await restorableTo(store)).toBe(history.last);
  expect(errors).not.toContain(LOSS);
});

test('a shutdown gives up on a destination that stays unreachable, and logs an error', async () => {
  const [store, history, { errors, logger }] = [MemoryStore.reliable(), new History('a'), recorder()];
  store.isAway = true;
  const member = startLeader(history, store, OUTAGE_MS, logger);
  const startMs = performance.now();
  await member.writer.stop();
  expect(performance.now() - startMs).toBeGreaterThan(OUTAGE_MS - 10);
  expect(errors.filter((line) => line === LOSS)).toHaveLength(1);
});

test('a shutdown does not wait for the destination on a member with a persistent disk, or on a follower', async () => {
  const [store, history, { errors, logger }] = [MemoryStore.reliable(), new History('a'), recorder()];
  store.isAway = true;
  const lasting = startLeader(history, store, 0, logger);
  const follower = new TestMember(history, store, { settings: { finishMs: 60_000 }, logger });
  follower.apply();
  await Promise.all([lasting.writer.stop(), follower.writer.stop()]);
  expect(errors).not.toContain(LOSS);
});
