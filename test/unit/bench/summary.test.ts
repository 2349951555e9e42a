import { expect, test } from 'vitest';
import { cost, inPhase } from '../../../bench/case.ts';
import { commandOf } from '../../../bench/options.ts';
import {
  factList,
  headlineChart,
  headlineRows,
  headlineTable,
  requireConfirmed,
} from '../../../bench/report/headlines.ts';
import { readPublished, withRun } from '../../../bench/report/published.ts';
import { type Results, type Row, rowsOf } from '../../../bench/report/results.ts';
import { HEADLINES, SUMMARY } from '../../../bench/report/selection.ts';
import { find, summaryTables, winnerOf } from '../../../bench/report/summary.ts';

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
    command: `bench ${commit}`,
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

test('a row refers to the command line of its run, and marks the better figure', () => {
  const text = summaryTables(RUNS, [PUT, { ...PUT, isTls: true }]);
  expect(text).toContain('| puts | **3,000/s** | 1,000/s | 3.0 | 1 |\n| puts | 100/s | **200/s** | 0.50 | 2 |');
  expect(text).toContain('1. `bench aaa`\n2. `bench bbb`');
  expect(text).toContain('quorate 0.2.0 and etcd 3.7.4');
});

test('each group has its own table, and figures have two significant digits', () => {
  const runs = [run('CPU A', 'aaa', false, [row('put', 50_713, 22_406), row('range', 2.18, 6.49)])];
  const [, first, second] = summaryTables(runs, [
    { ...PUT, group: 'Writes' },
    { ...RANGE, group: 'Reads' },
  ]).split('#### ');
  expect(first).toMatch(/^Writes\n/);
  expect(first).toContain('| puts | **51,000/s** | 22,000/s | 2.3 | 1 |');
  expect(second).toContain('| ranges | 2.2/s | **6.5/s** | 0.34 | 1 |');
});

test('the recorded command line has no local paths', () => {
  const args = '--only a,b --baseline ../old --publish --dir=/mnt/x --rounds 1 --out /tmp/y'.split(' ');
  expect(commandOf(args)).toBe('npm run bench -- --only a,b --rounds 1');
});

test('the summary has a table per machine', () => {
  const [, first, second] = summaryTables(RUNS, [PUT, RANGE]).split('### ');
  expect(first).toMatch(/^CPU A .*\| puts \| \*\*3,000\/s/s);
  expect(first).not.toContain('ranges');
  expect(second).toMatch(/^CPU B .*\| ranges \| \*\*500\/s/s);
});

test('a missing TLS result is an error, and is not replaced by the plaintext one', () => {
  expect(() => summaryTables(RUNS.slice(1), [{ ...PUT, isTls: true }])).toThrow('no TLS result "rate" for case put');
});

test('a single round is marked, and gives no ratio near 1', () => {
  const shown = (etcd: number) =>
    summaryTables([{ ...run('CPU A', 'a', false, [row('put', 100, etcd)]), rounds: 1 }], [PUT]);
  expect(shown(110)).toContain('| puts † | 100/s | 110/s | – |');
  expect(shown(200)).toContain('| puts † | 100/s | **200/s** | 0.50 |');
});

test('overlapping rounds are a tie, and failed requests replace the latency ratio of their phase only', () => {
  const round = (ms: number, failed = 0) => [
    cost('p99', ms, 'ms'),
    ...inPhase('overload', [cost('p99', ms, 'ms'), cost('failed writes', failed, 'requests')]),
  ];
  const rounds = { quorate: [round(100), round(110), round(200)], etcd: [round(190), round(300, 7), round(400)] };
  const rows = rowsOf({ name: 'put', title: '', rounds, failures: [] });
  const shown = (name: string) => summaryTables([run('CPU A', 'aaa', false, rows)], [{ ...PUT, name }]);
  expect(shown('p99')).toContain('| 110 ms (100–200) | 300 ms (190–400) | – | 1 |');
  expect(shown('overload: p99')).toContain('| – | etcd failed up to 7 of its writes | 1 |');
  const measured = find([run('CPU A', 'aaa', false, rows)], { ...PUT, name: 'overload: p99' });
  expect(headlineTable([measured])).toContain('| 110 ms | 300 ms; etcd failed up to 7 of its writes |');
});

test('a share of failed writes is given with its range, because the worst round may be the exception', () => {
  const round = (percent: number) => [cost('p99', 100, 'ms'), cost('share of failed writes', percent, '%')];
  const rounds = { quorate: [round(5), round(5.1)], etcd: [round(0), round(36)] };
  const rows = rowsOf({ name: 'put', title: '', rounds, failures: [] });
  expect(summaryTables([run('CPU A', 'aaa', false, rows)], [{ ...PUT, name: 'p99' }])).toContain(
    '| quorate failed 5% of its writes; etcd failed 0–36% of its writes |',
  );
});

test('the headlines end with a row in which etcd is ahead, and their chart has the same figures', () => {
  const loss = { ...PUT, label: 'puts <TLS>', isTls: true };
  const rows = headlineRows(RUNS, { rows: [PUT], etcdAhead: [RANGE, loss] });
  expect(headlineTable(rows)).toContain('| puts | **3,000/s** | 1,000/s |\n| puts <TLS> | 100/s | **200/s** |\n\n');
  expect(headlineChart(rows)).toMatch(
    />puts &lt;TLS> \(more is better\)<.*width="100".*#1f2328">quorate 100\/s<.*width="200".*"bold">etcd 200\/s</s,
  );
  expect(headlineRows(RUNS, { rows: [PUT, loss], etcdAhead: [loss] })).toEqual(rows);
  expect(() => headlineRows(RUNS, { rows: [PUT], etcdAhead: [RANGE] })).toThrow('a row in which etcd is ahead');
});

