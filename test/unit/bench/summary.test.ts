import { expect, test } from 'vitest';
import { cost, inPhase } from '../../../bench/case.ts';
import { withRun } from '../../../bench/report/published.ts';
import { type Results, type Row, rowsOf } from '../../../bench/report/results.ts';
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

test('a headline row names its commit and rounds, and marks where etcd is ahead', () => {
  const text = headlineTable(RUNS, [PUT, { ...PUT, isTls: true }]);
  expect(text).toContain(
    '| puts | 3,000/s | 1,000/s | 3.00 | aaa | 3 |\n| puts | 100/s | 200/s | **0.50** | bbb | 3 |',
  );
  expect(text).toContain('Measured on CPU A (2 cores, 24 GB), with etcd 3.7.4.');
});

test('the summary has a table per machine', () => {
  const [, first, second] = summaryTables(RUNS, [PUT, RANGE]).split('### ');
  expect(first).toMatch(/^CPU A .*\| `put` \| puts \| 3,000\/s /s);
  expect(first).not.toContain('ranges');
  expect(second).toMatch(/^CPU B .*\| `range` \| ranges \| 500\/s /s);
});

test('a missing TLS result is an error, and is not replaced by the plaintext one', () => {
  expect(() => headlineTable(RUNS.slice(1), [{ ...PUT, isTls: true }])).toThrow('no TLS result "rate" for case put');
});

test('an optional row appears once it is published', () => {
  const optional = { case: 'new', name: 'rate', label: 'news', isOptional: true };
  expect(headlineTable(RUNS, [optional, PUT])).toBe(headlineTable(RUNS, [PUT]));
  const runs = withRun(RUNS, run('CPU A', 'ddd', false, [row('new', 400, 200)]));
  expect(headlineTable(runs, [optional, PUT])).toContain('| news | 400/s | 200/s | 2.00 | ddd | 3 |\n| puts |');
});

test('overlapping rounds are a tie, and failed requests replace the latency ratio of their phase only', () => {
  const round = (ms: number, failed = 0) => [
    cost('p99', ms, 'ms'),
    ...inPhase('overload', [cost('p99', ms, 'ms'), cost('failed writes', failed, 'requests')]),
  ];
  const rounds = { quorate: [round(100), round(110), round(200)], etcd: [round(190), round(300, 7), round(400)] };
  const rows = rowsOf({ name: 'put', title: '', rounds, failures: [] });
  const shown = (name: string) => headlineTable([run('CPU A', 'aaa', false, rows)], [{ ...PUT, name }]);
  expect(shown('p99')).toContain('| 110 ms (100–200) | 300 ms (190–400) | tie |');
  expect(shown('overload: p99')).toContain('| etcd failed up to 7 of its writes |');
});

const SMALLER: Results = {
  ...run('CPU A', 'ddd', false, [
    { ...row('put', 400, 200), conditions: '100 pods', baseline: { median: 300, min: 300, max: 300, values: [300] } },
  ]),
  versions: { quorate: '0.3.0', etcd: '3.7.4', baseline: 'old' },
};

test('a run with a reduced workload is shown with its conditions and baseline, and replaces only an equivalent run', () => {
  const runs = withRun(withRun(RUNS, SMALLER), SMALLER);
  expect(runs).toEqual([SMALLER, ...RUNS]);
  expect(summaryTables(runs, [PUT])).toContain('| rounds | quorate old |');
  expect(summaryTables(runs, [PUT])).toContain('| puts (100 pods) | 400/s | 200/s | 2.00 | ddd | 3 | 300/s |');
});

test('a smoke run is not published, and neither is a case or baseline with a failed round', () => {
  expect(() => withRun(RUNS, { ...SMALLER, size: 'smoke' })).toThrow('it has the smoke size');
  expect(withRun(RUNS, { ...SMALLER, failures: ['put, round 2, etcd: it ended'] })).toEqual(RUNS);
  const [first] = withRun(RUNS, { ...SMALLER, failures: ['put, round 2, baseline: it ended'] });
  expect(first?.rows).toEqual([{ ...row('put', 400, 200), conditions: '100 pods' }]);
});

test('the published summary has at most 40 rows', () => {
  expect(SUMMARY.length).toBeLessThanOrEqual(40);
});
