/** KeyValues that are held in memory to be sorted by their values. Each is compared many times, so its value is looked for only once. */
import { EMPTY } from '../base/bytes.ts';
import type { Borrower } from './backend.ts';
import { valueOf } from './key-value.ts';

/** Blocks begin small, because most sorted ranges are short. */
const BLOCK_BYTES_MIN = 1024;
const BLOCK_BYTES_MAX = 64 * 1024;

export interface LoadedKeyValue {
  /** The encoded KeyValue. */
  readonly kv: Uint8Array;
  /** The first three bytes of its value as a number. They decide many comparisons without a look at memory that lies far away. */
  readonly lead: number;
  /** Its value is `length` bytes of `view`, from `start` on. */
  readonly view: DataView;
  readonly start: number;
  readonly length: number;
  /** Another one that was found to have the same value. Following these links never leads in a circle. */
  same: LoadedKeyValue | undefined;
}

/** Copies the KeyValues that it is lent end to end into blocks: memory of its own for each would cost more than sorting it. */
export class KeyValueLoader implements Borrower {
  last: LoadedKeyValue | undefined;
  #blockBytes = BLOCK_BYTES_MIN;
  #block = EMPTY;
  #view = new DataView(EMPTY.buffer);
  #used = 0;

  take(bytes: Uint8Array, start: number, end: number): void {
    const length = end - start;
    if (this.#used + length > this.#block.length) {
      this.#blockBytes = Math.min(2 * this.#blockBytes, BLOCK_BYTES_MAX);
      // A large one gets a block of its size, because the rest of a usual block might be too small for the next.
      this.#block = new Uint8Array(4 * length > this.#blockBytes ? length : this.#blockBytes);
      this.#view = new DataView(this.#block.buffer);
      this.#used = 0;
    }
    const kv = this.#block.subarray(this.#used, this.#used + length);
    kv.set(bytes.subarray(start, end));
    this.#used += length;
    const value = valueOf(kv);
    const lead = ((value[0] ?? 0) << 16) | ((value[1] ?? 0) << 8) | (value[2] ?? 0);
    this.last = { kv, lead, view: this.#view, start: value.byteOffset, length: value.length, same: undefined };
  }
}

/** As compareBytes of the two values. Equal values take longest to compare, so it remembers which are. */
export function compareValues(first: LoadedKeyValue, second: LoadedKeyValue): number {
  if (first.lead !== second.lead) return first.lead - second.lead;
  const a = representative(first);
  const b = representative(second);
  if (a === b) return 0;
  const difference = firstDifference(a.view, a.start, b.view, b.start, Math.min(a.length, b.length));
  if (difference !== 0) return difference;
  if (a.length === b.length) b.same = a;
  return a.length - b.length;
}

function firstDifference(a: DataView, aStart: number, b: DataView, bStart: number, length: number): number {
  let i = 0;
  while (i < length - 3 && a.getInt32(aStart + i, true) === b.getInt32(bStart + i, true)) i += 4;
  for (; i < length; i++) {
    const difference = a.getUint8(aStart + i) - b.getUint8(bStart + i);
    if (difference !== 0) return difference;
  }
  return 0;
}

/** The one that stands for all that are known to have this value (union-find, with path halving). */
function representative(loaded: LoadedKeyValue): LoadedKeyValue {
  let at = loaded;
  while (at.same !== undefined) {
    at.same = at.same.same ?? at.same;
    at = at.same;
  }
  return at;
}
