/** Access to the rows of a data file, through either LMDB or our own page reader. Keys are within LMDB's length limit. */
import type { ValueVisitor } from '#core/mvcc/backend.ts';
import type { StoredTable } from './environment.ts';

/** A cursor over one stored table. It must not be used after its view is closed. */
export interface StoredCursor {
  /** Length of the current row's key; 0: on no row. */
  readonly keyBytes: number;
  /** To the first row with key >= `key`. */
  seek(key: Uint8Array): boolean;
  /** To the last row with key < `key`; the last of all for an empty key. */
  seekBefore(key: Uint8Array): boolean;
  /** To the next row. Only after `seek`. */
  next(): boolean;
  startsWith(prefix: Uint8Array): boolean;
  isOn(key: Uint8Array): boolean;
  compareKey(key: Uint8Array): number;
  visitKey(visitor: ValueVisitor): void;
  takeKey(): Uint8Array;
  takeValue(): Uint8Array;
  visitValue(visitor: ValueVisitor): void;
}

export interface StoredRows {
  create(table: StoredTable): StoredCursor;
  /** Returns a shared cursor, for one seek and an immediate read. The next caller gets the same cursor. */
  scratch(table: StoredTable): StoredCursor;
  get(table: StoredTable, key: Uint8Array): Uint8Array | undefined;
}
