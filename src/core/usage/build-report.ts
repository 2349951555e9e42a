/** Turns a ledger into a report. */
import { compareBytes, EMPTY, fromBinaryString, startsWithBytes, toBinaryString } from '../base/bytes.ts';
import { keyOfText, keyText, safeText } from '../base/key-text.ts';
import { AlarmType, decodeAlarmMember } from '../gen/rpc.ts';
import { lastManager, quickMetadataOf } from '../kubernetes/metadata.ts';
import { decodeKeyValue } from '../mvcc/key-value.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Work } from '../ports/job.ts';
import type { Account, VersionPosition } from './account.ts';
import type { Grouping } from './grouping.ts';
import type { Ledger } from './ledger.ts';
import type {
  Figures,
  GrowingPrefix,
  KeyUsage,
  PrefixUsage,
  SortOrder,
  UsageQuery,
  UsageReport,
} from '../ports/usage-report.ts';
import { NAME_BYTES_MAX, type TopKey } from './top-keys.ts';

/** Kubernetes' limit. */
const MANAGER_CHARS_MAX = 128;
/** Parsing a value counts as so many units of work. */
const UNITS_PER_VALUE = 1024;

const descending =
  (measure: (account: Account) => number) =>
  (a: Account, b: Account): number =>
    measure(b) - measure(a) || b.storedBytes - a.storedBytes;

const ORDERS: Readonly<Record<SortOrder, (a: Account, b: Account) => number>> = {
  size: descending(({ storedBytes }) => storedBytes),
  keys: descending(({ keys }) => keys),
  live: descending(({ liveBytes }) => liveBytes),
  history: descending(({ historyBytes }) => historyBytes),
  writes: descending(({ writes }) => writes.recent),
  written: descending(({ writtenBytes }) => writtenBytes.recent),
  growth: descending(({ growthBytes }) => growthBytes.recent),
  prefix: (a, b) => compareBytes(a.prefix, b.prefix),
};

/**
 * All figures are taken in the first step. `windowSeconds` is undefined if there are no rates. If `ledger` comes from a
 * scan on request, the activity comes from `live`, the ledger that observes the writes.
 */
export function* buildReport(
  ledger: Ledger,
  store: MvccStore,
  query: UsageQuery,
  windowSeconds: number | undefined,
  live = ledger,
): Work<UsageReport> {
  const { root, grouping } = ledger.tree;
  if (live !== ledger) {
    root.shareActivity(live.tree.find(grouping.scope));
    for (const account of ledger.tree.accounts()) account.shareActivity(live.tree.find(account.prefix));
  }
  const scope = keyOfText(query.prefix);
  const accounts = outermostWithin(root, scope);
  const listed = firstOf(accounts, query.sort, query.prefixes);
  const prefixes = listed.map((account) => prefixUsage(account, grouping, query, windowSeconds));
  const summary = {
    alarms: alarmsOf(store),
    revision: store.currentRev,
    complete: ledger.isSurveyed && prefixes.every((row) => row.complete && row.children.every((one) => one.complete)),
    ...(windowSeconds !== undefined && { windowSeconds }),
    ...(scope.length === grouping.scope.length && {
      total: figuresOf(root, [], windowSeconds),
      ...otherOf(root, listed, windowSeconds),
    }),
    prefixes,
  };
  const scopeName = toBinaryString(scope);
  const keysOf = <Key extends TopKey>(keys: readonly Key[]): Key[] =>
    keys
      .filter(({ name }) => name.slice(0, NAME_BYTES_MAX).startsWith(scopeName))
      .slice(0, query.keys)
      .map((key) => ({ ...key }));
  const largest = keysOf(ledger.largest.list());
  const busiest = keysOf(live.busiest.list());
  const fastestGrowing = windowSeconds === undefined ? undefined : fastestOf(live, scope, store, windowSeconds);

  const largestKeys = [];
  const busiestKeys = [];
  for (const key of largest) {
    yield UNITS_PER_VALUE;
    largestKeys.push(keyUsage(key, store));
  }
  for (const key of busiest) {
    yield UNITS_PER_VALUE;
    busiestKeys.push({ ...keyUsage(key, store), updates: key.updates });
  }
  return { ...summary, ...(fastestGrowing && { fastestGrowing }), largestKeys, busiestKeys };
}

function alarmsOf({ reader }: MvccStore): string[] {
  const active = new Set<number>();
  const cursor = reader.cursor('alarm');
  try {
    for (let found = cursor.seek(EMPTY); found; found = cursor.next()) active.add(decodeAlarmMember(cursor.key).alarm);
  } finally {
    cursor.close();
  }
  return Object.entries(AlarmType).flatMap(([name, type]) => (active.has(type) ? [name] : []));
}

