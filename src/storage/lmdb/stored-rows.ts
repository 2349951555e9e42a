/** What the rows of a data file are read through: LMDB itself, or the pages of its file. Keys are no longer than LMDB allows. */
import type { ValueVisitor } from '../../mvcc/backend.ts';
import type { StoredTable } from './environment.ts';

/** Moves over the rows of one stored table. Not used once what it came from is closed. */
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
  /** For one seek and what is taken at once: the same cursor is given to the next caller. */
  scratch(table: StoredTable): StoredCursor;
  get(table: StoredTable, key: Uint8Array): Uint8Array | undefined;
}
