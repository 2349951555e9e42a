import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { etcdError } from '#core/base/etcd-error.ts';
import { LargeWrites } from '#server/api/large-writes.ts';
import { SELF } from '#server/callers/caller.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const REQUEST_DEADLINE_MS = 7000;

/** Runs a burst of one connection, whose queue takes `queuedMax` writes and refuses the rest. */
async function burst(writes: number, queuedMax: number, deadlineMs?: number, isCancelled = (_at: number) => false) {
  const pool = new MemoryPool(new ManualClock());
  const largeWrites = new LargeWrites(pool, () => REQUEST_DEADLINE_MS);
  pool.requests.tryAcquire(1e6, 'connection');
  let [queued, attempts] = [0, 0];
  const applied: number[] = [];
  const propose = async (at: number): Promise<void> => {
    attempts++;
    if (queued >= queuedMax) throw etcdError('TooManyRequests');
    queued++;
    await nextIteration();
    queued--;
    applied.push(at);
  };
  const results = await Promise.allSettled(
    Array.from({ length: writes }, (_, at) => {
      const caller = { ...SELF, connection: 'connection', heldBytes: 1e6, deadlineMs, cancelled: isCancelled(at) };
      return largeWrites.run(caller, () => propose(at));
    }),
  );
  const errors = results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error).message : []));
  return { applied, attempts, errors };
}

test("a burst beyond its connection's share waits, and each write is applied once", async () => {
  const { applied, attempts, errors } = await burst(30, 2, 60_000);
  expect(errors).toEqual([]);
  expect(applied.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 30 }, (_, at) => at));
  expect(attempts).toBeLessThanOrEqual(3 * 30);
});

test('a client with a short deadline gets the refusal at once', async () => {
  const { applied, attempts, errors } = await burst(30, 2, 5000);
  expect([applied.length, attempts, errors.length]).toEqual([2, 30, 28]);
});

test('a queue that takes nothing refuses the whole burst', async () => {
  const { errors } = await burst(30, 0);
  expect(errors).toEqual(Array.from({ length: 30 }, () => 'etcdserver: too many requests'));
});

test('a waiting write whose client has left is not proposed again', async () => {
  const { applied, errors } = await burst(30, 1, undefined, (at) => at > 0 && at < 29);
  expect([applied, new Set(errors)]).toEqual([[0, 29], new Set(['context canceled'])]);
});
