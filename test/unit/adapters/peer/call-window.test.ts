import { setImmediate as settle } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { CallWindow, WINDOW_MAX } from '#adapters/peer/call-window.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function burst(count: number) {
  const clock = new ManualClock();
  const window = new CallWindow(clock);
  const running: (() => void)[] = [];
  const call = () => new Promise<void>((resolve) => running.push(resolve));
  const results = Promise.allSettled(Array.from({ length: count }, () => window.run(call, 7000)));
  return { clock, window, running, results };
}

test('the number of concurrent peer calls starts at 8 and grows over time while calls wait, up to its limit', async () => {
  const { clock, running } = burst(2000);
  await settle();
  expect(running).toHaveLength(8);
  clock.advance(10);
  await settle();
  expect(running).toHaveLength(16);
  clock.advance(1000);
  await settle();
  expect(running).toHaveLength(WINDOW_MAX);
  expect(clock.hasTimers).toBe(false);
});

test('the number of concurrent peer calls grows by only one if the timer fires late', async () => {
  const { clock, running } = burst(100);
  clock.nowMs += 50;
  clock.advance(0);
  await settle();
  expect(running).toHaveLength(9);
});

test('a call that has waited too long is rejected and never sent', async () => {
  const { clock, window, running, results } = burst(WINDOW_MAX + 5);
  clock.advance(1000);
  await settle();
  clock.advance(7000);
  for (const end of running) end();
  expect((await results).filter(({ status }) => status === 'rejected')).toHaveLength(5);
  expect(running).toHaveLength(WINDOW_MAX);
  expect(window.isIdle).toBe(true);
});

test('no timer is left once all queued peer calls have finished', async () => {
  const { clock, running, results } = burst(9);
  await settle();
  for (const end of running.splice(0)) end();
  await settle();
  for (const end of running.splice(0)) end();
  await results;
  expect(clock.hasTimers).toBe(false);
});
