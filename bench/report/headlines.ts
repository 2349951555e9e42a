/** The README's figures: a table of medians, and a chart of the same rows. */
import type { ServerKind } from '../servers/server.ts';
import { medianCell, rounded, table } from './markdown.ts';
import type { Results } from './results.ts';
import type { Headlines } from './selection.ts';
import { boldIfBetter, find, machinesOf, type Measured, SERVERS, versionsOf, winnerOf } from './summary.ts';
import { failuresOf } from './verdict.ts';

const ROUNDS_MIN = 5;
/** Two runs agree if their ratios of quorate's median to etcd's differ by at most this factor. */
const RATIO_DRIFT_MAX = 1.3;
const COLOUR = { quorate: '#2a9d8f', etcd: '#9aa5b1', text: '#1f2328', note: '#59636e' } as const;
/** In pixels. */
const LAYOUT = {
  width: 720,
  margin: 16,
  rowHeight: 70,
  labelHeight: 20,
  barsX: 240,
  barWidth: 270,
  barHeight: 16,
} as const;

export function headlineRows(runs: readonly Results[], { rows, etcdAhead }: Headlines): Measured[] {
  const loss = etcdAhead.map((selection) => find(runs, selection)).find((one) => winnerOf(one) === 'etcd');
  if (loss === undefined)
    throw new Error('the README needs a row in which etcd is ahead: update bench/report/selection.ts');
  return [...rows.map((selection) => find(runs, selection)), loss];
}

/** A headline needs two runs that agree. One run can catch a server at a bad time, in all of its rounds. */
export function requireConfirmed({ selection, row }: Measured): void {
  const [ratio, previous] = [row, row.previous].map((run) => {
    const { quorate, etcd } = run ?? {};
    if (quorate === undefined || etcd === undefined || Math.min(quorate.values.length, etcd.values.length) < ROUNDS_MIN)
      throw new Error(`"${selection.label}" needs two runs of ${ROUNDS_MIN} rounds: give both to --publish-from`);
    return quorate.median / etcd.median;
  }) as [number, number];
  if (Math.max(ratio / previous, previous / ratio) > RATIO_DRIFT_MAX) {
    const ratios = `${rounded(previous)} and ${rounded(ratio)} times etcd's`;
    throw new Error(`the runs of "${selection.label}" disagree (${ratios}): remove it from the README's selection`);
  }
}

/** Followed by a paragraph that names its sources. */
export function headlineTable(shown: readonly Measured[]): string {
  const body = shown.map((measured) => [measured.selection.label, ...SERVERS.map((server) => cell(measured, server))]);
  const runs = shown.map(({ run }) => run);
  return [
    ...table(['Median'], SERVERS, body),
    '',
    `Bold marks a clear winner in two runs of five rounds. Measured with ${versionsOf(runs)} on ${machinesOf(runs)}, which all members share.`,
  ].join('\n');
}

/** An SVG document with a pair of bars per row. Each row has its own scale, which starts at 0. */
export function headlineChart(shown: readonly Measured[]): string {
  const { width, margin, rowHeight, labelHeight, barsX, barWidth, barHeight } = LAYOUT;
  const text = (x: number, y: number, fill: string, content: string): string =>
    `<text x="${x}" y="${y}" fill="${fill}">${content.replaceAll('&', '&amp;').replaceAll('<', '&lt;')}</text>`;
  const shapes = shown.flatMap((measured, i) => {
    const { row } = measured;
    const top = margin + i * rowHeight;
    const largest = Math.max(...SERVERS.map((server) => row[server]?.median ?? 0));
    const bars = SERVERS.flatMap((server, n) => {
      const length = largest === 0 ? 0 : Math.round((barWidth * (row[server]?.median ?? 0)) / largest);
      const y = top + labelHeight + n * (barHeight + 2);
      return [
        `<rect x="${barsX}" y="${y}" width="${length}" height="${barHeight}" fill="${COLOUR[server]}"/>`,
        text(barsX + length + 6, y + 13, COLOUR.text, `${server} ${medianCell(row[server], row, rounded)}`),
      ];
    });
    const note = `${row.better === 'more' ? 'more' : 'less'} is better${winnerOf(measured) === undefined ? '; no clear winner' : ''}`;
    return [
      text(margin, top + 13, COLOUR.text, measured.selection.label),
      text(margin, top + labelHeight + 13, COLOUR.note, note),
      ...bars,
    ];
  });
  const height = margin + shown.length * rowHeight;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="13">`,
    `<rect width="${width}" height="${height}" rx="6" fill="#ffffff"/>`,
    ...shapes,
    '</svg>\n',
  ].join('\n');
}

function cell(measured: Measured, server: ServerKind): string {
  const { run, row } = measured;
  const median = boldIfBetter(medianCell(row[server], row, rounded), measured, server);
  const failures = failuresOf(row, run.rows, server);
  return failures === undefined ? median : `${median}; ${failures}`;
}
