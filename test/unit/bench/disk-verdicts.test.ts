import { expect, test } from 'vitest';
import { retainedShare, type Row, verdictsOf } from '../../../bench/disks/verdicts.ts';

const ORDINARY: Row = {
  server: 'quorate',
  profile: 'slow',
  job: 'ordinary',
  goal: 'reference',
  seconds: 10,
  writeMs: { p50: 10, p99: 50 },
  readMs: { p50: 1, p99: 5 },
  sent: 450,
  failedOrSlow: 0,
  requests: { reads: 0, readBytes: 0, writes: 0, writtenBytes: 0, flushes: 0 },
  errors: [],
  elections: 0,
};

/** The result of the row's last check. */
function resultOf(row: Partial<Row>, ...others: Partial<Row>[]): string | undefined {
  const all = others.map((other) => ({ ...ORDINARY, ...other }));
  return verdictsOf({ ...ORDINARY, ...row }, all).at(-1)?.result;
}

test('one election or one failed request fails a job', () => {
  expect(resultOf({})).toBe('ok');
  expect(resultOf({ elections: 1 })).toBe('FAILED');
  expect(resultOf({ errors: ['deadline exceeded'] })).toBe('FAILED');
});

test("a background job is judged by the same server's ordinary p99 on the same profile", () => {
  const scrub = (p99: number): Partial<Row> => ({ job: 'scrub', goal: 'latency', writeMs: { p50: 10, p99 } });
  expect(resultOf(scrub(150), {})).toBe('ok');
  expect(resultOf(scrub(151), {})).toBe('FAILED');
  expect(resultOf(scrub(50), { server: 'etcd' }, { profile: 'cloud' })).toBe('unknown');
});

test("an awaited job is judged by etcd's time for that job", () => {
  const join = { job: 'join', goal: 'duration' } as const;
  expect(resultOf({ ...join, seconds: 15 }, { ...join, server: 'etcd' })).toBe('ok');
  expect(resultOf({ ...join, seconds: 16 }, { ...join, server: 'etcd' })).toBe('FAILED');
  expect(resultOf(join, join, { server: 'etcd' })).toBe('unknown');
});

test('a database may vary in size, but must not keep growing', () => {
  const judge = (usedBytes: number[]): string | undefined =>
    resultOf({
      goal: 'size',
      growth: { writesPerSecond: 1, usedBytes, fileBytes: [], share: retainedShare(usedBytes, 10) },
    });
  expect(judge([500, 510, 505, 511, 504, 510])).toBe('ok');
  expect(judge([500, 502, 504, 506, 508, 510])).toBe('FAILED');
});
