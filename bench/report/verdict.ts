/** What a row says about quorate and another server: a ratio only where the rounds support one. */
import type { Contender } from '../servers/server.ts';
import { timesBetter } from '../statistics.ts';
import type { Row } from './results.ts';

export type Verdict =
  | { readonly kind: 'none' }
  /** A single round, whose figures differ less than rounds usually do. */
  | { readonly kind: 'unclear' }
  | { readonly kind: 'failed'; readonly text: string }
  /** `ratio` is above 1 if quorate's median is better. It is 0 or not finite if a median is 0. */
  | { readonly kind: 'tie' | 'ratio'; readonly ratio: number };

const SINGLE_ROUND_NOISE = 1.25;
const TIME_UNITS: ReadonlySet<string> = new Set(['s', 'ms', 'µs']);

/** `rows` are those of the same run. They hold the failure counts. */
export function verdictOf(row: Row, rows: readonly Row[], rival: Exclude<Contender, 'quorate'>): Verdict {
  const [own, other] = [row.quorate, row[rival]];
  if (own === undefined || other === undefined) return { kind: 'none' };
  const failed = (['quorate', rival] as const).flatMap((server) => failuresOf(row, rows, server) ?? []);
  if (failed.length > 0) return { kind: 'failed', text: failed.join('; ') };
  const overlap = own.min <= other.max && other.min <= own.max;
  const ratio = timesBetter(own.median, other.median, row.better);
  if (overlap) return { kind: 'tie', ratio };
  const isSingle = own.values.length === 1 || other.values.length === 1;
  return isSingle && Math.max(ratio, 1 / ratio) < SINGLE_ROUND_NOISE ? { kind: 'unclear' } : { kind: 'ratio', ratio };
}

export function verdictText(verdict: Verdict): string {
  if (verdict.kind === 'none') return '–';
  if (verdict.kind === 'failed') return verdict.text;
  if (verdict.kind === 'tie' || verdict.kind === 'unclear') return verdict.kind;
  if (verdict.ratio === 0) return 'worse';
  return verdict.ratio === Infinity ? 'better' : verdict.ratio.toFixed(2);
}

/** For a row of times: the requests that failed in its phase (`overload: …`). A count is the worst round's. */
export function failuresOf(row: Row, rows: readonly Row[], server: Contender): string | undefined {
  if (!TIME_UNITS.has(row.unit)) return undefined;
  const phase = /^.*: /.exec(row.name)?.[0] ?? '';
  const figureOf = (name: string): Row[Contender] =>
    rows.find((each) => each.case === row.case && each.name === phase + name)?.[server];
  const worst = (name: string): number => figureOf(name)?.max ?? 0;
  const failed = `${server} failed${row[server]?.values.length === 1 ? '' : ' up to'}`;
  const share = figureOf('share of failed writes');
  if (share !== undefined && share.max >= 1)
    return `${server} failed ${[...new Set([share.min, share.max].map(Math.round))].join('–')}% of its writes`;
  const operation = ['writes', 'requests', 'LISTs', 'compactions'].find((name) => worst(`failed ${name}`) > 0);
  return operation && `${failed} ${worst(`failed ${operation}`)} of its ${operation}`;
}
