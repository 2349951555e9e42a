import { expect, test } from 'vitest';
import { objectionTo, searchCapacity } from '../../../bench/kubernetes/capacity-search.ts';
import { Tally } from '../../../bench/kubernetes/tally.ts';
import { WatchLag } from '../../../bench/kubernetes/watch-lag.ts';

const search = (capacity: number) => searchCapacity(1000, 4, async (rate) => (rate <= capacity ? rate : undefined));

test.for([
  [900, 1.04],
  [1100, 1.04],
  [1300, 1.08],
  [200, 2],
  [5000, 2],
] as const)('from a seed of 1000, the search brackets %i within a factor of %f', async ([capacity, factor]) => {
  const { rate, result, failedRate } = await search(capacity);
  expect(result).toBe(rate);
  expect(rate).toBeLessThanOrEqual(capacity);
  expect(failedRate).toBeGreaterThan(capacity);
  expect(failedRate / rate).toBeLessThanOrEqual(factor);
});

test('the capacity search throws if every rate passes or every rate fails', async () => {
  await expect(search(0)).rejects.toThrow('no rate from 1000');
  await expect(search(Infinity)).rejects.toThrow('every rate from 1000');
});

/** 5 s at 1,000 writes/s. */
function step(latencyMs: number, backlogAt: (ms: number) => number): Tally {
  const tally = new Tally(0, 5000);
  tally.scheduledWrites = 5000;
  tally.writes.recordMs(latencyMs);
  for (let ms = 0; ms <= 5000; ms += 10) tally.recordBacklog(backlogAt(ms), ms);
  return tally;
}

test('a load step passes despite a pause, but not with a growing backlog, a high p99 or a failure', () => {
  const paused = step(500, (ms) => Math.max(20, ms - 4500));
  expect(objectionTo(paused)).toBeUndefined();
  expect(objectionTo(step(250, (ms) => ms / 20))).toMatch(/backlog grew/);
  expect(objectionTo(step(1100, () => 20))).toMatch(/p99/);
  paused.fail('writes', 'too many requests');
  expect(objectionTo(paused)).toBe('1 writes failed');
});

test('a response after the end of a phase counts for its latency, but not for its rate', () => {
  const tally = new Tally(performance.now() - 2000, 1000);
  tally.acknowledge(tally.measuredFromMs);
  expect([tally.writes.count, tally.acknowledgedPerSecond]).toEqual([1, 0]);
});

test('watch lag counts from the acknowledgement until the event or the cancellation', () => {
  const lag = new WatchLag();
  expect(lag.onEvent(1, 5)).toBe(0);
  for (const revision of [1, 2, 3, 4, 5]) lag.onAcknowledged(revision, 10 * revision);
  expect(lag.onEvent(3, 100)).toBe(70);
  expect(lag.onCancelled(1000)).toBe(960);
  expect(lag.onCancelled(2000)).toBe(0);
});
