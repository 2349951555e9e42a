/** Finds a row of table `rev` in table `hist`. Compactions and hashes do so for nearly every row, so nothing of it is copied. */
import { EMPTY } from '../base/bytes.ts';
import type { ValueVisitor, Cursor } from './backend.ts';
import { SUB_MAX, histKey } from './key-index.ts';
import { keyOf } from './key-value.ts';
import { Revision } from './revision.ts';

class HistKeyTaker implements ValueVisitor {
  main = 0;
  sub = 0;
  key: Uint8Array = EMPTY;

  take(bytes: Uint8Array, start: number, end: number): void {
    this.key = histKey(keyOf(bytes, start, end), this.main, this.sub);
  }
}

export class RowVersion extends Revision {
  readonly #taker = new HistKeyTaker();

  /** The key in `hist` of the row that was read last, on which `row` still stands. */
  own(row: Cursor): Uint8Array {
    return this.#histKey(row, this.main, this.sub);
  }

  /** Where in `hist` the version before it would be. */
  before(row: Cursor): Uint8Array {
    return this.sub > 0 ? this.#histKey(row, this.main, this.sub - 1) : this.at(row, this.main - 1);
  }

  /** Where in `hist` the version of its key at that main revision would be. */
  at(row: Cursor, main: number): Uint8Array {
    return this.#histKey(row, main, SUB_MAX);
  }

  #histKey(row: Cursor, main: number, sub: number): Uint8Array {
    const taker = this.#taker;
    taker.main = main;
    taker.sub = sub;
    row.visitValue(taker);
    return taker.key;
  }
}
