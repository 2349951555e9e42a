/** Rows in memory over rows in the backend: what the write buffer and its snapshots read through. */
import { assert } from '../base/assert.ts';
import { compareBytes } from '../base/bytes.ts';
import type { ValueVisitor, Cursor, Reader, RowVisitor, Table } from './backend.ts';
import type { Layer } from './layer.ts';
import type { RowCursor } from './sorted-rows.ts';
import { DELETED } from './row-bytes.ts';

/** A pooled cursor. Close it, or the view accumulates cursors. */
export interface ScanCursor extends Required<Cursor> {
  /** Call once. The cursor must not be used afterwards, but bytes taken from it stay valid. */
  close(): void;
}

export interface ScanReader extends Reader {
  cursor(table: Table): ScanCursor;
}

/** Reuses a view's cursors, because the view keeps every cursor that it creates until the view is closed. */
export class CursorPool {
  readonly #view: Reader;
  readonly #idle = new Map<Table, Cursor[]>();

  constructor(view: Reader) {
    this.#view = view;
  }

  take(table: Table): Cursor {
    return this.#idle.get(table)?.pop() ?? this.#view.cursor(table);
  }

  giveBack(table: Table, cursor: Cursor): void {
    const idle = this.#idle.get(table);
    if (idle === undefined) this.#idle.set(table, [cursor]);
    else idle.push(cursor);
  }
}

/** Reads a stack of layers, newest first, over a base. */
export class LayeredReader implements ScanReader {
  readonly layers: readonly Layer[];
  readonly #base: Reader;
  readonly #cursors: CursorPool;

  constructor(layers: readonly Layer[], base: Reader, cursors: CursorPool) {
    this.layers = layers;
    this.#base = base;
    this.#cursors = cursors;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    for (const layer of this.layers) {
      const value = layer.tables.get(table)?.get(key);
      if (value !== undefined) return value === DELETED ? undefined : value;
    }
    return this.#base.get(table, key);
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    for (const layer of this.layers) {
      const value = layer.tables.get(table)?.get(key);
      if (value === undefined) continue;
      if (value === DELETED) return false;
      visitor.take(value, 0, value.length);
      return true;
    }
    return this.#base.visit(table, key, visitor);
  }

  cursor(table: Table): ScanCursor {
    const overlays: RowCursor[] = [];
    for (const layer of this.layers) {
      const rows = layer.tables.get(table);
      if (rows !== undefined) overlays.push(rows.cursor());
    }
    return new OverlayCursor(overlays, table, this.#cursors);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    let bound = before;
    for (;;) {
      let found = this.#base.last(table, bound);
      // Oldest first, and >=: of equal keys the newest layer's row wins.
      for (let i = this.layers.length - 1; i >= 0; i--) {
        const candidate = this.layers[i]?.tables.get(table)?.last(bound);
        if (candidate === undefined) continue;
        if (found === undefined || compareBytes(candidate.key, found.key) >= 0) found = candidate;
      }
      if (found === undefined || found.value !== DELETED) return found;
      bound = found.key;
    }
  }
}

/** Merges the cursors of layers, newest first, with the base's: of equal keys the newest wins, deleted rows are passed. */
class OverlayCursor implements ScanCursor {
  readonly #overlays: readonly RowCursor[];
  readonly #table: Table;
  readonly #pool: CursorPool;
  readonly #base: Cursor;
  #closed = false;
  #baseLive = false;
  /** The layer whose row is the current one; undefined when it is the base's. */
  #current: RowCursor | undefined;
  /** Whether any overlay cursor is live; if not, the base alone is left. */
  #overlayLive = false;

  constructor(overlays: readonly RowCursor[], table: Table, pool: CursorPool) {
    this.#overlays = overlays;
    this.#table = table;
    this.#pool = pool;
    this.#base = pool.take(table);
  }

  close(): void {
    assert(!this.#closed, 'cursor closed twice');
    this.#closed = true;
    this.#pool.giveBack(this.#table, this.#base);
  }

  get key(): Uint8Array {
    return this.#current === undefined ? this.#base.key : this.#current.key;
  }

  get value(): Uint8Array {
    return this.#current === undefined ? this.#base.value : this.#current.value;
  }

  visitValue(visitor: ValueVisitor): void {
    if (this.#current === undefined) {
      this.#base.visitValue(visitor);
      return;
    }
    const { value } = this.#current;
    visitor.take(value, 0, value.length);
  }

  visitKey(visitor: ValueVisitor): void {
    if (this.#current === undefined) this.#base.visitKey(visitor);
    else visitor.take(this.#current.key, 0, this.#current.key.length);
  }

  visitShortRows(visitor: RowVisitor, before?: Uint8Array): number {
    if (this.#current !== undefined) return 0;
    const overlaid = this.#overlayLive ? this.#least()?.key : undefined;
    const isEarlier = overlaid !== undefined && (before === undefined || compareBytes(overlaid, before) < 0);
    return this.#base.visitShortRows?.(visitor, isEarlier ? overlaid : before) ?? 0;
  }

  valueBytes(): number {
    return (this.#current === undefined ? this.#base.valueBytes?.() : undefined) ?? this.value.length;
  }

  compareKey(key: Uint8Array): number {
    return this.#current === undefined ? this.#base.compareKey(key) : compareBytes(this.#current.key, key);
  }

  seek(key: Uint8Array): boolean {
    assert(!this.#closed, 'closed cursor used');
    if (this.#overlays.length === 0) return this.#base.seek(key);
    for (const overlay of this.#overlays) overlay.seek(key);
    this.#baseLive = this.#base.seek(key);
    return this.#settle();
  }

  next(): boolean {
    assert(!this.#closed, 'closed cursor used');
    if (!this.#overlayLive) return this.#base.next();
    if (this.#current === undefined) this.#baseLive = this.#base.next();
    else this.#pass(this.#current.key);
    return this.#settle();
  }

  /** Positions the cursor on the first visible row at or after the positions of its sources. */
  #settle(): boolean {
    for (;;) {
      const overlay = this.#least();
      this.#current = undefined;
      this.#overlayLive = overlay !== undefined;
      if (overlay === undefined) return this.#baseLive;
      if (this.#baseLive && this.#base.compareKey(overlay.key) < 0) return true;
      if (overlay.value !== DELETED) {
        this.#current = overlay;
        return true;
      }
      const end = overlay.deletedUntil;
      if (end === undefined) this.#pass(overlay.key);
      else this.#jump(overlay, end);
    }
  }

  /** Moves this layer, the older ones and the base past a range that the layer deletes entirely. */
  #jump(from: RowCursor, end: Uint8Array): void {
    for (const overlay of this.#overlays.slice(this.#overlays.indexOf(from))) {
      if (overlay.live && compareBytes(overlay.key, end) < 0) overlay.seek(end);
    }
    if (this.#baseLive && this.#base.compareKey(end) < 0) this.#baseLive = this.#base.seek(end);
  }

  /** The newest of the overlays that stand on the smallest key. */
  #least(): RowCursor | undefined {
    let least: RowCursor | undefined;
    for (const overlay of this.#overlays) {
      if (overlay.live && (least === undefined || compareBytes(overlay.key, least.key) < 0)) least = overlay;
    }
    return least;
  }

  /** Moves every source that stands on `key` past it. */
  #pass(key: Uint8Array): void {
    for (const overlay of this.#overlays) if (overlay.live && compareBytes(overlay.key, key) === 0) overlay.next();
    if (this.#baseLive && this.#base.compareKey(key) === 0) this.#baseLive = this.#base.next();
  }
}
