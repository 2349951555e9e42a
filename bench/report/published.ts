/**
 * Publishes benchmark results. bench/published.json holds the latest result of every case, in plaintext and over TLS, grouped by
 * the run that measured it. The documents' figures are generated from that file, never copied by hand.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { diskTable } from './disk-table.ts';
import { factList, headlineChart, headlineRows, headlineTable, requireConfirmed, sentenceOf } from './headlines.ts';
import type { Results, Row } from './results.ts';
import { FACTS, HEADLINES, SUMMARY, TRADE_OFF } from './selection.ts';
import { find, machinesOf, summaryTables, versionsOf } from './summary.ts';

const ROOT = join(import.meta.dirname, '..', '..');
const FILE = join(ROOT, 'bench', 'published.json');
const CHART = 'docs/benchmarks.svg';

export function readPublished(): readonly Results[] {
  return JSON.parse(readFileSync(FILE, 'utf8')) as Results[];
}

/** Reads the JSON file that a run has written. */
export function readResults(path: string): Results {
  try {
    const run = JSON.parse(readFileSync(path, 'utf8')) as Results;
    if (!Array.isArray(run.rows) || !Array.isArray(run.failures)) throw new Error('it has no rows');
    return run;
  } catch (error) {
    throw new Error(`${path} is not the .json file of a benchmark run: ${String(error)}`, { cause: error });
  }
}

/** Stores the results and regenerates the pages. Changes nothing if a run cannot be published. */
export async function publish(added: readonly Results[]): Promise<void> {
  const runs = added.reduce(withRun, readPublished());
  const generated = await pages(runs);
  writeFileSync(FILE, formatPublished(runs));
  for (const { path, text } of generated) writeFileSync(path, text);
  for (const failure of added.flatMap(({ failures }) => failures)) console.error(`NOT PUBLISHED ${failure}`);
}

/** Puts `run` first, where the pages look first. It replaces results of the same cases under the same conditions. */
export function withRun(published: readonly Results[], run: Results): readonly Results[] {
  const objection = objectionTo(run);
  if (objection !== undefined) throw new Error(`the run of ${run.date} cannot be published: ${objection}`);
  const rows = completeRows(run).map((row) => withPrevious(row, run, published));
  const measured = new Set(rows.map((row) => keyOf(row, run)));
  const kept = published.map((old) => ({ ...old, rows: old.rows.filter((row) => !measured.has(keyOf(row, old))) }));
  // The rest of a failure's text can hold a server's log, with local paths.
  const failures = failuresWithoutBaseline(run).map((text) => text.slice(0, text.indexOf(':')));
  const { baseline: _, ...versions } = run.versions;
  return [{ ...run, versions, rows, failures }, ...kept].filter((each) => each.rows.length > 0);
}

function keyOf(row: Row, { tls }: Results): string {
  return JSON.stringify([row.case, row.conditions, tls]);
}

function withPrevious(row: Row, run: Results, published: readonly Results[]): Row {
  const setUpOf = (one: Results): string => `${versionsOf([one])} on ${machinesOf([one])}`;
  for (const old of published.filter((one) => setUpOf(one) === setUpOf(run))) {
    const same = old.rows.find((each) => each.name === row.name && keyOf(each, old) === keyOf(row, run));
    if (same?.quorate === undefined || same.etcd === undefined) continue;
    // A run that is published twice must not confirm itself.
    return old.date === run.date ? same : { ...row, previous: { quorate: same.quorate, etcd: same.etcd } };
  }
  return row;
}

function objectionTo({ size, busy, versions, commit }: Results): string | undefined {
  if (size === 'smoke') return 'it has the smoke size';
  if (busy !== undefined) return 'it ran beside busy processes';
  if (versions.quorate === undefined || versions.etcd === undefined) return 'it lacks quorate or etcd';
  return commit === '' ? 'its commit is unknown' : undefined;
}

/** The rounds that are left after a failed one would flatter the server, so they are omitted too. Baselines are not published. */
function completeRows(run: Results): Row[] {
  const failures = failuresWithoutBaseline(run);
  return run.rows.flatMap((measured) => {
    const { baseline: _, ...row } = measured;
    const hasFailed = failures.some((text) => text.startsWith(`${row.case}, round `));
    return hasFailed || (row.quorate ?? row.etcd) === undefined ? [] : row;
  });
}

function failuresWithoutBaseline({ failures }: Results): string[] {
  return failures.filter((text) => !/^[^:]*, baseline:/.test(text));
}

/** JSON with one measurement per line, so that a diff shows which figures have changed. */
export function formatPublished(runs: readonly Results[]): string {
  const formatRun = ({ rows, ...run }: Results): string =>
    `${JSON.stringify(run).slice(0, -1)},"rows":[\n${rows.map((row) => `  ${JSON.stringify(row)}`).join(',\n')}\n]}`;
  return `[\n${runs.map(formatRun).join(',\n')}\n]\n`;
}

/** The expected content of each page, and of the chart. */
export async function pages(
  runs: readonly Results[],
): Promise<readonly { readonly path: string; readonly text: string }[]> {
  const headlines = headlineRows(runs, HEADLINES);
  for (const headline of headlines) requireConfirmed(headline);
  const [readme, manual] = [join(ROOT, 'README.md'), join(ROOT, 'docs', 'benchmarks.md')];
  const checklist = join(ROOT, 'docs', 'production.md');
  const image = `![The table as bars](${CHART})`;
  const tradeOff = TRADE_OFF.map(({ figure, sentence }) => sentenceOf(find(runs, figure), sentence)).join(' ');
  const figures = `${image}\n\n${headlineTable(headlines)}\n\n${tradeOff}`;
  return [
    { path: readme, text: await withBlocks(readme, { facts: factList(headlines, FACTS), figures }) },
    { path: manual, text: await withBlocks(manual, { figures: summaryTables(runs, SUMMARY) }) },
    { path: checklist, text: await withBlocks(checklist, { disks: diskTable(runs) }) },
    { path: join(ROOT, CHART), text: headlineChart(headlines) },
  ];
}

/** Replaces the text between each name's comments. Prettier formats it, so that formatting the page changes nothing. */
async function withBlocks(path: string, blocks: Readonly<Record<string, string>>): Promise<string> {
  let text = readFileSync(path, 'utf8');
  for (const [name, content] of Object.entries(blocks)) {
    const [opening, closing] = [`<!-- ${name}:begin -->`, `<!-- ${name}:end -->`];
    const [begin, end] = [text.indexOf(opening), text.indexOf(closing)];
    if (begin < 0 || end < begin) throw new Error(`${path} lacks a generated block: add ${opening} and ${closing}`);
    const laidOut = await format(content, { ...(await resolveConfig(path)), parser: 'markdown' });
    text = `${text.slice(0, begin + opening.length)}\n\n${laidOut}\n${text.slice(end)}`;
  }
  return text;
}
