/** Iterates over the rows of etcd's buckets, as puts into the corresponding tables. */
import { EMPTY } from '#core/base/bytes.ts';
import type { Table } from '#core/mvcc/backend.ts';
import { DatabaseError, type DatabaseReader } from './database-reader.ts';
import type { LeafPage } from './pages.ts';
import { BUCKETS } from './snapshot-job.ts';

export class BucketRows {
  table: Table = 'rev';
  key = EMPTY;
  value = EMPTY;
  readonly #reader: DatabaseReader;
  readonly #buckets: ReadonlyMap<string, Uint8Array>;
  /** Number of buckets started. */
  #begun = 0;
  #leaves: Iterator<LeafPage> = [][Symbol.iterator]();
  #leaf: LeafPage | undefined;
  #row = 0;

  /** Throws DatabaseError. */
  constructor(reader: DatabaseReader) {
    this.#reader = reader;
    this.#buckets = reader.buckets();
    if (!this.#buckets.has('key') || !this.#buckets.has('meta')) throw new DatabaseError('not a database of etcd');
  }

  get doneShare(): number {
    return this.#reader.pagesRead / this.#reader.pages;
  }

  next(): boolean {
    while (this.#leaf === undefined || this.#row === this.#leaf.count) if (!this.#nextLeaf()) return false;
    const row = this.#row++;
    this.key = this.#leaf.key(row);
    this.value = this.#leaf.value(row);
    return true;
  }

  #nextLeaf(): boolean {
    this.#row = 0;
    const { done, value } = this.#leaves.next();
    this.#leaf = done === true ? undefined : value;
    return done !== true || this.#nextBucket();
  }

  #nextBucket(): boolean {
    const next = BUCKETS[this.#begun];
    if (next === undefined) return false;
    this.#begun++;
    this.table = next.table;
    const bucket = this.#buckets.get(next.name);
    this.#leaves = (bucket === undefined ? [] : this.#reader.leaves(bucket))[Symbol.iterator]();
    return true;
  }
}