/** The accounts below `parent` that start with `scope`, without those that lie inside another of them. */
function outermostWithin(parent: Account, scope: Uint8Array): Account[] {
  return [...(parent.children?.values() ?? [])].flatMap((child) => {
    if (startsWithBytes(child.prefix, scope)) return [child];
    return startsWithBytes(scope, child.prefix) ? outermostWithin(child, scope) : [];
  });
}

function firstOf(accounts: Iterable<Account>, order: SortOrder, count: number): Account[] {
  return count === 0 ? [] : [...accounts].sort(ORDERS[order]).slice(0, count);
}

function prefixUsage(
  account: Account,
  grouping: Grouping,
  query: UsageQuery,
  windowSeconds: number | undefined,
): PrefixUsage {
  const children = firstOf(account.children?.values() ?? [], query.sort, query.children);
  return {
    ...namesOf(account, grouping),
    complete: account.isComplete,
    ...figuresOf(account, [], windowSeconds),
    children: children.map((child) => prefixUsage(child, grouping, query, windowSeconds)),
    ...(children.length > 0 && otherOf(account, children, windowSeconds)),
  };
}

function namesOf({ prefix }: Account, grouping: Grouping): Pick<PrefixUsage, 'prefix' | 'resource'> {
  const resource = grouping.resourceName(prefix);
  return { prefix: keyText(prefix), ...(resource !== undefined && { resource: safeText(resource) }) };
}

function otherOf(parent: Account, listed: readonly Account[], windowSeconds: number | undefined): { other?: Figures } {
  const other = figuresOf(parent, listed, windowSeconds);
  return other.liveBytes + other.historyBytes > 0 ? { other } : {};
}

/** The figures of `account`, less those of some of its children. */
export function figuresOf(account: Account, less: readonly Account[], windowSeconds: number | undefined): Figures {
  const rest = (measure: (of: Account) => number): number =>
    less.reduce((sum, child) => sum - measure(child), measure(account));
  // A child's scan may be ahead of its parent's.
  const sizes = {
    keys: Math.max(
      0,
      rest(({ keys }) => keys),
    ),
    liveBytes: Math.max(
      0,
      rest(({ liveBytes }) => liveBytes),
    ),
    historyBytes: Math.max(
      0,
      rest(({ historyBytes }) => historyBytes),
    ),
  };
  if (windowSeconds === undefined || ![account, ...less].every(({ hasRates }) => hasRates)) return sizes;
  return {
    ...sizes,
    writesPerSecond: perSecond(
      rest(({ writes }) => writes.recent),
      windowSeconds,
    ),
    writtenBytesPerSecond: perSecond(
      rest(({ writtenBytes }) => writtenBytes.recent),
      windowSeconds,
    ),
    growthBytesPerSecond: perSecond(
      rest(({ growthBytes }) => growthBytes.recent),
      windowSeconds,
    ),
  };
}

function perSecond(amount: number, seconds: number): number {
  return Math.round((amount / seconds) * 100) / 100;
}

function fastestOf(
  { tree }: Ledger,
  scope: Uint8Array,
  store: MvccStore,
  windowSeconds: number,
): GrowingPrefix | undefined {
  const [account] = firstOf(outermostWithin(tree.root, scope), 'growth', 1);
  if (account === undefined || account.growthBytes.recent <= 0) return undefined;
  const growthBytesPerSecond = perSecond(account.growthBytes.recent, windowSeconds);
  return {
    ...namesOf(account, tree.grouping),
    growthBytesPerSecond,
    ...(account.lastPut && managerAt(account.lastPut, store)),
  };
}

function keyUsage(key: TopKey, store: MvccStore): KeyUsage {
  const text = keyText(fromBinaryString(key.name.slice(0, NAME_BYTES_MAX)));
  const name = key.name.length > NAME_BYTES_MAX ? { key: `${text}…`, truncated: true as const } : { key: text };
  return { ...name, bytes: key.bytes, ...managerAt(key, store) };
}

/** Nothing else of a value leaves this function. */
function managerAt({ main, sub }: VersionPosition, store: MvccStore): { manager?: string } {
  const kv = store.kvAt(main, sub);
  const metadata = kv && quickMetadataOf(decodeKeyValue(kv).value);
  const manager = metadata && lastManager(metadata)?.manager;
  return manager === undefined || manager === '' ? {} : { manager: safeText(manager.slice(0, MANAGER_CHARS_MAX)) };
}
