/** The README's figures: a few facts, a table of medians, and a chart of the same rows. */
import type { ServerKind } from '../servers/server.ts';
import { medianCell, rounded, table } from './markdown.ts';
import type { Results } from './results.ts';
import type { Fact, Headlines } from './selection.ts';
import { boldIfBetter, find, machinesOf, type Measured, SERVERS, versionsOf, winnerOf } from './summary.ts';
import { failuresOf } from './verdict.ts';

const ROUNDS_MIN = 5;
/** Two runs agree if their ratios of quorate's median to etcd's differ by at most this factor. */
const RATIO_DRIFT_MAX = 1.3;
const COLOUR = { quorate: '#2a9d8f', etcd: '#9aa5b1', text: '#1f2328', note: '#59636e' } as const;
/** In pixels. */
const LAYOUT = { margin: 16, columns: 2, columnWidth: 370, rowHeight: 66, barWidth: 200, barHeight: 16 } as const;

type RunFigures = Readonly<Record<'ratio' | 'etcd', number>>;

export function headlineRows(runs: readonly Results[], { rows, etcdAhead }: Headlines): Measured[] {
  const loss = etcdAhead.map((selection) => find(runs, selection)).find((one) => winnerOf(one) === 'etcd');
  if (loss === undefined)
    throw new Error('the README needs a row in which etcd is ahead: update bench/report/selection.ts');
  const shown = rows.map((selection) => find(runs, selection));
  return shown.some(({ row }) => row === loss.row) ? shown : [...shown, loss];
}

/** A headline needs two runs that agree. One run can catch a server at a bad time, in all of its rounds. */
export function requireConfirmed({ selection, row }: Measured): void {
  const [last, previous] = [row, row.previous].map((run) => {
    const { quorate, etcd } = run ?? {};
    if (quorate === undefined || etcd === undefined || Math.min(quorate.values.length, etcd.values.length) < ROUNDS_MIN)
      throw new Error(`"${selection.label}" needs two runs of ${ROUNDS_MIN} rounds: give both to --publish-from`);
    return { ratio: quorate.median / etcd.median, etcd: etcd.median };
  }) as [RunFigures, RunFigures];
  // Two ratios of 0 are equal whatever etcd's figures are, so those must agree instead.
  const compared = last.ratio === 0 && previous.ratio === 0 ? 'etcd' : 'ratio';
  const [a, b] = [previous[compared], last[compared]];
  if (a <= b * RATIO_DRIFT_MAX && b <= a * RATIO_DRIFT_MAX) return;
  const figures = `${rounded(a)} and ${rounded(b)} ${compared === 'etcd' ? 'for etcd' : "times etcd's"}`;
  throw new Error(`the runs of "${selection.label}" disagree (${figures}): remove it from the README's selection`);
}

/** A list item for each fact. A fact must be a headline that quorate wins. */
export function factList(shown: readonly Measured[], facts: readonly Fact[]): string {
  const items = facts.map(({ figure, sentence }) => {
    const measured = shown.find(({ selection }) => selection.case === figure.case && selection.name === figure.name);
    if (measured === undefined || winnerOf(measured) !== 'quorate')
      throw new Error(`"${figure.label}" is no headline that quorate wins: remove it from the README's facts`);
    return `- ${sentenceOf(measured, sentence)}`;
  });
  return items.join('\n');
}

export function sentenceOf({ row }: Measured, sentence: Fact['sentence']): string {
  return sentence(medianCell(row.quorate, row, rounded), medianCell(row.etcd, row, rounded));
}

/** The figures of a group share a row. A paragraph that names the sources follows. */
export function headlineTable(shown: readonly Measured[]): string {
  const groups = Map.groupBy(shown, ({ selection }) => selection.group ?? selection.label);
  const body = [...groups].map(([label, all]) => [label, ...SERVERS.map((server) => cell(all, server))]);
  const runs = shown.map(({ run }) => run);
  return [
    ...table(['Median'], SERVERS, body),
    '',
    `Bold: the servers' ranges overlapped in neither of two runs. Measured with ${versionsOf(runs)} on ${machinesOf(runs)}, which all members share.`,
  ].join('\n');
}

/** An SVG document with a pair of bars per figure. Each pair has its own scale, which starts at 0. */
export function headlineChart(shown: readonly Measured[]): string {
  const { margin, columns, columnWidth, rowHeight } = LAYOUT;
  const top = margin + 26;
  const [width, height] = [margin + columns * columnWidth, top + Math.ceil(shown.length / columns) * rowHeight];
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="13">`,
    `<rect width="${width}" height="${height}" rx="6" fill="#ffffff"/>`,
    text(margin, margin, 'Shorter is better, unless a title says otherwise. Bold marks a clear winner.', COLOUR.note),
    ...shown.flatMap((measured, i) =>
      barPair(measured, margin + (i % columns) * columnWidth, top + Math.floor(i / columns) * rowHeight),
    ),
    '</svg>\n',
  ].join('\n');
}

function barPair(measured: Measured, x: number, top: number): string[] {
  const { barWidth, barHeight } = LAYOUT;
  const { row, selection } = measured;
  const largest = Math.max(...SERVERS.map((server) => row[server]?.median ?? 0));
  const bars = SERVERS.flatMap((server, n) => {
    const length = largest === 0 ? 0 : Math.round((barWidth * (row[server]?.median ?? 0)) / largest);
    const y = top + 20 + n * (barHeight + 2);
    const figure = `${server} ${medianCell(row[server], row, rounded)}`;
    return [
      `<rect x="${x}" y="${y}" width="${length}" height="${barHeight}" fill="${COLOUR[server]}"/>`,
      text(x + length + 6, y, figure, COLOUR.text, winnerOf(measured) === server),
    ];
  });
  return [text(x, top, selection.label + (row.better === 'more' ? ' (more is better)' : ''), COLOUR.text), ...bars];
}

function text(x: number, top: number, content: string, fill: string, isBold = false): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return `<text x="${x}" y="${top + 13}" fill="${fill}"${isBold ? ' font-weight="bold"' : ''}>${escaped}</text>`;
}

function cell(all: readonly Measured[], server: ServerKind): string {
  const medians = all.map((one) => boldIfBetter(medianCell(one.row[server], one.row, rounded), one, server));
  const failures = new Set(all.flatMap(({ run, row }) => failuresOf(row, run.rows, server) ?? []));
  return [medians.join(' / '), ...failures].join('; ');
}
