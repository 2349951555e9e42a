/** Finds a row of table `rev` in table `hist`. A hash does so for many rows, so nothing of it is copied. */
import { EMPTY } from '../base/bytes.ts';
import type { ValueVisitor, Cursor } from './backend.ts';
import { SUB_MAX, histKey } from './key-index.ts';
import { keyOf } from './key-value.ts';
import { Revision } from './revision.ts';

class HistKeyTaker implements ValueVisitor {
  main = 0;
  key: Uint8Array = EMPTY;

  take(bytes: Uint8Array, start: number, end: number): void {
    this.key = histKey(keyOf(bytes, start, end), this.main, SUB_MAX);
  }
}

export class RowVersion extends Revision {
  readonly #taker = new HistKeyTaker();

  /** Where in `hist` the version of the row's key at that main revision would be. */
  at(row: Cursor, main: number): Uint8Array {
    const taker = this.#taker;
    taker.main = main;
    row.visitValue(taker);
    return taker.key;
  }
}
