/** The interfaces through which undo reads a running cluster or a backup, and writes to the cluster. */
import { compareBytes, copyBytes, EMPTY, equalBytes, prefixEnd, successor } from '#core/base/bytes.ts';
import { isEtcdError } from '#core/base/etcd-error.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import type { Writer } from '#core/ports/directory-access.ts';

/** As in etcd's API: an empty `rangeEnd` selects one key, and "\0" all keys from `key` on. */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface Change {
  readonly revision: number;
  readonly key: Uint8Array;
  /** undefined for a deletion. */
  readonly current: KeyValue | undefined;
  /** undefined for a creation, and if the previous version is compacted. */
  readonly previous: KeyValue | undefined;
  /** When the backup recorded the change. Live history and the history inside a snapshot have no times. */
  readonly timeMs: number | undefined;
  /** Only a backup's log names it. */
  readonly writer?: Writer | undefined;
}

/** Selects deletions in one range and puts in others, because the search needs few of the puts that make up most of a history. */
export interface ChangeQuery {
  readonly deletions: KeyRange;
  readonly puts: readonly KeyRange[];
  /** Limits the search. It may reach beyond the history at either end. */
  readonly span?: RevisionSpan;
}

/** Inclusive. */
export interface RevisionSpan {
  readonly first: number;
  readonly last: number;
}

/** The methods reject with the EtcdError `Compacted` for a revision that is no longer held. */
export interface History {
  /** The first `limit` keys of the range at a revision, in key order. */
  read(range: KeyRange, revision: number, limit: number): Promise<KeyValue[]>;
  /** False if reading this revision would first have to rebuild a state. */
  isAtHand(revision: number): boolean;
  /** Visits the changes in revision order, as far back as the history goes. Resolves to the revisions that it searched. */
  changes(query: ChangeQuery, visit: (change: Change) => void): Promise<RevisionSpan>;
}

export interface Write {
  readonly key: Uint8Array;
  /** undefined deletes the key. */
  readonly value: Uint8Array | undefined;
  /** The mod revision that the key must have; 0 if it must not exist. */
  readonly guard: number;
  readonly lease?: bigint;
}

export interface Cluster extends History {
  currentRevision(): Promise<number>;
  /** One txn. Resolves to false, with nothing written, if any guard fails. `fence` guards a key without writing it. */
  commit(writes: readonly Write[], fence?: Pick<Write, 'key' | 'guard'>): Promise<boolean>;
}

/** As a revision of a Cluster: the newest one. */
export const NOW = 0;

const UNBOUNDED = Uint8Array.of(0);
export const ALL_KEYS: KeyRange = { key: UNBOUNDED, rangeEnd: UNBOUNDED };

const PAGE_BYTES = 8 * 1024 * 1024;
const PAGE_KEYS_FIRST = 64;
const PAGE_KEYS_MAX = 1024;

export function singleKey(key: Uint8Array): KeyRange {
  return { key, rangeEnd: EMPTY };
}

export function withPrefix(prefix: Uint8Array): KeyRange {
  return prefix.length === 0 ? ALL_KEYS : { key: prefix, rangeEnd: prefixEnd(prefix) ?? UNBOUNDED };
}

export function inRange({ key: start, rangeEnd }: KeyRange, key: Uint8Array): boolean {
  if (rangeEnd.length === 0) return equalBytes(key, start);
  return compareBytes(key, start) >= 0 && (equalBytes(rangeEnd, UNBOUNDED) || compareBytes(key, rangeEnd) < 0);
}

export async function keyAt(
  history: Pick<History, 'read'>,
  key: Uint8Array,
  revision: number,
): Promise<KeyValue | undefined> {
  return (await history.read(singleKey(key), revision, 1))[0];
}

/** As keyAt, but also undefined if the history does not reach the revision. */
export function versionIfKept(history: History, key: Uint8Array, revision: number): Promise<KeyValue | undefined> {
  return ifKept(keyAt(history, key, revision));
}

/** As versionIfKept, but also undefined if the revision is not at hand. */
export function versionIfHeld(history: History, key: Uint8Array, revision: number): Promise<KeyValue | undefined> {
  return history.isAtHand(revision) ? versionIfKept(history, key, revision) : Promise.resolve(undefined);
}

export function ifKept<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error: unknown) => {
    if (isEtcdError(error, 'Compacted') || isEtcdError(error, 'FutureRev')) return undefined;
    throw error;
  });
}

export function ifPermitted<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (isEtcdError(error, 'PermissionDenied')) return undefined;
    throw error;
  });
}

/** The first of the `wider` prefixes that the user may read, or else `needed`. */
export async function widestReadable(
  cluster: Cluster,
  wider: readonly Uint8Array[],
  needed: Uint8Array,
): Promise<Uint8Array> {
  for (const prefix of wider) {
    if (await ifPermitted(cluster.read(withPrefix(prefix), NOW, 1))) return prefix;
  }
  return needed;
}

/** A copy to keep, because a view would hold its whole response in memory. */
export function detached(kv: KeyValue): KeyValue {
  return { ...kv, key: copyBytes(kv.key), value: copyBytes(kv.value) };
}

/** Reads a range in pages of about PAGE_BYTES, as estimated from the previous page. */
export async function* scan(
  history: Pick<History, 'read'>,
  range: KeyRange,
  revision: number,
): AsyncGenerator<KeyValue> {
  let { key } = range;
  for (let limit = PAGE_KEYS_FIRST; ;) {
    const page = await history.read({ key, rangeEnd: range.rangeEnd }, revision, limit);
    yield* page;
    const last = page[limit - 1];
    if (last === undefined) return;
    key = successor(last.key);
    const bytes = page.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0);
    limit = Math.min(Math.ceil((limit * PAGE_BYTES) / bytes), 4 * limit, PAGE_KEYS_MAX);
  }
}

/** Joins two ordered streams. Items that compare as equal share a pair; in any other pair, one side is undefined. */
export async function* merged<T>(
  left: AsyncGenerator<T>,
  right: AsyncGenerator<T>,
  compare: (a: T, b: T) => number,
): AsyncGenerator<[T | undefined, T | undefined]> {
  const next = async (side: AsyncGenerator<T>): Promise<T | undefined> => (await side.next()).value as T | undefined;
  try {
    // Watches that start together share one pass over the server's history.
    let [a, b] = await Promise.all([next(left), next(right)]);
    while (a !== undefined || b !== undefined) {
      const order = a === undefined ? 1 : b === undefined ? -1 : compare(a, b);
      yield [order <= 0 ? a : undefined, order >= 0 ? b : undefined];
      if (order <= 0) a = await next(left);
      if (order >= 0) b = await next(right);
    }
  } finally {
    await Promise.all([left.return(undefined), right.return(undefined)]);
  }
}
