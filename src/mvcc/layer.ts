/** Changed rows of all tables: what the write buffer is made of. */
import { EMPTY } from '../base/bytes.ts';
import type { Table } from './backend.ts';
import { mergeRows } from './merged-rows.ts';
import { PackedRows } from './packed-rows.ts';
import { RowMap } from './row-map.ts';
import type { RowSequence, SortedRows } from './sorted-rows.ts';

/**
 * A row's memory besides its bytes: its slot in the sort order, the object of a long value, and its commit instruction.
 */
const ROW_OVERHEAD_BYTES = 160;
const PACKED_OVERHEAD_BYTES = 8;
const REPLACED_OVERHEAD_BYTES = 8;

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

  /** A copy-on-write copy of a layer that set() has filled. For the restrictions see RowMap.fork. */
  fork(): Layer {
    const out = new Layer();
    for (const [table, rows] of this.tables) out.tables.set(table, (rows as RowMap).fork());
    out.rows = this.rows;
    out.bytes = this.bytes;
    return out;
  }

  /** A new layer with the rows of both; `this` wins. */
  over(older: Layer): Layer {
    const out = new Layer();
    for (const table of new Set([...this.tables.keys(), ...older.tables.keys()])) {
      for (const rows = rowsOf([this, older], table); rows.live; rows.next()) out.set(table, rows.key, rows.value);
    }
    return out;
  }
}

/** The newest row of each key of a table, deleted ones included. `layers` are newest first. */
export function rowsOf(layers: readonly Layer[], table: Table): RowSequence {
  const cursors = layers.flatMap(({ tables }) => tables.get(table)?.cursor() ?? []);
  for (const cursor of cursors) cursor.seek(EMPTY);
  return mergeRows(cursors);
}
