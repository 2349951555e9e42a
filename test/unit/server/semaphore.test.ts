import { expect, test } from 'vitest';
import { Semaphore } from '#server/semaphore.ts';

test('runs a limited number of tasks at a time, in order, and frees the slot of a failed task', async () => {
  const semaphore = new Semaphore(2);
  const begun: number[] = [];
  const ends: (() => void)[] = [];
  const all = [0, 1, 2, 3, 4].map((n) =>
    semaphore.run(async () => {
      begun.push(n);
      await new Promise<void>((resolve) => ends.push(resolve));
      if (n === 1) throw new Error('failed');
      return n;
    }),
  );
  const results = Promise.allSettled(all);
  const counts: number[] = [];
  for (let n = 0; n < 5; n++) {
    await new Promise((resolve) => setImmediate(resolve));
    counts.push(begun.length);
    ends[n]?.();
  }
  expect(counts).toEqual([2, 3, 4, 5, 5]);
  expect(begun).toEqual([0, 1, 2, 3, 4]);
  expect((await results).map(({ status }) => status === 'fulfilled')).toEqual([true, false, true, true, true]);
  expect(await semaphore.run(() => Promise.resolve('again'))).toBe('again');
});

test('a waiter that aborts gets no slot, and the next waiter does', async () => {
  const semaphore = new Semaphore(1);
  const leaving = new AbortController();
  expect([semaphore.tryAcquire(), semaphore.tryAcquire()]).toEqual([true, false]);
  const waiters = [semaphore.acquire(leaving.signal), semaphore.acquire()];
  leaving.abort();
  semaphore.release();
  expect([await Promise.all(waiters), semaphore.tryAcquire()]).toEqual([[false, true], false]);
});
