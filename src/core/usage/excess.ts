/**
 * Decides which limited prefix causes a shortage of space. A quota bounds only creates, so a prefix can still fill the
 * store with history and with enlarged values: its excess.
 */
import { startsWithBytes, toBinaryString } from '../base/bytes.ts';
import { humanSize } from '../base/human-size.ts';
import { keyText } from '../base/key-text.ts';
import { causesShortage, type Space } from '../base/shortage.ts';
import { outermost, type Account } from './account.ts';
import type { Ledger } from './ledger.ts';
import { limitedPrefixes, limitsCovering, type Limited, type QuotaSettings } from './quota.ts';

export interface Excess {
  readonly prefix: Uint8Array;
  readonly bytes: number;
  /** The part that no compaction removes. */
  readonly liveBytes: number;
}

/** What the prefix holds, and what lets it write again. */
export function excessText({ prefix, bytes, liveBytes }: Excess): string {
  const name = keyText(prefix);
  if (liveBytes <= bytes / 2)
    return `${name} rejects puts until a compaction: it holds ${humanSize(bytes - liveBytes)} of history`;
  return (
    `${name} rejects puts: it holds ${humanSize(liveBytes)} of live values that no quota in bytes covers. ` +
    'Delete keys and compact, raise or set its quota in bytes, or enlarge the store'
  );
}

/**
 * The excess of the innermost limited prefix of `key`; undefined if no limit covers the key. With `isExact`, it omits
 * the limited prefixes inside that one, which takes a pass over all of them.
 */
export function excessAt(
  settings: QuotaSettings,
  ledger: Ledger,
  key: Uint8Array,
  isExact: boolean,
): Excess | undefined {
  const covering = limitsCovering(settings, ledger, key);
  const length = Math.max(...covering.map(({ account }) => account.prefix.length));
  const own = covering.filter(({ account }) => account.prefix.length === length);
  const account = own[0]?.account;
  if (account === undefined) return undefined;
  const inner = isExact ? outermostInside(account.prefix, limitedPrefixes(settings, ledger)) : [];
  const rest = (measure: (of: Account) => number): number =>
    inner.reduce((sum, each) => sum - measure(each), measure(account));
  const limitsBytes = own.flatMap(({ limit }) => (limit.unit === 'bytes' ? limit.limit : []));
  const allowedBytes = limitsBytes.length === 0 ? 0 : Math.min(...limitsBytes);
  const liveBytes = Math.max(0, rest((each) => each.liveBytes) - allowedBytes);
  return { prefix: account.prefix, bytes: rest(historyOf) + liveBytes, liveBytes };
}

/** A scan that is under way has not seen all of the history, but the member has seen the writes since it began. */
function historyOf({ isComplete, historyBytes, replacedBytes }: Account): number {
  return isComplete ? historyBytes : Math.max(historyBytes, replacedBytes);
}

function outermostInside(prefix: Uint8Array, all: readonly Limited[]): Account[] {
  const inside = all
    .map(({ account }) => account)
    .filter((account) => account.prefix.length > prefix.length && startsWithBytes(account.prefix, prefix));
  return outermost(inside);
}

/** The limited prefixes that would reject a request of this cost now. */
export function shortageCauses(
  settings: QuotaSettings,
  ledger: Ledger,
  { freeBytes, totalBytes }: Space,
  costBytes: number,
): Excess[] {
  const isCause = (bytes: number): boolean => causesShortage(bytes, freeBytes - costBytes, totalBytes);
  if (freeBytes <= 0) return [];
  const large = limitedPrefixes(settings, ledger).filter(({ account }) => isCause(account.storedBytes));
  return [...new Map(large.map(({ account: { prefix } }) => [toBinaryString(prefix), prefix])).values()]
    .flatMap((prefix) => excessAt(settings, ledger, prefix, true) ?? [])
    .filter(({ bytes }) => isCause(bytes));
}
