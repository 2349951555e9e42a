/**
 * A layer is a sorted in-memory set of changed rows, used by the write buffer, stages and the index journal. A reader
 * stacks layers over a backend, newest first (overlay.ts). A deleted row stays in its layer with the value DELETED, so
 * that it hides the rows below.
 *
 * Readers see only Layer. A writer chooses MapLayer for rows in any order, or AppendLayer for rows in key order.
 */
import { EMPTY } from '../base/bytes.ts';
import { isDataTable, type Table } from './backend.ts';
import { mergeRows } from './merged-rows.ts';
import { PackedRows } from './packed-rows.ts';
import { RowMap } from './row-map.ts';
import type { RowSequence, SortedRows } from './sorted-rows.ts';
import { DELETED } from './row-bytes.ts';

/**
 * A row's memory besides its bytes: its slot in the sort order, the object of a long value, and its commit instruction.
 */
const ROW_OVERHEAD_BYTES = 160;
const PACKED_OVERHEAD_BYTES = 8;
const REPLACED_OVERHEAD_BYTES = 8;
/** A stored row's offset and key length. */
const STORED_OVERHEAD_BYTES = 8;

export interface Layer {
  readonly tables: ReadonlyMap<Table, SortedRows>;
  readonly rows: number;
  /** Approximate memory use. */
  readonly bytes: number;
  /** About how much the rows will add to Backend.dataBytes. Deletions are not subtracted. */
  readonly dataBytes: number;
}

export class MapLayer implements Layer {
  readonly tables = new Map<Table, RowMap>();
  rows = 0;
  bytes = 0;
  dataBytes = 0;

  set(table: Table, key: Uint8Array, value: Uint8Array): void {
    let map = this.tables.get(table);
    if (map === undefined) {
      map = new RowMap();
      this.tables.set(table, map);
    }
    const isNew = map.set(key, value);
    if (isNew) {
      this.rows++;
      this.dataBytes += dataBytesOf(table, key, value);
    }
    // The row that is replaced stays in memory.
    this.bytes += key.length + value.length + (isNew ? ROW_OVERHEAD_BYTES : REPLACED_OVERHEAD_BYTES);
  }

  /** A copy-on-write copy. For the restrictions see RowMap.fork. */
  fork(): MapLayer {
    const out = new MapLayer();
    for (const [table, rows] of this.tables) out.tables.set(table, rows.fork());
    out.rows = this.rows;
    out.bytes = this.bytes;
    out.dataBytes = this.dataBytes;
    return out;
  }
}

/** Uses a fraction of a MapLayer's memory. */
export class AppendLayer implements Layer {
  readonly tables = new Map<Table, PackedRows>();
  rows = 0;
  bytes = 0;
  dataBytes = 0;

  /** Appends a copy of the row. Returns false if it does not sort after all rows of its table. */
  append(table: Table, key: Uint8Array, value: Uint8Array): boolean {
    let packed = this.tables.get(table);
    if (packed === undefined) {
      packed = new PackedRows();
      this.tables.set(table, packed);
    }
    if (!packed.append(key, value)) return false;
    this.rows++;
    this.bytes += key.length + value.length + PACKED_OVERHEAD_BYTES;
    this.dataBytes += dataBytesOf(table, key, value);
    return true;
  }

  /** Lets scans skip a range in which every key is deleted: see PackedRows. */
  noteDeleted(table: Table, first: Uint8Array, last: Uint8Array): void {
    this.tables.get(table)?.noteDeleted(first, last);
  }
}

function dataBytesOf(table: Table, key: Uint8Array, value: Uint8Array): number {
  return value !== DELETED && isDataTable(table) ? key.length + value.length + STORED_OVERHEAD_BYTES : 0;
}

/** A new layer with the rows of both; `newer` wins. */
export function mergeLayers(newer: Layer, older: Layer): Layer {
  const out = new MapLayer();
  for (const table of new Set([...newer.tables.keys(), ...older.tables.keys()])) {
    for (const rows = rowsOf([newer, older], table); rows.live; rows.next()) out.set(table, rows.key, rows.value);
  }
  return out;
}

/** The newest row of each key of a table, deleted ones included. `layers` are newest first. */
export function rowsOf(layers: readonly Layer[], table: Table): RowSequence {
  const cursors = layers.flatMap(({ tables }) => tables.get(table)?.cursor() ?? []);
  for (const cursor of cursors) cursor.seek(EMPTY);
  return mergeRows(cursors);
}
