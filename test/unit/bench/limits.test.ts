import { expect, test } from 'vitest';
import { limitOf } from '../../../bench/report/limits.ts';

test("a goal relative to etcd is derived from etcd's median, and is absent without one", () => {
  expect(limitOf('kubernetes-5k', 'device write requests', 1500)).toBe(1800);
  expect(limitOf('kubernetes-5k', 'device write requests')).toBeUndefined();
  expect(limitOf('database-size', '2.2 kB: after churn', 80)).toBe(88);
});

test('the limit on failed writes is 0 in every phase, except with 100,000 nodes', () => {
  expect(limitOf('kubernetes-30k', 'failed writes')).toBe(0);
  expect(limitOf('kubernetes-5k-3-members', '3,000 IOPS: failed writes')).toBe(0);
  expect(limitOf('kubernetes-100k', 'failed writes')).toBeUndefined();
});
