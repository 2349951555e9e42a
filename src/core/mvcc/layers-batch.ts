/** A batch that reads the rows of layers in place, so creating it costs nothing, whatever its size. */
import type { Batch, Operations, Table } from './backend.ts';
import type { Layer } from './layer.ts';
import type { RowCursor, SortedRows } from './sorted-rows.ts';
import { DELETED } from './row-bytes.ts';

export class LayersBatch implements Batch {
  readonly size: number;
  readonly layers: readonly Layer[];
  readonly isAwaited: (() => boolean) | undefined;
  /** In the order in which they are written: of equal keys the newest layer's row comes last. */
  readonly #parts: readonly TableRows[];

  /** `layers`, newest first, must not change as long as the batch is used. */
  constructor(layers: readonly Layer[], isAwaited?: () => boolean) {
    this.layers = layers;
    this.isAwaited = isAwaited;
    this.size = layers.reduce((sum, layer) => sum + layer.rows, 0);
    this.#parts = layers.toReversed().flatMap(({ tables }) => [...tables].map(([table, rows]) => ({ table, rows })));
  }

  operations(): Operations {
    return new LayersOperations(this.#parts);
  }
}

interface TableRows {
  readonly table: Table;
  readonly rows: SortedRows;
}

class LayersOperations implements Operations {
  readonly #parts: readonly TableRows[];
  #at = -1;
  /** Walks over the part that #at is on. */
  #cursor: RowCursor | undefined;

  constructor(parts: readonly TableRows[]) {
    this.#parts = parts;
  }

  get table(): Table {
    return (this.#parts[this.#at] as TableRows).table;
  }

  get key(): Uint8Array {
    return (this.#cursor as RowCursor).key;
  }

  get value(): Uint8Array | undefined {
    const { value } = this.#cursor as RowCursor;
    return value === DELETED ? undefined : value;
  }

  next(): boolean {
    if (this.#cursor?.next() === true) return true;
    for (;;) {
      const part = this.#parts[++this.#at];
      if (part === undefined) return false;
      this.#cursor = part.rows.cursor();
      // A key is never empty, so this is the first row.
      if (this.#cursor.seek(DELETED)) return true;
    }
  }
}
