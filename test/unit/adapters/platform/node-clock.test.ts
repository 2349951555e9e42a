import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { TIMER_MS_MAX } from '#core/ports/clock.ts';

const YEAR_MS = 365 * 24 * 3600_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test.each([TIMER_MS_MAX, TIMER_MS_MAX + 1, YEAR_MS])('a timer of %d ms fires once, when it is due', (delayMs) => {
  const run = vi.fn<() => void>();
  new NodeClock().after(delayMs, run);
  vi.advanceTimersByTime(delayMs - 1);
  expect(run).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(run).toHaveBeenCalledOnce();
  expect(vi.getTimerCount()).toBe(0);
});

test.each([0, YEAR_MS / 2])('a timer of a year can be cancelled after %d ms', (elapsedMs) => {
  const run = vi.fn<() => void>();
  const cancel = new NodeClock().after(YEAR_MS, run);
  vi.advanceTimersByTime(elapsedMs);
  cancel();
  vi.advanceTimersByTime(YEAR_MS);
  expect(run).not.toHaveBeenCalled();
});
