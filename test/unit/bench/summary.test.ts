import { expect, test } from 'vitest';
import type { Results, Row } from '../../../bench/report/results.ts';
import { SUMMARY } from '../../../bench/report/selection.ts';
import { headlineTable, summaryTables } from '../../../bench/report/summary.ts';

const PUT = { case: 'put', name: 'rate', label: 'puts' };
const RANGE = { case: 'range', name: 'rate', label: 'ranges' };

function row(caseName: string, quorate: number, etcd: number): Row {
  const [ours, theirs] = [quorate, etcd].map((median) => ({ median, min: median, max: median, values: [median] }));
  const common = { case: caseName, title: '', name: 'rate', unit: '/s', better: 'more', headline: false } as const;
  return { ...common, ...(ours && { quorate: ours }), ...(theirs && { etcd: theirs }), ratio: quorate / etcd };
}

function run(cpuModel: string, commit: string, tls: boolean, rows: readonly Row[]): Results {
  const system = { kernel: '6.1', fileSystem: 'ext4', fdatasyncMicros: 90, node: 'v24.0.0', loadAverageBefore: 0 };
  return {
    date: '2025-03-04T05:06:07.000Z',
    size: 'medium',
    rounds: 3,
    members: 1,
    ...(tls && { tls }),
    machine: { cpuModel, cores: 2, memoryGB: 24, ...system },
    standstillMs: { before: 1, after: 1 },
    versions: { quorate: '0.2.0', etcd: '3.7.4' },
    commit,
    fsync: true,
    loadGenerator: 'h2load',
    rows,
    failures: [],
  };
}

const RUNS = [
  run('CPU A', 'bbb', true, [row('put', 100, 200)]),
  run('CPU A', 'aaa', false, [row('put', 3000, 1000)]),
  run('CPU B', 'ccc', true, [row('range', 400, 100)]),
  run('CPU B', 'ccc', false, [row('range', 500, 250)]),
];

test('the headline shows plaintext and TLS, marks where etcd is ahead, and names only its own sources', () => {
  const text = headlineTable(RUNS, [PUT]);
  expect(text).toContain('| puts | 3,000/s | 1,000/s | 3.00 | 100/s | 200/s | **0.50** |');
  expect(text).toContain('Measured on CPU A (2 cores, 24 GB), with etcd 3.7.4 and quorate at aaa and bbb.');
});

test('the summary has a table per machine and a commit per row', () => {
  const [, first, second] = summaryTables(RUNS, [PUT, RANGE]).split('### ');
  expect(first).toMatch(/^CPU A .*\| `put` \| puts \| aaa \/ bbb \| 3,000\/s /s);
  expect(first).not.toContain('ranges');
  expect(second).toMatch(/^CPU B .*\| `range` \| ranges \| ccc \| 500\/s /s);
});

test('a missing TLS result is an error, and is not replaced by the plaintext one', () => {
  expect(() => headlineTable(RUNS.slice(1), [PUT])).toThrow('no TLS result "rate" for case put');
});

test('an optional row appears once it is published, also without a TLS result', () => {
  const optional = { case: 'new', name: 'rate', label: 'news', isOptional: true };
  expect(headlineTable(RUNS, [optional, PUT])).toBe(headlineTable(RUNS, [PUT]));
  expect(summaryTables(RUNS, [optional, PUT])).toBe(summaryTables(RUNS, [PUT]));
  const runs = [run('CPU A', 'ddd', false, [row('new', 400, 200)]), ...RUNS];
  expect(headlineTable(runs, [optional, PUT])).toContain('| news | 400/s | 200/s | 2.00 | – | – | – |\n| puts |');
  expect(summaryTables(runs, [optional, PUT])).toContain('| `new` | news | ddd | 400/s |');
});

test('the published summary has at most 40 rows', () => {
  expect(SUMMARY.length).toBeLessThanOrEqual(40);
});
