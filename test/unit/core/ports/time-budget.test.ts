import { expect, test } from 'vitest';
import { shortestSliceMs, TimeBudget } from '#core/ports/time-budget.ts';

test.each([
  [0, 6],
  [4, 24],
  [1000, 72],
])(
  'beside %d ms of requests, the slices of all tasks take %d ms, and do not lengthen each other',
  (requestsMs, sumMs) => {
    const budget = new TimeBudget();
    let nowMs = 0;
    const iterate = (): number => {
      const startMs = (nowMs += requestsMs);
      for (const task of ['apply', 'events', 'catchUp', 'commit', 'jobs', 'responses', 'printing'] as const)
        budget.spent(nowMs, (nowMs += budget.sliceMs(task, nowMs)));
      return nowMs - startMs;
    };
    iterate();
    expect(new Set(Array.from({ length: 20 }, iterate))).toEqual(new Set([sumMs]));
  },
);

test('a task that has not waited gets its shortest slice', () => {
  const budget = new TimeBudget();
  budget.sliceMs('jobs', 0);
  expect(budget.sliceMs('jobs', 1000, false)).toBe(shortestSliceMs('jobs'));
});

test('a slice within another counts once', () => {
  const budget = new TimeBudget();
  budget.sliceMs('apply', 0);
  budget.spent(0, 3);
  budget.spent(0, 5);
  expect(budget.sliceMs('apply', 9)).toBe(5);
});
