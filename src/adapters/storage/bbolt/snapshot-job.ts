/** Copies a pinned state of the store into a bbolt database, in slices. */
import { must } from '#core/base/assert.ts';
import { EMPTY, compareBytes } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { ValueVisitor, Table } from '#core/mvcc/backend.ts';
import type { ScanCursor } from '#core/mvcc/overlay.ts';
import type { Snapshot } from '#core/mvcc/snapshot.ts';
import type { Job } from '#core/ports/job.ts';
import type { DatabaseWriter } from './database-writer.ts';

/** etcd's buckets in name order, each with the corresponding table. */
export const BUCKETS: readonly { readonly name: string; readonly table: Table }[] = [
  { name: 'alarm', table: 'alarm' },
  { name: 'auth', table: 'auth' },
  { name: 'authRoles', table: 'authRoles' },
  { name: 'authUsers', table: 'authUsers' },
  { name: 'cluster', table: 'cluster' },
  { name: 'key', table: 'rev' },
  { name: 'lease', table: 'lease' },
  { name: 'members', table: 'members' },
  { name: 'members_removed', table: 'membersRemoved' },
  { name: 'meta', table: 'meta' },
];

/** Rows of bucket `meta`, by name. Rows of table `meta` that etcd does not know are omitted. */
export type MetaRows = ReadonlyMap<string, Uint8Array>;

/** Rows that are copied from table `meta` instead of being supplied by the caller. */
const META_KEPT = ['finishedCompactRev', 'scheduledCompactRev'];

/** The key of the row being copied. Its buffer is reused when the next key has the same length, as most do. */
class KeyCopy implements ValueVisitor {
  bytes: Uint8Array = EMPTY;

  take(bytes: Uint8Array, start: number, end: number): void {
    const length = end - start;
    if (this.bytes.length !== length) this.bytes = new Uint8Array(length);
    const key = this.bytes;
    for (let at = 0; at < length; at++) key[at] = bytes[start + at] as number;
  }
}

/** Adds the visited value to the database, under the copied key. */
class RowAdder implements ValueVisitor {
  readonly #writer: DatabaseWriter;
  readonly #key: KeyCopy;

  constructor(writer: DatabaseWriter, key: KeyCopy) {
    this.#writer = writer;
    this.#key = key;
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    this.#writer.add(this.#key.bytes, bytes.subarray(start, end));
  }
}

export class SnapshotJob implements Job<number> {
  readonly #snapshot: Snapshot;
  readonly #writer: DatabaseWriter;
  readonly #meta: MetaRows;
  #bucket = 0;
  #cursor: ScanCursor | undefined;
  readonly #key = new KeyCopy();
  readonly #row: RowAdder;
  #sizeBytes: number | undefined;

  /** Takes ownership of the pin, which close() releases. */
  constructor(snapshot: Snapshot, writer: DatabaseWriter, meta: MetaRows) {
    this.#snapshot = snapshot;
    this.#writer = writer;
    this.#meta = meta;
    this.#row = new RowAdder(writer, this.#key);
  }

  step(units: number): boolean {
    for (let left = units; left > 0;) {
      const bucket = BUCKETS[this.#bucket];
      if (bucket === undefined) {
        this.#sizeBytes = this.#writer.finish();
        return true;
      }
      const rows = this.#copyRows(bucket.name, bucket.table);
      if (rows === 0) this.#bucket++;
      left -= Math.max(rows, 1);
    }
    return false;
  }

  /** The size of the file in bytes. */
  result(): number {
    return must(this.#sizeBytes, 'size of an unfinished snapshot');
  }

  close(): void {
    this.#snapshot.release();
  }

  /** Returns their number; 0 when the bucket is complete. */
  #copyRows(name: string, table: Table): number {
    if (table === 'meta') {
      this.#copyMeta(name);
      return 0;
    }
    if (this.#cursor === undefined) {
      this.#writer.beginBucket(name);
      this.#cursor = this.#snapshot.cursor(table);
      if (!this.#cursor.seek(new Uint8Array(1))) return this.#end();
    } else if (!this.#cursor.next()) {
      return this.#end();
    }
    const rows = this.#cursor.visitShortRows(this.#writer);
    if (rows > 0) return rows;
    this.#cursor.visitKey(this.#key);
    const keyBytes = this.#key.bytes.length;
    if (this.#writer.isLayoutOnly) this.#writer.takeRow(EMPTY, 0, keyBytes, keyBytes + this.#cursor.valueBytes());
    else this.#cursor.visitValue(this.#row);
    return 1;
  }

  #end(): 0 {
    this.#cursor = undefined;
    this.#writer.endBucket();
    return 0;
  }

  #copyMeta(name: string): void {
    const rows = new Map(this.#meta);
    for (const key of META_KEPT) {
      const value = this.#snapshot.get('meta', utf8Encode(key));
      if (value !== undefined) rows.set(key, value);
    }
    this.#writer.beginBucket(name);
    const sorted = [...rows].map(([key, value]) => ({ key: utf8Encode(key), value }));
    for (const { key, value } of sorted.sort((a, b) => compareBytes(a.key, b.key))) this.#writer.add(key, value);
    this.#writer.endBucket();
  }
}
