import { expect, test } from 'vitest';
import { kubernetesCase } from '../../../bench/cases/kubernetes.ts';
import { NAMESPACES, namespacedKeys, resourcesOf } from '../../../bench/kubernetes/resources.ts';
import { kubernetesSeries, Schedule, type Write } from '../../../bench/kubernetes/schedule.ts';
import { type Profile, PROFILES } from '../../../bench/kubernetes/settings.ts';
import { chooseCases } from '../../../bench/options.ts';
import { SIZES } from '../../../bench/sizes.ts';

function scheduled(profile: Profile, stopsMs: readonly number[]) {
  const resources = resourcesOf(profile, 5000);
  const schedule = new Schedule(kubernetesSeries(profile, resources));
  const writes: (Write & { dueMs: number })[] = [];
  for (const untilMs of stopsMs) schedule.advance(untilMs, (write, dueMs) => writes.push({ ...write, dueMs }));
  return { resources, writes };
}

test.for([
  [0, 1517],
  [1, 5100],
  [2, 15_333],
] as const)('profile %i writes %i objects per second', ([index, perSecond]) => {
  const { writes } = scheduled({ ...PROFILES[index]!, pods: 100 }, [5000]);
  expect(Math.abs(writes.filter(({ dueMs }) => dueMs >= 2000).length / 3 - perSecond)).toBeLessThan(1);
});

const SMALL: Profile = { nodes: 20, pods: 50, podsReplacedPerSecond: 10 };

test('writes are scheduled in time order, however the schedule is advanced', () => {
  const times = (stopsMs: readonly number[]): number[] => scheduled(SMALL, stopsMs).writes.map(({ dueMs }) => dueMs);
  const atOnce = times([9000]);
  expect(atOnce).toEqual(atOnce.toSorted((a, b) => a - b));
  expect(new Set(atOnce).size).toBe(atOnce.length);
  expect(times([1, 1, 777, 4000, 9000])).toEqual(atOnce);
});

test('a pod is created, updated four times and deleted once, and has four events', () => {
  const { resources, writes } = scheduled(SMALL, [30_000]);
  const life = (pod: number): string =>
    writes
      .filter(({ resource, object }) => resource === resources.pods && object === pod)
      .map(({ isDelete }) => (isDelete ? 'd' : 'p'))
      .join('');
  for (let pod = 0; pod < 200; pod++) expect(life(pod)).toBe(pod < SMALL.pods ? 'd' : 'pppppd');
  const events = writes.filter(({ resource }) => resource === resources.events).map(({ object }) => object);
  expect(events.toSorted((a, b) => a - b).slice(0, 800)).toEqual([...Array(800).keys()]);
});

test('a node renews its lease every 10 s', () => {
  const { resources, writes } = scheduled(SMALL, [30_000]);
  const renewals = writes.filter(({ resource, object }) => resource === resources.leases && object === 7);
  expect(renewals.map(({ dueMs }) => dueMs)).toEqual([3500, 13_500, 23_500]);
});

test('keys are distinct, spread over all namespaces, and not in numeric order', () => {
  const space = namespacedKeys('pods');
  const keys = Array.from({ length: 50_000 }, (_, i) => Buffer.from(space.key(i)).toString());
  expect(new Set(keys).size).toBe(keys.length);
  expect(new Set(keys.map((key) => key.split('/')[3])).size).toBe(NAMESPACES);
  expect(keys.filter((key, i) => key > (keys[i - 1] ?? '')).length / keys.length).toBeCloseTo(0.5, 1);
});

test("a case's name includes the options that change the workload, and --only kubernetes selects it", () => {
  const cases = [
    kubernetesCase(SIZES.medium, 1, { durationSeconds: 5 }),
    kubernetesCase(SIZES.medium, 3, { nodes: 30_000 }),
    kubernetesCase(SIZES.medium, 1, { ballastGB: 19, memoryGB: 2 }),
  ];
  expect(chooseCases(cases, ['kubernetes']).map(({ name }) => name)).toEqual([
    'kubernetes-5k',
    'kubernetes-30k-3-members',
    'kubernetes-5k-19-gb-ballast-2-gb-memory',
  ]);
});
