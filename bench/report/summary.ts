/** Renders selected results as Markdown, each with the command line that produced it. */
import { figureCell, table, withConditions } from './markdown.ts';
import type { Results, Row } from './results.ts';
import type { Selection } from './selection.ts';
import { verdictOf, verdictText } from './verdict.ts';

export interface Measured {
  readonly selection: Selection;
  readonly run: Results;
  readonly row: Row;
}

/** One table per machine, because absolute figures from different machines are not comparable. */
export function summaryTables(runs: readonly Results[], selections: readonly Selection[]): string {
  const shown = selections.map((selection) => find(runs, selection));
  const byMachine = Map.groupBy(shown, ({ run }) => machinesOf([run]));
  return [...byMachine].flatMap(([machine, rows]) => [`### ${machine}`, ...summaryOf(rows)]).join('\n\n');
}

/** The environment, the table, and the list of runs that its last column refers to. */
function summaryOf(shown: readonly Measured[]): string[] {
  const runs = [...new Set(shown.map(({ run }) => run))];
  const body = shown.map((measured) => [...cells(measured), String(runs.indexOf(measured.run) + 1)]);
  const hasOneVersion = distinct(runs, (run) => versionsOf([run])).length === 1;
  const commands = runs.map((run, i) => {
    const command = run.command === undefined ? 'The command line was not recorded.' : `\`${run.command}\``;
    return `${i + 1}. ${command}${hasOneVersion ? '' : ` (${versionsOf([run])})`}`;
  });
  return [
    environment(runs),
    table(['figure'], ['quorate', 'etcd', 'ratio', 'run'], body).join('\n'),
    commands.join('\n'),
  ];
}

function environment(runs: readonly Results[]): string {
  const syncMicros = runs.map(({ machine }) => machine.fdatasyncMicros);
  return (
    `${versionsOf(runs)}; Node ${listOf(runs, (run) => run.machine.node)}; ` +
    `Linux ${listOf(runs, (run) => run.machine.kernel)}; ${listOf(runs, (run) => run.machine.fileSystem)}, ` +
    `where an fdatasync of 4 kB took ${distinct([Math.min(...syncMicros), Math.max(...syncMicros)], String).join(' to ')} µs.`
  );
}

/** The last published result. */
export function find(runs: readonly Results[], selection: Selection): Measured {
  const { isTls = false } = selection;
  for (const run of runs) {
    if ((run.tls === true) !== isTls) continue;
    const row = run.rows.find((each) => each.case === selection.case && each.name === selection.name);
    if (row !== undefined) return { selection, run, row };
  }
  throw new Error(
    `bench/published.json has no ${isTls ? 'TLS' : 'plaintext'} result "${selection.name}" for case ${selection.case}: ` +
      'publish a run of that case, or update bench/report/selection.ts',
  );
}

/** The ratio is bold where etcd is ahead. */
function cells({ selection, run, row }: Measured): string[] {
  const verdict = verdictOf(row, run.rows, 'etcd');
  const text = verdictText(verdict);
  const label = run.command === undefined ? withConditions(selection.label, row) : selection.label;
  return [
    run.rounds === 1 ? `${label} †` : label,
    figureCell(row.quorate, row),
    figureCell(row.etcd, row),
    verdict.kind === 'ratio' && verdict.ratio < 1 ? `**${text}**` : text,
  ];
}

export function machinesOf(runs: readonly Results[]): string {
  return listOf(runs, ({ machine }) => `${machine.cpuModel} (${machine.cores} cores, ${machine.memoryGB} GB)`);
}

export function versionsOf(runs: readonly Results[]): string {
  const of = (server: 'quorate' | 'etcd'): string => listOf(runs, ({ versions }) => versions[server] ?? '(not run)');
  return `quorate ${of('quorate')} and etcd ${of('etcd')}`;
}

function listOf(runs: readonly Results[], valueOf: (run: Results) => string | number): string {
  return new Intl.ListFormat('en-GB').format(distinct(runs, valueOf));
}

function distinct<T>(items: readonly T[], valueOf: (item: T) => string | number): string[] {
  return [...new Set(items.map((item) => String(valueOf(item))))];
}
