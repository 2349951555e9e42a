/**
 * A fast path for consecutive rows of table `rev`. Objects are usually read in the order in which they were written,
 * and advancing a cursor is much faster than a search.
 */
import { getUint32BE } from '../../base/bytes.ts';
import { REVISION_BYTES } from '../../mvcc/revision.ts';
import type { RawCursor, RawCursors } from './native/raw-cursor.ts';

export class NextRows {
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
