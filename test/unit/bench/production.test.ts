import { expect, test } from 'vitest';
import { clusterCases } from '../../../bench/cases/all.ts';
import { productionSettings } from '../../../bench/kubernetes/production.ts';
import { Recovery, type Sample } from '../../../bench/kubernetes/recovery.ts';
import { resourcesOf } from '../../../bench/kubernetes/resources.ts';
import { kubernetesSeries, Schedule, shareOf, SHARES } from '../../../bench/kubernetes/schedule.ts';
import { WatchLag } from '../../../bench/kubernetes/watch-lag.ts';
import { chooseCases, parseOptions } from '../../../bench/options.ts';
import { SIZES } from '../../../bench/sizes.ts';

/** One sample per second, for 10 s. */
function recoveryOf(at: (second: number) => Partial<Sample>): Recovery {
  const recovery = new Recovery();
  const normal = { writeDelayMs: 20, watchLagMs: 20, failedWrites: 3, cancelledWatchers: 1 };
  for (let second = 0; second <= 10; second++) recovery.add({ atMs: 1000 * second, ...normal, ...at(second) });
  return recovery;
}

test('a load is normal after its last slow write and its last lagging watcher, even if it looked normal before', () => {
  const recovery = recoveryOf((second) => ({
    writeDelayMs: second === 2 || second === 5 ? 600 : 20,
    watchLagMs: second < 8 ? 600 : 20,
  }));
  expect(recovery.since(2000)).toEqual({ latencyMs: 3000, watchLagMs: 5000 });
  expect(recovery.normalForMs(2000)).toBe(3000);
});

test('quick refusals and cancellations are not normal, but earlier ones do not count', () => {
  expect(recoveryOf(() => ({})).since(0)).toEqual({ latencyMs: 0, watchLagMs: 0 });
  const recovery = recoveryOf((second) => ({
    failedWrites: Math.min(second, 6),
    cancelledWatchers: second >= 4 ? 1 : 0,
  }));
  expect(recovery.since(0)).toEqual({ latencyMs: 6000, watchLagMs: 4000 });
});

test('a watcher that receives nothing falls further behind', () => {
  const lag = new WatchLag();
  lag.onAcknowledged(1, 100);
  lag.onAcknowledged(2, 200);
  expect(lag.currentMs(5000)).toBe(4900);
  lag.onEvent(2, 5000);
  expect(lag.currentMs(6000)).toBe(0);
});

test('the three shares add up to the writes of 100,000 nodes', () => {
  const { profile } = productionSettings(SIZES.medium, {}, 100_000);
  const resources = resourcesOf(profile, 100);
  const series = kubernetesSeries(profile, resources);
  const rates = SHARES.map((share) => Math.round(new Schedule(shareOf(series, resources, share)).perSecond));
  expect(rates).toEqual([10_000, 2000, 3333]);
});

test('the cases in the shape of production use mutual TLS, and name another object size', () => {
  const chosen = (objectBytes?: number) =>
    chooseCases(clusterCases(SIZES.medium, 3, { objectBytes }), ['production', 'disturbance', 'capacity']).map(
      ({ name, needsMutualTls }) => [name, needsMutualTls],
    );
  expect(chosen()).toEqual([
    ['production-3-members', true],
    ['disturbance-3-members', true],
    ['capacity-5k-3-members', false],
  ]);
  expect(chosen(40_000)[1]).toEqual(['disturbance-3-members-40000-b-objects', true]);
});

test('a capacity is given for all servers, or for each', () => {
  const capacity = (text: string) => parseOptions(['--capacity', text], [], []).kubernetes.capacity;
  expect(capacity('900')).toEqual({ quorate: 900, etcd: 900, baseline: 900 });
  expect(capacity('quorate=900,etcd=800')).toEqual({ quorate: 900, etcd: 800 });
});
