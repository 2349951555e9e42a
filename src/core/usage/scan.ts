import { compareBytes, equalBytes, startsWithBytes, successor } from '../base/bytes.ts';
import { HistValue, histLowerBound, histUserKey } from '../mvcc/key-index.ts';
import type { ScanReader } from '../mvcc/overlay.ts';

/** `row` is the version's key in table `hist`. `value` is valid only during the call. */
export type VersionVisitor = (key: Uint8Array, row: Uint8Array, value: HistValue, isLive: boolean) => void;

/**
 * Visits every stored version under a prefix once, in key order. It reads only the index, and holds no snapshot between
 * its steps: it will see a change ahead of its position, and the caller must account for a change behind it.
 */
export class Scan {
  readonly prefix: Uint8Array;
  #isDone = false;
  /** The version visited last. undefined before the first and after the last. */
  #last: { readonly key: Uint8Array; readonly row: Uint8Array } | undefined;

  constructor(prefix: Uint8Array) {
    this.prefix = prefix;
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  /** Whether a new version of `key` is behind the position. The versions of a key are sorted newest first. */
  hasPassedKey(key: Uint8Array): boolean {
    return this.#isDone || (this.#last !== undefined && compareBytes(key, this.#last.key) <= 0);
  }

  hasPassedRow(row: Uint8Array): boolean {
    return this.#isDone || (this.#last !== undefined && compareBytes(row, this.#last.row) <= 0);
  }

  /** Whether the version visited last has this prefix. During a visit, that is the version before the visited one. */
  isWithin(prefix: Uint8Array): boolean {
    return this.#last !== undefined && startsWithBytes(this.#last.key, prefix);
  }

  /** Visits up to `rowsMax` versions. */
  step(reader: ScanReader, rowsMax: number, visit: VersionVisitor): void {
    const value = new HistValue();
    const cursor = reader.cursor('hist');
    try {
      let found = cursor.seek(this.#last === undefined ? histLowerBound(this.prefix) : successor(this.#last.row));
      for (let rows = 0; found; rows++, found = cursor.next()) {
        if (rows === rowsMax) return;
        const row = cursor.key;
        const key = histUserKey(row);
        if (!startsWithBytes(key, this.prefix)) break;
        cursor.visitValue(value);
        const isNewest = this.#last === undefined || !equalBytes(key, this.#last.key);
        // A restore marks its raised revision with a version of the empty key, which is not live.
        visit(key, row, value, isNewest && !value.isTombstone && key.length > 0);
        this.#last = { key, row };
      }
      this.#isDone = true;
      this.#last = undefined;
    } finally {
      cursor.close();
    }
  }
}
