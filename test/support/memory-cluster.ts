/** A cluster for the tests of undo and copy that keeps its history in an array. Keys are text. */
import { compareBytes } from '#core/base/bytes.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import {
  inRange,
  type Change,
  type ChangeQuery,
  type Cluster,
  type KeyRange,
  type RevisionSpan,
  type Write,
} from '#tools/undo/history.ts';
import { text } from './values.ts';

export class MemoryCluster implements Cluster {
  revision = 1;
  compactRevision = 0;
  txnOpsMax = 128;
  /** The keys of each committed txn. */
  readonly txns: string[][] = [];
  /** The TTL of each lease. */
  readonly leases = new Map<bigint, number>();
  readonly #changes: Change[] = [];
  readonly #live = new Map<string, KeyValue>();
  #grants = 0;

  /** Returns the new revision, as delete() does. */
  put(key: string, value: Uint8Array | string, lease = 0n): number {
    this.#write(++this.revision, key, Buffer.from(value), lease);
    return this.revision;
  }

  /** One revision for each key. */
  delete(...keys: readonly string[]): number {
    for (const key of keys) this.#write(++this.revision, key, undefined, 0n);
    return this.revision;
  }

  deleteAtOnce(...keys: readonly string[]): number {
    this.revision++;
    for (const key of keys) this.#write(this.revision, key, undefined, 0n);
    return this.revision;
  }

  value(key: string): Uint8Array | undefined {
    return this.#live.get(key)?.value;
  }

  currentRevision(): Promise<number> {
    return Promise.resolve(this.revision);
  }

  isAtHand(): boolean {
    return true;
  }

  read(range: KeyRange, revision: number, limit: number): Promise<KeyValue[]> {
    const at = revision || this.revision;
    if (at < this.compactRevision) return Promise.reject(etcdError('Compacted'));
    const changes = this.#changes.filter((change) => change.revision <= at && inRange(range, change.key));
    const state = new Map(changes.map(({ key, current }) => [text(key), current]));
    const kvs = [...state.values()].filter((kv) => kv !== undefined).sort((a, b) => compareBytes(a.key, b.key));
    return Promise.resolve(kvs.slice(0, limit));
  }

  changes({ deletions, puts, span }: ChangeQuery, visit: (change: Change) => void): Promise<RevisionSpan> {
    const first = Math.max(this.compactRevision, span?.first ?? 1);
    const last = Math.min(this.revision, span?.last ?? Infinity);
    for (const change of this.#changes) {
      const ranges = change.current === undefined ? [deletions] : puts;
      if (first <= change.revision && change.revision <= last && ranges.some((range) => inRange(range, change.key)))
        visit(change);
    }
    return Promise.resolve({ first, last });
  }

  leaseTtl(id: bigint): Promise<number | undefined> {
    return Promise.resolve(this.leases.get(id));
  }

  leaseKeys(id: bigint): Promise<Uint8Array[]> {
    return Promise.resolve(this.kvs.filter(({ lease }) => lease === id).map(({ key }) => key));
  }

  grantLease(id: bigint, ttlSeconds: number): Promise<bigint> {
    const granted = id || BigInt(1000 + ++this.#grants);
    this.leases.set(granted, this.leases.get(granted) ?? ttlSeconds);
    return Promise.resolve(granted);
  }

  expire(id: bigint): void {
    this.leases.delete(id);
    this.deleteAtOnce(...this.kvs.filter(({ lease }) => lease === id).map(({ key }) => text(key)));
  }

  get kvs(): KeyValue[] {
    return [...this.#live.values()];
  }

  commit(writes: readonly Write[], fence?: Pick<Write, 'key' | 'guard'>): Promise<boolean> {
    const guards = fence === undefined ? writes : [...writes, fence];
    if (guards.length > this.txnOpsMax) return Promise.reject(etcdError('TooManyOps'));
    if (guards.some(({ key, guard }) => (this.#live.get(text(key))?.modRevision ?? 0) !== guard))
      return Promise.resolve(false);
    this.revision++;
    for (const { key, value, lease = 0n } of writes) this.#write(this.revision, text(key), value, lease);
    this.txns.push(writes.map(({ key }) => text(key)));
    return Promise.resolve(true);
  }

  #write(revision: number, name: string, value: Uint8Array | undefined, lease: bigint): void {
    const key = utf8Encode(name);
    const previous = this.#live.get(name);
    const createRevision = previous?.createRevision ?? revision;
    const version = (previous?.version ?? 0) + 1;
    const current = value && { key, value, lease, createRevision, modRevision: revision, version };
    if (current === undefined) this.#live.delete(name);
    else this.#live.set(name, current);
    this.#changes.push({ revision, key, current, previous, timeMs: undefined });
  }
}
