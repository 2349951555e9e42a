import type { Results, Row, Figure } from './results.ts';
import { verdictOf, verdictText } from './verdict.ts';

const COUNTS: ReadonlySet<string> = new Set(['requests', 'watchers', 'runs']);

/** Renders the results as Markdown: the conditions, the table and the missed goals. */
export function markdown(results: Results): string {
  const lines = [
    `# Benchmark of ${results.date.slice(0, 10)}${results.members > 1 ? `: clusters of ${results.members} members` : ''}${results.tls === true ? ', over TLS' : ''}`,
    '',
    ...circumstances(results),
    '',
    ...figureTable(results),
  ];
  const missed = results.rows.filter((row) => row.limit !== undefined && judged(row) > row.limit);
  if (missed.length > 0) {
    lines.push('', 'Goals missed:', '');
    for (const row of missed) {
      lines.push(
        `- ${row.case}, ${row.name}: ${numberIn(row.unit, judged(row))} ${row.unit}, goal ${row.limit} ${row.unit}`,
      );
    }
  }
  if (results.failures.length > 0) {
    lines.push('', 'Failed:', '', ...results.failures.map((text) => `- ${text.replaceAll('\n', ' ')}`));
  }
  return `${lines.join('\n')}\n`;
}

/** The value that a goal applies to: the median, but the worst round for failed requests and cancelled watchers. */
function judged({ quorate, unit }: Row): number {
  return (COUNTS.has(unit) ? quorate?.max : quorate?.median) ?? 0;
}

/** What was measured, on what, and how to read it. */
function circumstances(results: Results): string[] {
  const { machine, standstillMs, versions } = results;
  return [
    `quorate ${versions.quorate ?? '(not run)'}${results.commit && ` (${results.commit})`} and etcd ${versions.etcd ?? '(not run)'}, one after the other, ` +
      `${results.rounds} round${results.rounds > 1 ? 's' : ''}, ${results.size} size, ${results.tls === true ? 'all connections over TLS, ' : ''}${results.busy === undefined ? '' : `beside ${results.busy} busy processes, `}every write synced to disk before it is acknowledged.`,
    '',
    `${machine.cores} x ${machine.cpuModel}, ${machine.memoryGB} GB, Linux ${machine.kernel}, ${machine.fileSystem} ` +
      `(fdatasync of 4 kB: ${machine.fdatasyncMicros} µs), Node ${machine.node}, ${results.loadGenerator}; ` +
      `load average before: ${machine.loadAverageBefore}. A thread that only looked at the clock, one on each core and nothing else running, ` +
      `stood still for up to ${amount(standstillMs.before)} ms before, ${amount(standstillMs.after)} ms after.`,
    '',
    'Median of the rounds (smallest – largest). Ratio: how many times better quorate is. Overlapping rounds are a tie.',
  ];
}

function figureTable({ rows, versions }: Results): string[] {
  const rivals = (['etcd', 'baseline'] as const).filter((rival) => versions[rival] !== undefined);
  const body = rows.map((row, i) => [
    row.case === rows[i - 1]?.case ? '' : withConditions(row.title, row),
    row.limit === undefined ? row.name : `${row.name} (goal: at most ${row.limit} ${row.unit})`,
    figureCell(row.quorate, row),
    ...rivals.flatMap((rival) => {
      const verdict = verdictOf(row, rows, rival);
      const medians = verdict.kind === 'tie' && Number.isFinite(verdict.ratio) ? ` (${verdict.ratio.toFixed(2)})` : '';
      return [figureCell(row[rival], row), verdictText(verdict) + medians];
    }),
  ]);
  return table(
    ['case', 'figure'],
    ['quorate', ...rivals.flatMap((rival) => [`${rival} ${versions[rival]}`, 'ratio'])],
    body,
  );
}

/** The lines of a table whose text columns are aligned left, and whose figures right. */
export function table(texts: readonly string[], figures: readonly string[], body: readonly string[][]): string[] {
  const alignments = [...texts.map(() => '---'), ...figures.map(() => '---:')];
  return [[...texts, ...figures], alignments, ...body].map((cells) => `| ${cells.join(' | ')} |`);
}

export function withConditions(label: string, { conditions }: Row): string {
  return conditions === undefined ? label : `${label} (${conditions})`;
}

/** The median, and the range of the rounds if they differ. */
export function figureCell(figure: Figure | undefined, row: Row, format = amount): string {
  const [min, max] = [figure?.min ?? 0, figure?.max ?? 0].map((value) => numberIn(row.unit, value, format));
  return medianCell(figure, row, format) + (min === max ? '' : ` (${min}–${max})`);
}

export function medianCell(figure: Figure | undefined, { unit }: Row, format = amount): string {
  if (figure === undefined) return '–';
  return `${numberIn(unit, figure.median, format)}${unit === '/s' || unit === '%' ? '' : ' '}${unit}`;
}

/** Two significant digits, for the published pages. Rounds differ by too much to support a third. */
export function rounded(value: number): string {
  return value === 0 ? '0' : value.toLocaleString('en', { minimumSignificantDigits: 2, maximumSignificantDigits: 2 });
}

function numberIn(unit: string, value: number, format = amount): string {
  return COUNTS.has(unit) ? value.toLocaleString('en') : format(value);
}

/** Formats a value with at least three significant digits, and no meaningless ones. */
export function amount(value: number): string {
  if (value === 0) return '0';
  if (value >= 100) return Math.round(value).toLocaleString('en');
  return value >= 10 ? value.toFixed(1) : value.toFixed(2);
}
