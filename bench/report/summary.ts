/** Renders selected results as Markdown, each with the commit, the rounds and the options that produced it. */
import { figureCell, table, withConditions } from './markdown.ts';
import type { Results, Row } from './results.ts';
import type { Selection } from './selection.ts';
import { failuresOf, verdictOf, verdictText } from './verdict.ts';

interface Measured {
  readonly selection: Selection;
  readonly run: Results;
  readonly row: Row;
}

const RESULT_COLUMNS = ['quorate', 'etcd', 'ratio', 'commit', 'rounds'];

/** One table, followed by a paragraph that names its sources. */
export function headlineTable(runs: readonly Results[], selections: readonly Selection[]): string {
  const shown = selections.flatMap((selection) => find(runs, selection) ?? []);
  const sources = shown.map(({ run }) => run);
  return [
    ...table([''], RESULT_COLUMNS, shown.map(cells)),
    '',
    'Medians, with the range of the rounds. A ratio above 1 favours quorate; overlapping rounds are a tie.',
    `Measured on ${machinesOf(sources)}, with etcd ${listOf(sources, etcdVersion)}.`,
  ].join('\n');
}

/** One table per machine, because absolute figures from different machines are not comparable. */
export function summaryTables(runs: readonly Results[], selections: readonly Selection[]): string {
  const byMachine = new Map<string, Measured[]>();
  for (const measured of selections.flatMap((selection) => find(runs, selection) ?? [])) {
    const machine = machinesOf([measured.run]);
    byMachine.set(machine, [...(byMachine.get(machine) ?? []), measured]);
  }
  return [...byMachine]
    .flatMap(([machine, shown]) => [`### ${machine}`, environment(shown.map(({ run }) => run)), summaryTable(shown)])
    .join('\n\n');
}

/** Each baseline has a column. */
function summaryTable(shown: readonly Measured[]): string {
  const baselines = [...new Set(shown.flatMap(({ run }) => run.versions.baseline ?? []))];
  const body = shown.map((measured) => [
    `\`${measured.row.case}\``,
    ...cells(measured),
    ...baselines.map((version) => baselineCell(measured, version)),
  ]);
  const columns = [...RESULT_COLUMNS, ...baselines.map((version) => `quorate ${version}`)];
  return table(['case', 'figure'], columns, body).join('\n');
}

function environment(runs: readonly Results[]): string {
  const syncMicros = runs.map(({ machine }) => machine.fdatasyncMicros);
  return (
    `etcd ${listOf(runs, etcdVersion)}; Node ${listOf(runs, (run) => run.machine.node)}; ` +
    `Linux ${listOf(runs, (run) => run.machine.kernel)}; ${listOf(runs, (run) => run.machine.fileSystem)}, ` +
    `where an fdatasync of 4 kB took ${distinct([Math.min(...syncMicros), Math.max(...syncMicros)], String).join(' to ')} µs.`
  );
}

function find(runs: readonly Results[], selection: Selection): Measured | undefined {
  const { isTls = false } = selection;
  for (const run of runs) {
    if ((run.tls === true) !== isTls) continue;
    const row = run.rows.find((each) => each.case === selection.case && each.name === selection.name);
    if (row !== undefined) return { selection, run, row };
  }
  if (selection.isOptional === true) return undefined;
  throw new Error(
    `bench/published.json has no ${isTls ? 'TLS' : 'plaintext'} result "${selection.name}" for case ${selection.case}: ` +
      'publish a run of that case, or update bench/report/selection.ts',
  );
}

/** The ratio is bold where etcd is ahead. */
function cells({ selection, run, row }: Measured): string[] {
  const verdict = verdictOf(row, run.rows, 'etcd');
  const text = verdictText(verdict);
  return [
    withConditions(selection.label, row),
    figureCell(row.quorate, row),
    figureCell(row.etcd, row),
    verdict.kind === 'ratio' && verdict.ratio < 1 ? `**${text}**` : text,
    run.commit,
    String(run.rounds),
  ];
}

function baselineCell({ run, row }: Measured, version: string): string {
  if (run.versions.baseline !== version) return '–';
  const failures = failuresOf(row, run.rows, 'baseline');
  return figureCell(row.baseline, row) + (failures === undefined ? '' : `; ${failures}`);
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
