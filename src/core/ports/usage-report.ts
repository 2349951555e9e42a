/**
 * What `quorate usage` prints as JSON (docs/full-store.md). Prefixes, keys and managers are escaped with keyText(), so
 * they are safe to display.
 */
import { Code, EtcdError } from '../base/etcd-error.ts';

export const SORT_ORDERS = ['size', 'keys', 'live', 'history', 'writes', 'written', 'growth', 'prefix'] as const;
export type SortOrder = (typeof SORT_ORDERS)[number];

export interface UsageQuery {
  /** Limits the report to what starts with it. Escaped like a key; empty for the whole store. */
  readonly prefix: string;
  readonly sort: SortOrder;
  /** How many prefixes to list, how many children of each, and how many keys in each key list. */
  readonly prefixes: number;
  readonly children: number;
  readonly keys: number;
  /** The --etcd-prefix of each API server to group by, in place of the member's --kubernetes-prefix. */
  readonly etcdPrefixes?: readonly string[];
  /** Without `etcdPrefixes`: also group by the prefixes that the stored objects indicate. */
  readonly detect?: boolean;
  /** The client polls, so a namespace that the member counts anyway is not scanned for its largest keys. */
  readonly repeated?: boolean;
}

/** Bound the size of a report. */
export const ROWS_MAX = { prefixes: 1000, children: 1000, keys: 50 } as const;
const PREFIX_CHARS_MAX = 4096;
const ETCD_PREFIXES_MAX = 100;
export const DEFAULT_QUERY: UsageQuery = { prefix: '', sort: 'size', prefixes: 15, children: 3, keys: 5 };

/** Checks a query from outside, and fills in the defaults. Throws an EtcdError that names the field. */
export function usageQueryOf(given: unknown): UsageQuery {
  const fields: Record<string, unknown> = { ...DEFAULT_QUERY, ...(typeof given === 'object' && given) };
  const invalid = (name: string, problem: string): EtcdError =>
    new EtcdError(Code.InvalidArgument, `invalid value for ${name}: it must be ${problem}`);
  const count = (name: keyof typeof ROWS_MAX): number => {
    const value = fields[name];
    if (typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= ROWS_MAX[name]) return value;
    throw invalid(name, `a whole number from 0 to ${ROWS_MAX[name]}`);
  };
  const isPrefix = (value: unknown): value is string => typeof value === 'string' && value.length <= PREFIX_CHARS_MAX;
  const { prefix, etcdPrefixes = [], detect, repeated } = fields;
  if (!isPrefix(prefix)) throw invalid('prefix', `text of at most ${PREFIX_CHARS_MAX} characters`);
  if (!Array.isArray(etcdPrefixes) || etcdPrefixes.length > ETCD_PREFIXES_MAX || !etcdPrefixes.every(isPrefix)) {
    throw invalid('etcdPrefixes', `a list of at most ${ETCD_PREFIXES_MAX} prefixes`);
  }
  const sort = SORT_ORDERS.find((order) => order === fields['sort']);
  if (sort === undefined) throw invalid('sort', `one of ${SORT_ORDERS.join(', ')}`);
  return {
    prefix,
    sort,
    prefixes: count('prefixes'),
    children: count('children'),
    keys: count('keys'),
    ...(etcdPrefixes.length > 0 && { etcdPrefixes }),
    ...(detect === true && { detect }),
    ...(repeated === true && { repeated }),
  };
}

/** The rates are absent for a snapshot, for a stopped member, and for a prefix that only a scan on request counts. */
export interface Figures {
  readonly keys: number;
  readonly liveBytes: number;
  readonly historyBytes: number;
  readonly writesPerSecond?: number;
  readonly writtenBytesPerSecond?: number;
  /** The change of the live bytes. */
  readonly growthBytesPerSecond?: number;
}

export interface PrefixUsage extends Figures {
  readonly prefix: string;
  /** For a Kubernetes resource type: its name, as kubectl takes it. */
  readonly resource?: string;
  /** If false, the prefix is still being counted, and its sizes are lower bounds. */
  readonly complete: boolean;
  readonly children: readonly PrefixUsage[];
  /** What the listed children do not cover. Absent if that is nothing, or if no child is listed. */
  readonly other?: Figures;
}

export interface KeyUsage {
  /** Ends with an ellipsis if `truncated`. */
  readonly key: string;
  readonly truncated?: true;
  readonly bytes: number;
  /** The entry of `managedFields` that changed last. */
  readonly manager?: string;
}

export interface BusyKeyUsage extends KeyUsage {
  /** Within `windowSeconds`; without those, in the stored history. */
  readonly updates: number;
}

export interface GrowingPrefix {
  readonly prefix: string;
  readonly resource?: string;
  readonly growthBytesPerSecond: number;
  /** The manager of the object that was written last. */
  readonly manager?: string;
}

export interface QuotaUsage {
  readonly prefix: string;
  readonly unit: 'bytes' | 'keys';
  readonly limit: number;
  readonly used: number;
  /** If false, `used` is a lower bound. */
  readonly complete: boolean;
}

export interface TenantCount {
  /** The prefix of a --tenant-quota. */
  readonly prefix: string;
  readonly count: number;
  readonly max: number;
}

/** What one user has read from this member. The totals count from the member's start. */
export interface UserUsage {
  readonly user: string;
  readonly reads: number;
  readonly sentBytes: number;
  readonly readsPerSecond: number;
  readonly sentBytesPerSecond: number;
  readonly watches: number;
}

export interface UsageReport {
  /** The active alarms, such as NOSPACE. */
  readonly alarms: readonly string[];
  readonly revision: number;
  /** If false, counting is under way: sizes are lower bounds, and prefixes and keys may be missing. */
  readonly complete: boolean;
  /** The time over which the rates are averaged. */
  readonly windowSeconds?: number;
  /** `total` and `other` are absent if the query has a prefix that needed no scan. */
  readonly total?: Figures;
  readonly prefixes: readonly PrefixUsage[];
  /** What the listed prefixes do not cover. Absent if that is nothing. */
  readonly other?: Figures;
  readonly fastestGrowing?: GrowingPrefix;
  readonly largestKeys: readonly KeyUsage[];
  readonly busiestKeys: readonly BusyKeyUsage[];
  /** The remaining fields are present for a running member. */
  readonly quotas?: readonly QuotaUsage[];
  /** Absent if no --tenant-quota lies within the query's prefix. */
  readonly tenants?: readonly TenantCount[];
  /** Prefixes that cause a shortage of space, and settings that probably do not do what was intended. */
  readonly warnings?: readonly string[];
  /** Only for users with the role root. Those who were sent most bytes recently come first. */
  readonly users?: readonly UserUsage[];
  /** What counts against the store's quota, and that quota if there is one. */
  readonly database?: { readonly usedBytes: number; readonly quotaBytes?: number };
}
