/**
 * A filter that says whether a version may have been replaced by a later one, which saves a search per version. One
 * scan of table `hist` marks the replaced versions in a fixed-size bitmap. Versions share bits, so there are false
 * positives but no false negatives.
 */
import type { ValueVisitor } from './backend.ts';
import { HIST_INVERTED_BYTES, histMain, histSub } from './key-index.ts';
import type { ScanReader } from './overlay.ts';

const BITS = 2 ** 22;
/** Spreads the changes of one revision over the bitmap. */
const SUB_FACTOR = 40_503;

export class ReplacedVersions implements ValueVisitor {
  readonly #replacedBy: number;
  readonly #lastMarked: number;
  readonly #bits = new Uint8Array(BITS / 8);
  /** Rows before this are done. */
  #position: Uint8Array = new Uint8Array([0]);
  /** The escaped user key of the row before, in the first #keyBytes. That is 0 where the row was too new to count. */
  #key = new Uint8Array(256);
  #keyBytes = 0;
  isComplete = false;

  /** Marks the versions up to main revision `lastMarked` that one up to `replacedBy` has replaced. */
  constructor(lastMarked: number, replacedBy: number) {
    this.#lastMarked = lastMarked;
    this.#replacedBy = replacedBy;
  }

  /** Visits up to `units` rows, and returns how many. Writes may come between two calls, because their versions are too new to count. */
  work(reader: ScanReader, units: number): number {
    const rows = reader.cursor('hist');
    let isRow = rows.seek(this.#position);
    let done = 0;
    for (; isRow && done < units; done++) {
      rows.visitKey(this);
      isRow = rows.next();
    }
    if (isRow) this.#position = rows.key;
    else this.isComplete = true;
    rows.close();
    return done;
  }

  mayHave(main: number, sub: number): boolean {
    const bit = bitOf(main, sub);
    return ((this.#bits[bit >>> 3] as number) & (1 << (bit & 7))) !== 0;
  }

  /** The versions of a key come newest first. */
  take(bytes: Uint8Array, start: number, end: number): void {
    const main = histMain(bytes, end);
    if (main > this.#replacedBy) {
      this.#keyBytes = 0;
      return;
    }
    const isSameKey = this.#goTo(bytes, start, end - HIST_INVERTED_BYTES - start);
    if (!isSameKey || main > this.#lastMarked) return;
    const bit = bitOf(main, histSub(bytes, end));
    this.#bits[bit >>> 3] = (this.#bits[bit >>> 3] as number) | (1 << (bit & 7));
  }

  /** Keeps the key, and returns whether it is the one that was kept before. */
  #goTo(bytes: Uint8Array, start: number, length: number): boolean {
    if (length > this.#key.length) this.#key = new Uint8Array(2 * length);
    const key = this.#key;
    let at = 0;
    while (at < length && key[at] === bytes[start + at]) at++;
    const isSame = at === length && length === this.#keyBytes;
    for (; at < length; at++) key[at] = bytes[start + at] as number;
    this.#keyBytes = length;
    return isSame;
  }
}

function bitOf(main: number, sub: number): number {
  return (main + Math.imul(sub, SUB_FACTOR)) & (BITS - 1);
}
