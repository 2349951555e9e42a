/**
 * Reads rows of table `rev` that follow each other. Objects that were written one after the other are mostly read so, and the next row is
 * found in a fraction of the time that a search takes.
 */
import { getUint32BE } from '../../base/bytes.ts';
import { REVISION_BYTES } from '../../mvcc/revision.ts';
import type { RawCursor, RawCursors } from './native/raw-cursor.ts';

export class NextRows {
  readonly #cursors: RawCursors;
  #cursor: RawCursor | undefined;
  /** Asked for last. */
  #last: Uint8Array | undefined;
  /** The cursor is on the row of #last. */
  #isOnLast = false;

  constructor(cursors: RawCursors) {
    this.#cursors = cursors;
  }

  /** The cursor on the row of `key`, where that may follow the one that was asked for last; undefined: it is to be searched for. */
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

/** Whether `key` may be the row behind `last`: of the same revision or of the next one. Where it is not, nothing is lost but time. */
function follows(last: Uint8Array, key: Uint8Array): boolean {
  if (last.length !== REVISION_BYTES || key.length !== REVISION_BYTES) return false;
  const step = getUint32BE(key, 4) - getUint32BE(last, 4);
  return step === 1 || (step === 0 && getUint32BE(key, 13) === getUint32BE(last, 13) + 1);
}
