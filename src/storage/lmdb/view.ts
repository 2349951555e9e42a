/** A read transaction of a data file as a BackendView. */
import { assert } from '../../base/assert.ts';
import type { BackendView, ValueVisitor, Cursor, Table } from '../../mvcc/backend.ts';
import { LmdbCursor } from './cursor.ts';
import type { Environment } from './environment.ts';
import { lastRow } from './last-row.ts';
import { getLong, isLongKey } from './long-keys.ts';
import { visitValue, nativeGet, takeValue, type NativeTxn } from './native/native.ts';
import { RawCursors, type RawCursor } from './native/raw-cursor.ts';
import { getUint32BE } from '../../base/bytes.ts';
import { REVISION_BYTES } from '../../mvcc/revision.ts';

export class LmdbView implements BackendView {
  readonly environment: Environment;
  readonly #txn: NativeTxn;
  readonly #cursors: RawCursors;
  readonly #nextRows: NextRows;
  readonly #closed: (view: LmdbView) => void;

  constructor(environment: Environment, closed: (view: LmdbView) => void) {
    this.environment = environment;
    this.#txn = environment.beginTxn();
    this.#cursors = new RawCursors(environment, this.#txn);
    this.#nextRows = new NextRows(this.#cursors);
    this.#closed = closed;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    assert(this.#cursors.open, 'view used after close');
    if (isLongKey(key)) return getLong(this.#cursors, table, key);
    if (key.length === 0) return undefined;
    const next = table === 'rev' ? this.#nextRows.find(key) : undefined;
    if (next !== undefined) return next.takeValue();
    const size = nativeGet(this.environment.table(table).address, this.#txn.address, key);
    return size === undefined ? undefined : takeValue(size);
  }

  lend(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    assert(this.#cursors.open, 'view used after close');
    if (isLongKey(key) || key.length === 0) {
      const value = this.get(table, key);
      if (value !== undefined) visitor.take(value, 0, value.length);
      return value !== undefined;
    }
    const next = table === 'rev' ? this.#nextRows.find(key) : undefined;
    if (next !== undefined) {
      next.visitValue(visitor);
      return true;
    }
    const size = nativeGet(this.environment.table(table).address, this.#txn.address, key);
    if (size !== undefined) visitValue(size, visitor);
    return size !== undefined;
  }

  cursor(table: Table): Cursor {
    return new LmdbCursor(this.#cursors, table);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    assert(this.#cursors.open, 'view used after close');
    return lastRow(this.#cursors, table, before);
  }

  close(): void {
    this.#cursors.close();
    this.environment.endTxn(this.#txn);
    this.#closed(this);
  }
}

// A fast path for consecutive rows of table `rev`. Objects are usually read in the order in which they were written,
// and advancing a cursor is much faster than a search.

class NextRows {
  readonly #cursors: RawCursors;
  #cursor: RawCursor | undefined;
  /** The key requested last. */
  #last: Uint8Array | undefined;
  /** The cursor is on the row of #last. */
  #isOnLast = false;

  constructor(cursors: RawCursors) {
    this.#cursors = cursors;
  }

  /** Returns the cursor on the row of `key` if that follows the previous key. On undefined, the caller must search. */
  find(key: Uint8Array): RawCursor | undefined {
    const last = this.#last;
    this.#last = key;
    if (last === undefined || !follows(last, key)) {
      this.#isOnLast = false;
      return undefined;
    }
    const cursor = (this.#cursor ??= this.#cursors.create('rev'));
    const isThere = this.#isOnLast ? cursor.next() : cursor.seek(key);
    this.#isOnLast = isThere && cursor.isOn(key);
    return this.#isOnLast ? cursor : undefined;
  }
}

/** Whether `key` may directly follow `last`, in the same revision or the next. A wrong guess only costs time. */
function follows(last: Uint8Array, key: Uint8Array): boolean {
  if (last.length !== REVISION_BYTES || key.length !== REVISION_BYTES) return false;
  const step = getUint32BE(key, 4) - getUint32BE(last, 4);
  return step === 1 || (step === 0 && getUint32BE(key, 13) === getUint32BE(last, 13) + 1);
}
