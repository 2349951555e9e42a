/** Renders selected results as Markdown, each with the command line that produced it. */
import type { ServerKind } from '../servers/server.ts';
import { figureCell, rounded, table, withConditions } from './markdown.ts';
import type { Results, Row } from './results.ts';
import type { Selection } from './selection.ts';
import { failuresOf, verdictOf } from './verdict.ts';

export const SERVERS: readonly ServerKind[] = ['quorate', 'etcd'];

export interface Measured {
  readonly selection: Selection;
  readonly run: Results;
  readonly row: Row;
}

/** One section per machine, because absolute figures from different machines are not comparable. */
export function summaryTables(runs: readonly Results[], selections: readonly Selection[]): string {
  const shown = selections.map((selection) => find(runs, selection));
  const byMachine = Map.groupBy(shown, ({ run }) => machinesOf([run]));
  return [...byMachine].flatMap(([machine, rows]) => [`### ${machine}`, ...summaryOf(rows)]).join('\n\n');
}

/** The environment, a table per group, and the list of runs that the tables' last column refers to. */
function summaryOf(shown: readonly Measured[]): string[] {
  const runs = [...new Set(shown.map(({ run }) => run))];
  const tables = [...Map.groupBy(shown, ({ selection }) => selection.group)].flatMap(([group, rows]) => [
    ...(group === undefined ? [] : [`#### ${group}`]),
    groupTable(rows, runs),
  ]);
  const hasOneVersion = distinct(runs, (run) => versionsOf([run])).length === 1;
  const fileSystem = runs[0]?.machine.fileSystem;
  const commands = runs.map((run, i) => {
    const command = run.command === undefined ? 'The command line was not recorded.' : `\`${run.command}\``;
    const notes = [
      ...(hasOneVersion ? [] : [versionsOf([run])]),
      ...(run.machine.fileSystem === fileSystem ? [] : [run.machine.fileSystem]),
    ];
    return `${i + 1}. ${command}${notes.length === 0 ? '' : ` (${notes.join('; ')})`}`;
  });
  return [environment(runs), ...tables, commands.join('\n')];
}

/** Has a column for failures only if a row has some. */
function groupTable(shown: readonly Measured[], runs: readonly Results[]): string {
  const failures = shown.map(({ run, row }) =>
    SERVERS.flatMap((server) => failuresOf(row, run.rows, server) ?? []).join('; '),
  );
  const hasFailures = failures.some((text) => text !== '');
  const body = shown.map((measured, i) => [
    ...cells(measured),
    ...(hasFailures ? [failures[i] ?? ''] : []),
    String(runs.indexOf(measured.run) + 1),
  ]);
  return table(['figure'], [...SERVERS, 'ratio', ...(hasFailures ? ['failures'] : []), 'run'], body).join('\n');
}

function environment(runs: readonly Results[]): string {
  const syncMicros = runs.map(({ machine }) => machine.fdatasyncMicros);
  return (
    `${versionsOf(runs)}; Node ${listOf(runs, (run) => run.machine.node)}; ` +
    `Linux ${listOf(runs, (run) => run.machine.kernel)}; ${runs[0]?.machine.fileSystem}. ` +
    `An fdatasync of 4 kB took ${distinct([Math.min(...syncMicros), Math.max(...syncMicros)], String).join(' to ')} µs.`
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

/** A server that failed requests does not win with the time of the others. If the row has two runs, it must win both. */
export function winnerOf({ run, row }: Measured): ServerKind | undefined {
  const verdict = verdictOf(row, [], 'etcd');
  if (verdict.kind !== 'ratio') return undefined;
  const previous = verdictOf({ ...row, ...row.previous }, [], 'etcd');
  if (previous.kind !== 'ratio' || previous.ratio > 1 !== verdict.ratio > 1) return undefined;
  const ahead = verdict.ratio > 1 ? 'quorate' : 'etcd';
  return failuresOf(row, run.rows, ahead) === undefined ? ahead : undefined;
}

/** On every page, bold marks the better figure. */
export function boldIfBetter(text: string, measured: Measured, server: ServerKind): string {
  return winnerOf(measured) === server ? `**${text}**` : text;
}

function cells(measured: Measured): string[] {
  const { selection, run, row } = measured;
  const verdict = verdictOf(row, run.rows, 'etcd');
  const hasRatio =
    winnerOf(measured) !== undefined && verdict.kind === 'ratio' && verdict.ratio > 0 && Number.isFinite(verdict.ratio);
  const label = run.command === undefined ? withConditions(selection.label, row) : selection.label;
  return [
    run.rounds === 1 ? `${label} †` : label,
    ...SERVERS.map((server) => boldIfBetter(figureCell(row[server], row, rounded), measured, server)),
    hasRatio ? rounded(verdict.ratio) : '–',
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
