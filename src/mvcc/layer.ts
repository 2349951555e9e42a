/** Changed rows of all tables: what the write buffer is made of. */
import { compareBytes } from '../base/bytes.ts';
import type { Table } from './backend.ts';
import { PackedRows } from './packed-rows.ts';
import { DELETED } from './row-bytes.ts';
import { RowMap } from './row-map.ts';
import type { SortedRows } from './sorted-rows.ts';

/**
 * A row's memory besides its bytes: its slot in the sort order, the object of a long value, and its commit instruction.
 */
const ROW_OVERHEAD_BYTES = 160;
const PACKED_OVERHEAD_BYTES = 8;
const REPLACED_OVERHEAD_BYTES = 8;

const NO_ROWS: SortedRows = new PackedRows();

export class Layer {
  readonly tables = new Map<Table, SortedRows>();
  /** How many rows, and about how many bytes they hold. */
  rows = 0;
  bytes = 0;

  set(table: Table, key: Uint8Array, value: Uint8Array): void {
    let map = this.tables.get(table) as RowMap | undefined;
    if (map === undefined) {
      map = new RowMap();
      this.tables.set(table, map);
    }
    const isNew = map.set(key, value);
    if (isNew) this.rows++;
    // The row that is replaced stays in memory.
    this.bytes += key.length + value.length + (isNew ? ROW_OVERHEAD_BYTES : REPLACED_OVERHEAD_BYTES);
  }

  /**
   * Appends a copy of the row. Returns false if it does not sort after all rows of its table. A layer that is filled
   * this way uses a fraction of the memory, and must not be used with set().
   */
  append(table: Table, key: Uint8Array, value: Uint8Array): boolean {
    let packed = this.tables.get(table) as PackedRows | undefined;
    if (packed === undefined) {
      packed = new PackedRows();
      this.tables.set(table, packed);
    }
    if (!packed.append(key, value)) return false;
    this.rows++;
    this.bytes += key.length + value.length + PACKED_OVERHEAD_BYTES;
    return true;
  }

  /** Only for layers that append has filled: see PackedRows. */
  noteDeleted(table: Table, first: Uint8Array, last: Uint8Array): void {
    (this.tables.get(table) as PackedRows | undefined)?.noteDeleted(first, last);
  }

  /** A new layer with the rows of both; `this` wins. */
  over(older: Layer): Layer {
    const out = new Layer();
    for (const table of new Set([...this.tables.keys(), ...older.tables.keys()])) {
      const [newerRows, olderRows] = [this.tables.get(table) ?? NO_ROWS, older.tables.get(table) ?? NO_ROWS];
      mergeInOrder(newerRows, olderRows, (key, value) => out.set(table, key, value));
    }
    return out;
  }
}

function mergeInOrder(newer: SortedRows, older: SortedRows, add: (key: Uint8Array, value: Uint8Array) => void): void {
  const a = newer.cursor();
  const b = older.cursor();
  // A key is never empty, so both begin at their first row.
  a.seek(DELETED);
  b.seek(DELETED);
  while (a.live || b.live) {
    const order = !a.live ? 1 : !b.live ? -1 : compareBytes(a.key, b.key);
    if (order <= 0) add(a.key, a.value);
    else add(b.key, b.value);
    if (order <= 0) a.next();
    if (order >= 0) b.next();
  }
}
