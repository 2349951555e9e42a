/**
 * The MVCC reference model of the property tests, the simulator and the tests of real servers. It keeps every version
 * ever written, so it can describe any revision, even a compacted one. The API suite checks its hashes against etcd.
 * Keys and values are latin-1 strings, one char per byte, so that they compare as bytes do.
 */
import { fromBinaryString } from '#core/base/bytes.ts';
import { crc32c } from '#core/base/crc32c.ts';
import { EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { encodeKeyValue } from '#core/gen/mvccpb.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';

export interface Version {
  readonly key: string;
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
  readonly createRevision: number;
  readonly version: number;
  readonly value: string;
  readonly lease: bigint;
}

export interface ModelQuery {
  key: string;
  rangeEnd: string;
  limit: number;
  revision: number;
  sortOrder: number;
  sortTarget: number;
  keysOnly: boolean;
  countOnly: boolean;
  minModRevision: number;
  maxModRevision: number;
  minCreateRevision: number;
  maxCreateRevision: number;
}

export interface ModelResult {
  kvs: Version[];
  count: number;
  more: boolean;
  revision: number;
}

export interface ModelHash {
  readonly hash: number;
  readonly compactRev: number;
  readonly revision: number;
}

export function modelQuery(key: string, rangeEnd = '', rest: Partial<ModelQuery> = {}): ModelQuery {
  return {
    key,
    rangeEnd,
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...rest,
  };
}

export function inRange(key: string, start: string, rangeEnd: string): boolean {
  if (rangeEnd === '') return key === start;
  if (rangeEnd === '\0') return key >= start;
  return key >= start && key < rangeEnd;
}

/** etcd remembers the hashes of this many compactions. */
const REMEMBERED_HASHES = 10;

export class MvccModel {
  /** The revision of the last committed change; 1 in an empty store. */
  revision = 1;
  /** -1 before the first compaction, as in etcd. */
  compactRev = -1;
  /** Every version ever written, in order of revision. */
  readonly versions: Version[] = [];
  readonly #byKey = new Map<string, Version[]>();
  readonly #byRevision = new Map<number, Version[]>();
  compactionHashes: ModelHash[] = [];

  /** The revision that reads in the open transaction see. */
  get openRevision(): number {
    return this.#byRevision.has(this.revision + 1) ? this.revision + 1 : this.revision;
  }

  /** The versions that a store still holds once its compaction has finished. */
  get rows(): Version[] {
    return this.versions.filter((version) => this.#survives(version, this.compactRev));
  }

  put(key: string, value: string, lease: bigint): void {
    const previous = this.get(key);
    const createRevision = previous?.createRevision ?? this.revision + 1;
    this.#add({ key, isTombstone: false, createRevision, version: (previous?.version ?? 0) + 1, value, lease });
  }

  /** Returns the deleted versions in key order. */
  delete(start: string, rangeEnd: string): Version[] {
    const deleted = this.range(start, rangeEnd, this.openRevision);
    for (const { key } of deleted)
      this.#add({ key, isTombstone: true, createRevision: 0, version: 0, value: '', lease: 0n });
    return deleted;
  }

  /** Ends the transaction that the first put or delete has opened. */
  commit(): void {
    this.revision = this.openRevision;
  }

  get(key: string): Version | undefined {
    return this.at(key, this.openRevision);
  }

  at(key: string, revision: number): Version | undefined {
    const newest = this.#newest(key, revision);
    return newest?.isTombstone === true ? undefined : newest;
  }

  /** The live versions of a range, in key order. */
  range(start: string, rangeEnd: string, revision: number): Version[] {
    const keys = [...this.#byKey.keys()].filter((key) => inRange(key, start, rangeEnd)).sort(byKey);
    return keys.map((key) => this.at(key, revision)).filter((version) => version !== undefined);
  }

  liveAt(revision: number): Version[] {
    return this.range('', '\0', revision);
  }

  changes(revision: number): readonly Version[] {
    return this.#byRevision.get(revision) ?? [];
  }

  keysOf(lease: bigint, revision = this.openRevision): string[] {
    return [...this.#byKey.keys()].filter((key) => this.at(key, revision)?.lease === lease).sort(byKey);
  }

  /** The version that watchers get as prev_kv of a change. */
  prevOf(change: Version): Version | undefined {
    if (change.main - 1 < this.compactRev || change.createRevision === change.main) return undefined;
    return this.at(change.key, change.main - 1);
  }

  /** A Range request with all its options and errors. */
  query(query: ModelQuery): ModelResult {
    const all = this.range(query.key, query.rangeEnd, this.#resolve(query.revision, this.openRevision));
    const count = all.length;
    if (query.countOnly) return { kvs: [], count, more: false, revision: this.openRevision };

    const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision, limit } = query;
    const filtered = minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0;
    let kvs = all;
    if (limit > 0 && query.sortOrder === 0 && !filtered) kvs = kvs.slice(0, limit + 1);
    kvs = kvs.filter(
      ({ main, createRevision }) =>
        !(maxModRevision !== 0 && main > maxModRevision) &&
        !(minModRevision !== 0 && main < minModRevision) &&
        !(maxCreateRevision !== 0 && createRevision > maxCreateRevision) &&
        !(minCreateRevision !== 0 && createRevision < minCreateRevision),
    );
    kvs = sorted(kvs, query);
    const more = limit > 0 && kvs.length > limit;
    if (more) kvs = kvs.slice(0, limit);
    if (query.keysOnly) kvs = kvs.map((kv) => ({ ...kv, value: '' }));
    return { kvs, count, more, revision: this.openRevision };
  }

  /** Returns the hash that this compaction computes. */
  compact(revision: number): ModelHash {
    const { compactRev } = this;
    if (revision <= compactRev) throw etcdError('Compacted');
    if (revision > this.revision) throw etcdError('FutureRev');
    this.compactRev = revision;
    return { hash: this.compactionHash(revision, compactRev), compactRev, revision };
  }

  /** From now on, HashKV at the revision of that compaction returns its hash. */
  rememberHash(hash: ModelHash): void {
    this.compactionHashes = [...this.compactionHashes, hash].slice(-REMEMBERED_HASHES);
  }

  restart(): void {
    this.compactionHashes = [];
  }

  /** A HashKV request (etcd-behaviour §2.11). */
  hashKv(revision: number): ModelHash {
    const remembered = this.compactionHashes.find((hash) => hash.revision === revision);
    if (remembered !== undefined) return remembered;
    const at = this.#resolve(revision, this.revision);
    return { hash: this.hash(at, this.compactRev), compactRev: this.compactRev, revision: at };
  }

  /** The hash of revision `at` on a member that was compacted at `compactRev`. */
  hash(at: number, compactRev: number): number {
    return this.#hash(at, compactRev, new Set(this.liveAt(at)));
  }

  /** The hash that a compaction at `at` computes, if the previous one was at `compactRev`. */
  compactionHash(at: number, compactRev: number): number {
    const kept = this.changes(at).filter((version) => this.#survives(version, at));
    return this.#hash(at, compactRev, new Set([...this.liveAt(at), ...kept]));
  }

  #hash(at: number, compactRev: number, kept: ReadonlySet<Version>): number {
    // If `kept` is empty, etcd does not filter by it, and hashes all that the last compaction has left.
    const isKept = (row: Version): boolean => (kept.size > 0 ? kept.has(row) : this.#survives(row, compactRev));
    let crc = crc32c(0, fromBinaryString('key'));
    for (const row of this.versions) {
      if (row.main > at) break;
      if (row.main <= compactRev && (row.isTombstone || !isKept(row))) continue;
      crc = crc32c(crc, encodeRevision(row.main, row.sub, row.isTombstone));
      crc = crc32c(crc, encodeModelRow(row));
    }
    return crc;
  }

  #survives(version: Version, compactRev: number): boolean {
    if (version.main > compactRev) return true;
    return this.#newest(version.key, compactRev) === version && (!version.isTombstone || version.main === compactRev);
  }

  #resolve(requested: number, current: number): number {
    if (requested > current) throw etcdError('FutureRev');
    const at = requested <= 0 ? current : requested;
    if (at < this.compactRev) throw etcdError('Compacted');
    return at;
  }

  #newest(key: string, revision: number): Version | undefined {
    return this.#byKey.get(key)?.findLast(({ main }) => main <= revision);
  }

  #add(change: Omit<Version, 'main' | 'sub'>): void {
    const main = this.revision + 1;
    const version = { main, sub: this.changes(main).length, ...change };
    this.versions.push(version);
    append(this.#byKey, version.key, version);
    append(this.#byRevision, main, version);
  }
}

function append<K>(lists: Map<K, Version[]>, key: K, version: Version): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [version]);
  else list.push(version);
}

/** The bytes of a version's row in `rev`. */
export function encodeModelRow(version: Version): Uint8Array {
  if (version.isTombstone) return encodeKeyValue({ key: fromBinaryString(version.key) });
  return encodeKeyValue({
    key: fromBinaryString(version.key),
    createRevision: version.createRevision,
    modRevision: version.main,
    version: version.version,
    value: fromBinaryString(version.value),
    lease: version.lease,
  });
}

/** Runs both functions. Either both must return, or both must throw the same etcd error. */
export function bothOrError<A, B>(a: () => A, b: () => B): { a: A; b: B } | { errors: [string, string] } {
  const ra = attempt(a);
  const rb = attempt(b);
  if (ra.error === undefined && rb.error === undefined) return { a: ra.value as A, b: rb.value as B };
  return { errors: [ra.error ?? 'no error', rb.error ?? 'no error'] };
}

function attempt<T>(run: () => T): { value?: T; error?: string } {
  try {
    return { value: run() };
  } catch (error) {
    if (error instanceof EtcdError) return { error: error.message };
    throw error;
  }
}

function byKey(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

function sorted(kvs: Version[], { sortOrder, sortTarget }: ModelQuery): Version[] {
  const direction = sortOrder === 2 ? -1 : 1;
  if (sortTarget === 0 && sortOrder !== 2) return kvs;
  const compare = [
    (a: Version, b: Version) => byKey(a.key, b.key),
    (a: Version, b: Version) => a.version - b.version,
    (a: Version, b: Version) => a.createRevision - b.createRevision,
    (a: Version, b: Version) => a.main - b.main,
    (a: Version, b: Version) => byKey(a.value, b.value),
  ][sortTarget];
  if (compare === undefined) throw etcdError('InvalidSortOption');
  return [...kvs].sort((a, b) => direction * compare(a, b));
}
