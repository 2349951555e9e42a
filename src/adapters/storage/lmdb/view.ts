/** A read transaction of a data file as a BackendView. */
import { assert } from '#core/base/assert.ts';
import type { BackendView, ValueVisitor, Cursor, Table } from '#core/mvcc/backend.ts';
import type { Environment } from './environment.ts';
import { lastRow } from './last-row.ts';
import { getLong, isLongKey } from './long-keys.ts';
import { visitValue, nativeGet, takeValue, type NativeTxn } from './native/native.ts';
import { RawCursors } from './native/raw-cursor.ts';
import { PreloadingCursor } from './preloading-cursor.ts';

export class LmdbView implements BackendView {
  readonly environment: Environment;
  readonly #txn: NativeTxn;
  readonly #cursors: RawCursors;
  readonly #closed: (view: LmdbView) => void;
  readonly #coldFd: () => number | undefined;

  constructor(environment: Environment, closed: (view: LmdbView) => void, isCold: () => boolean) {
    this.#coldFd = () => (isCold() ? environment.fd : undefined);
    this.environment = environment;
    this.#txn = environment.beginTxn();
    this.#cursors = new RawCursors(environment, this.#txn);
    this.#closed = closed;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    assert(this.#cursors.open, 'view used after close');
    if (isLongKey(key)) return getLong(this.#cursors, table, key);
    if (key.length === 0) return undefined;
    const size = nativeGet(this.environment.table(table).address, this.#txn.address, key);
    return size === undefined ? undefined : takeValue(size);
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    assert(this.#cursors.open, 'view used after close');
    if (isLongKey(key) || key.length === 0) {
      const value = this.get(table, key);
      if (value !== undefined) visitor.take(value, 0, value.length);
      return value !== undefined;
    }
    const size = nativeGet(this.environment.table(table).address, this.#txn.address, key);
    if (size !== undefined) visitValue(size, visitor);
    return size !== undefined;
  }

  cursor(table: Table): Cursor {
    return new PreloadingCursor(this.#cursors, table, this.#coldFd);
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
