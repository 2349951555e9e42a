/** Reads the tables from which the indexes can be rebuilt. Damage to the indexes or their journal does not affect it. */
import { EMPTY } from '#core/base/bytes.ts';
import type { BackendView, Cursor, Table } from '#core/mvcc/backend.ts';
import type { SourceRows } from '../bbolt/fill-database.ts';
import { BUCKETS } from '../bbolt/snapshot-job.ts';
import { BlockView } from './block-view.ts';
import { readSums } from './journal.ts';

/** `file` is a view of the stored blocks, and `sizeBytes` its size. The rows throw DamagedDataError. */
export class VerifiedRows implements SourceRows {
  table: Table = 'meta';
  key = EMPTY;
  value = EMPTY;
  readonly #blocks: BlockView;
  readonly #sizeBytes: number;
  /** The tables that have not been started. */
  readonly #tables = BUCKETS.map(({ table }) => table);
  #cursor: Cursor | undefined;
  #readBytes = 0;

  constructor(file: BackendView, sizeBytes: number) {
    this.#blocks = new BlockView(file, readSums(file));
    this.#sizeBytes = sizeBytes;
  }

  get doneShare(): number {
    return this.#readBytes / this.#sizeBytes;
  }

  next(): boolean {
    let cursor = this.#cursor;
    for (let isRow = cursor?.next() === true; cursor === undefined || !isRow; isRow = cursor.seek(EMPTY)) {
      const table = this.#tables.shift();
      if (table === undefined) return false;
      this.table = table;
      cursor = this.#blocks.cursor(table);
    }
    this.#cursor = cursor;
    ({ key: this.key, value: this.value } = cursor);
    this.#readBytes += this.key.length + this.value.length;
    return true;
  }
}
