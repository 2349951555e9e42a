/** What layers hold: rows in key order, with DELETED for the value of a deleted one. */
export interface SortedRows {
  readonly size: number;
  get(key: Uint8Array): Uint8Array | undefined;
  /** Not positioned yet; invalid after the next change. */
  cursor(): RowCursor;
  /** The last row with key < `before` (undefined: the last row). */
  last(before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined;
}

/** Rows in key order, positioned on the first one that has not been passed. */
export interface RowSequence {
  /** Whether it stands on a row. */
  readonly live: boolean;
  /** The current row's key; to be read only while the cursor is live. */
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Goes to the next row; false at the end. */
  next(): boolean;
}

/** Moves over the rows of a layer in key order. */
export interface RowCursor extends RowSequence {
  /**
   * For a deleted row: the exclusive end of a range that is deleted in this layer and all below it; undefined if
   * unknown. It lets a scan skip many deleted keys at once.
   */
  readonly deletedUntil?: Uint8Array | undefined;
  /** Goes to the first row with key >= `key` and returns whether there is one. */
  seek(key: Uint8Array): boolean;
}
