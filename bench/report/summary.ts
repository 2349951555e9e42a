/** Renders selected results as Markdown: plaintext and TLS side by side, with the machine and commit that produced them. */
import { amount } from './markdown.ts';
import type { Figure, Results, Row } from './results.ts';
import type { Selection } from './selection.ts';

interface Measured {
  readonly run: Results;
  readonly row: Row;
}

interface Comparison {
  readonly selection: Selection;
  readonly results: readonly [plaintext: Measured, tls: Measured | undefined];
}

const RESULT_COLUMNS = ['quorate', 'etcd', 'ratio', 'quorate, TLS', 'etcd, TLS', 'ratio, TLS'];

/** One table, followed by a paragraph that names its sources. */
export function headlineTable(runs: readonly Results[], selections: readonly Selection[]): string {
  const comparisons = selections.flatMap((selection) => compare(runs, selection) ?? []);
  const rows = comparisons.map((each) => [each.selection.label, ...resultCells(each)]);
  const sources = runsOf(comparisons);
  return [
    table([''], rows),
    `Medians of ${listOf(sources, (run) => run.rounds)} rounds of \`npm run bench\`, in plaintext and over TLS. ` +
      'A ratio above 1 favours quorate; bold marks where etcd is ahead.\n' +
      `Measured on ${machinesOf(sources)}, with etcd ${listOf(sources, etcdVersion)} ` +
      `and quorate at ${listOf(sources, (run) => run.commit)}.`,
  ].join('\n\n');
}

/** One table per machine, because absolute figures from different machines are not comparable. */
export function summaryTables(runs: readonly Results[], selections: readonly Selection[]): string {
  const byMachine = new Map<string, Comparison[]>();
  for (const selection of selections) {
    const comparison = compare(runs, selection);
    if (comparison === undefined) continue;
    const machine = machinesOf(runsOf([comparison]));
    byMachine.set(machine, [...(byMachine.get(machine) ?? []), comparison]);
  }
  return [...byMachine]
    .flatMap(([machine, comparisons]) => [
      `### ${machine}`,
      environment(runsOf(comparisons)),
      table(['case', 'figure', 'commit'], comparisons.map(summaryRow)),
    ])
    .join('\n\n');
}

function summaryRow(comparison: Comparison): string[] {
  const { selection } = comparison;
  const commits = distinct(runsOf([comparison]), (run) => run.commit).join(' / ');
  return [`\`${selection.case}\``, selection.label, commits, ...resultCells(comparison)];
}

function environment(runs: readonly Results[]): string {
  const syncMicros = runs.map(({ machine }) => machine.fdatasyncMicros);
  return (
    `etcd ${listOf(runs, etcdVersion)}; Node ${listOf(runs, (run) => run.machine.node)}; ` +
    `Linux ${listOf(runs, (run) => run.machine.kernel)}; ${listOf(runs, (run) => run.machine.fileSystem)}, ` +
    `where an fdatasync of 4 kB took ${distinct([Math.min(...syncMicros), Math.max(...syncMicros)], String).join(' to ')} µs. ` +
    `Medians of ${listOf(runs, (run) => run.rounds)} rounds.`
  );
}

function compare(runs: readonly Results[], selection: Selection): Comparison | undefined {
  const plaintext = find(runs, selection, false);
  return plaintext && { selection, results: [plaintext, find(runs, selection, true)] };
}

function find(runs: readonly Results[], selection: Selection, isTls: boolean): Measured | undefined {
  for (const run of runs) {
    if ((run.tls === true) !== isTls) continue;
    const row = run.rows.find((each) => each.case === selection.case && each.name === selection.name);
    if (row !== undefined) return { run, row };
  }
  if (selection.isOptional === true) return undefined;
  throw new Error(
    `bench/published.json has no ${isTls ? 'TLS' : 'plaintext'} result "${selection.name}" for case ${selection.case}: ` +
      'publish a run of that case, or update bench/report/selection.ts',
  );
}

function resultCells({ results }: Comparison): string[] {
  return results.flatMap((result) => {
    if (result === undefined) return ['–', '–', '–'];
    const { row } = result;
    return [median(row.quorate, row), median(row.etcd, row), ratio(row)];
  });
}

function median(figure: Figure | undefined, { unit }: Row): string {
  if (figure === undefined) return '–';
  return unit === '/s' ? `${amount(figure.median)}/s` : `${amount(figure.median)} ${unit}`;
}

/** Bold where etcd is ahead. */
function ratio(row: Row): string {
  if (row.ratio === undefined) return '–';
  return row.ratio < 1 ? `**${row.ratio.toFixed(2)}**` : row.ratio.toFixed(2);
}

function table(textColumns: readonly string[], rows: readonly (readonly string[])[]): string {
  const alignments = [...textColumns.map(() => '---'), ...RESULT_COLUMNS.map(() => '---:')];
  return [[...textColumns, ...RESULT_COLUMNS], alignments, ...rows]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

function runsOf(comparisons: readonly Comparison[]): Results[] {
  return comparisons.flatMap(({ results }) => results.flatMap((result) => result?.run ?? []));
}

function machinesOf(runs: readonly Results[]): string {
  return listOf(runs, ({ machine }) => `${machine.cpuModel} (${machine.cores} cores, ${machine.memoryGB} GB)`);
}

function etcdVersion({ versions }: Results): string {
  return versions.etcd ?? '(not run)';
}

function listOf(runs: readonly Results[], valueOf: (run: Results) => string | number): string {
  return new Intl.ListFormat('en-GB').format(distinct(runs, valueOf));
}

function distinct<T>(items: readonly T[], valueOf: (item: T) => string | number): string[] {
  return [...new Set(items.map((item) => String(valueOf(item))))];
}