test('the headlines of a group share a row, and each has its own winner', () => {
  const runs = [run('CPU A', 'aaa', false, [row('put', 300, 100), row('range', 100, 200)])];
  const shown = [PUT, RANGE].map((selection) => find(runs, { ...selection, group: 'puts / ranges' }));
  expect(headlineTable(shown)).toContain('| puts / ranges | **300/s** / 100/s | 100/s / **200/s** |\n\n');
});

test('a fact must be a headline that quorate wins', () => {
  const runs = [run('CPU A', 'aaa', false, [row('put', 300, 100), row('range', 100, 105)])];
  const shown = [PUT, RANGE].map((selection) => find(runs, selection));
  const fact = (figure: typeof PUT) => [
    { figure, sentence: (ours: string, theirs: string) => `${ours}, not ${theirs}` },
  ];
  expect(factList(shown, fact(PUT))).toBe('- 300/s, not 100/s');
  expect(() => factList(shown, fact(RANGE))).toThrow('"ranges" is no headline that quorate wins');
  expect(() => factList(shown.slice(1), fact(PUT))).toThrow('"puts" is no headline');
});

test("the README's table has at most ten rows, and begins with a recommended disk across zones", () => {
  const rows = headlineRows(readPublished(), HEADLINES);
  expect(rows[0]?.row).toMatchObject({ case: 'zones-2ms', name: 'cloud: write p50' });
  expect(new Set(rows.map(({ selection }) => selection.group ?? selection.label)).size).toBeLessThanOrEqual(10);
});

test('all published figures are from one release', () => {
  expect(new Set(readPublished().map(({ versions }) => versions.quorate)).size).toBe(1);
});

const REDUCED = { ...row('put', 400, 200), conditions: '100 pods' };
const SMALLER: Results = {
  ...run('CPU A', 'ddd', false, [{ ...REDUCED, baseline: { median: 300, min: 300, max: 300, values: [300] } }]),
  versions: { quorate: '0.2.0', etcd: '3.7.4', baseline: 'old' },
};

test('a run is published without its baseline, and replaces only a run with the same conditions', () => {
  expect(withRun(withRun(RUNS, SMALLER), SMALLER)).toEqual([run('CPU A', 'ddd', false, [REDUCED]), ...RUNS]);
});

test('a smoke run is not published, and neither is a case with a failed round', () => {
  expect(() => withRun(RUNS, { ...SMALLER, size: 'smoke' })).toThrow('it has the smoke size');
  expect(withRun(RUNS, { ...SMALLER, failures: ['put, round 2, etcd: it ended'] })).toEqual(RUNS);
  const [first] = withRun(RUNS, { ...SMALLER, failures: ['put, round 2, baseline: it ended'] });
  expect(first?.rows).toEqual([REDUCED]);
});

test('the published summary has at most 40 rows', () => {
  expect(SUMMARY.length).toBeLessThanOrEqual(40);
});

function dated(day: number, quorate: readonly number[], cpuModel = 'CPU A', etcd = 100): Results {
  const rounds = {
    quorate: quorate.map((ms) => [cost('rate', ms, 'ms')]),
    etcd: quorate.map(() => [cost('rate', etcd, 'ms')]),
  };
  const rows = rowsOf({ name: 'put', title: '', rounds, failures: [] });
  return { ...run(cpuModel, 'aaa', false, rows), date: `2025-03-0${day}` };
}

const FIVE = [50, 51, 52, 53, 54];
const published = (...runs: Results[]) => find(runs.reduce(withRun, []), PUT);

test('a headline needs two runs of five rounds on one machine, with similar ratios', () => {
  const after = (first: Results) => () => requireConfirmed(published(first, dated(2, FIVE), dated(2, FIVE)));
  expect(after(dated(1, FIVE))).not.toThrow();
  for (const first of [dated(2, FIVE), dated(1, FIVE.slice(1)), dated(1, FIVE, 'CPU B')])
    expect(after(first)).toThrow('needs two runs of 5 rounds');
  expect(after(dated(1, [90, 90, 90, 90, 90]))).toThrow("disagree (0.90 and 0.52 times etcd's)");
});

test('a headline of 0 needs 0 in both runs, and similar figures from etcd', () => {
  const none = FIVE.map(() => 0);
  const after = (first: Results) => () => requireConfirmed(published(first, dated(2, none)));
  expect(after(dated(1, none))).not.toThrow();
  expect(after(dated(1, FIVE))).toThrow('disagree');
  expect(after(dated(1, none, 'CPU A', 0))).toThrow('disagree');
  expect(after(dated(1, none, 'CPU A', 80))).not.toThrow();
  expect(after(dated(1, none, 'CPU A', 1))).toThrow('disagree (1.0 and 100 for etcd)');
});

test('a row with two runs has a winner only if both have it', () => {
  expect(winnerOf(published(dated(1, FIVE), dated(2, FIVE)))).toBe('quorate');
  expect(winnerOf(published(dated(1, [...FIVE, 110]), dated(2, FIVE)))).toBeUndefined();
  expect(winnerOf(published(dated(1, [110, 120]), dated(2, FIVE)))).toBeUndefined();
});
