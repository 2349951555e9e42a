/**
 * Selects the next journal rows that a commit moves into the tables. Each commit takes a slice in key order, so that a
 * checkpoint causes no burst of writes.
 */
import { EMPTY } from '#core/base/bytes.ts';
import type { Table } from '#core/mvcc/backend.ts';
import type { Layer } from '#core/mvcc/layer.ts';
import type { RowCursor, RowSequence } from '#core/mvcc/sorted-rows.ts';

/** The first row that is not written yet. `table` is a position in Layer.tables. */
export interface CheckpointPosition {
  readonly table: number;
  readonly key: Uint8Array;
}

export const CHECKPOINT_START: CheckpointPosition = { table: 0, key: EMPTY };

export interface CheckpointSlice {
  readonly rows: ReadonlyMap<Table, RowSequence>;
  /** undefined: the slice completes the checkpoint. */
  readonly next: CheckpointPosition | undefined;
}

/** Up to `rowsMax` rows, from a position on. */
export function checkpointSlice(layer: Layer, from: CheckpointPosition, rowsMax: number): CheckpointSlice {
  const rows = new Map<Table, RowSequence>();
  let left = rowsMax;
  for (const [at, [table, sorted]] of [...layer.tables].entries()) {
    if (at < from.table) continue;
    const start = at === from.table ? from.key : EMPTY;
    const end = sorted.cursor();
    let count = 0;
    for (end.seek(start); end.live && count < left; end.next()) count++;
    rows.set(table, new CountedRows(sorted.cursor(), start, count));
    left -= count;
    if (end.live) return { rows, next: { table: at, key: end.key } };
  }
  return { rows, next: undefined };
}

class CountedRows implements RowSequence {
  readonly #cursor: RowCursor;
  #left: number;

  constructor(cursor: RowCursor, start: Uint8Array, count: number) {
    cursor.seek(start);
    this.#cursor = cursor;
    this.#left = count;
  }

  get live(): boolean {
    return this.#left > 0;
  }

  get key(): Uint8Array {
    return this.#cursor.key;
  }

  get value(): Uint8Array {
    return this.#cursor.value;
  }

  next(): boolean {
    this.#cursor.next();
    return --this.#left > 0;
  }
}
