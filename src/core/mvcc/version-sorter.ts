/**
 * Sorts versions by key, and those of one key from newest to oldest: the order of table `hist`.
 *
 * The versions are packed into one buffer. A few key bytes and the version's number are combined into a 64-bit integer,
 * and V8 sorts arrays of those without a comparison callback. Ties are then sorted by the following key bytes.
 */
import { EMPTY, equalBytes } from '../base/bytes.ts';
import { POINTER_BYTES, putPointer, type KeyVersion } from './key-index.ts';

/** A pointer, and whether the version is a tombstone. */
const HEAD_BYTES = POINTER_BYTES + 1;
const FIRST_BYTES = 1024 * 1024;
const FIRST_VERSIONS = 16 * 1024;

/**
 * Key bytes per integer. Each is stored as its value plus one, so that a key sorts before the keys that it is a prefix
 * of.
 */
const DIGITS = 4;
const BASE = 257;
/** The lower 31 bits of the integer are the version's number, inverted: later ones come first. The digits take the 33 above. */
const NUMBERS = 0x8000_0000;
/** Up to this many versions are sorted by insertion sort. */
const FEW = 24;

/** Iterates over the sorted versions. Key and pointer are views that stay valid until the next `add`. */
export interface SortedVersions {
  /** False when there are no more. */
  next(): boolean;
  readonly key: Uint8Array;
  /** As in table `cur`. */
  readonly pointer: Uint8Array;
  readonly isTombstone: boolean;
  /** No later version of its key was added. */
  readonly isNewest: boolean;
}

export class VersionSorter {
  #bytes = new Uint8Array(FIRST_BYTES);
  /** starts[i] to starts[i + 1] is the version that was added as number i. */
  #starts = new Uint32Array(FIRST_VERSIONS);
  #count = 0;
  /** The numbers of the versions, sorted; undefined since more were added. */
  #order: Uint32Array | undefined;

  /** What the versions take in memory. */
  get bytes(): number {
    return this.#starts[this.#count] as number;
  }

  /** In the order of their revisions. The key is in `bytes` from `keyStart` to `keyEnd`, and is copied. */
  add(bytes: Uint8Array, keyStart: number, keyEnd: number, version: KeyVersion, isTombstone: boolean): void {
    const start = this.bytes;
    const end = start + HEAD_BYTES + keyEnd - keyStart;
    if (end > this.#bytes.length)
      this.#bytes = grown(this.#bytes, new Uint8Array(Math.max(end, 2 * this.#bytes.length)));
    if (this.#count + 2 > this.#starts.length)
      this.#starts = grown(this.#starts, new Uint32Array(2 * this.#starts.length));
    putPointer(this.#bytes, start, version);
    this.#bytes[start + POINTER_BYTES] = isTombstone ? 1 : 0;
    for (let from = keyStart, to = start + HEAD_BYTES; to < end; from++, to++) this.#bytes[to] = bytes[from] as number;
    this.#count++;
    this.#starts[this.#count] = end;
    this.#order = undefined;
  }

  /** Keeps the memory for the next versions. */
  clear(): void {
    this.#count = 0;
    this.#order = undefined;
  }

  sorted(): SortedVersions {
    if (this.#order === undefined) this.#order = this.#sort();
    return new InOrder(this.#bytes, this.#starts, this.#order);
  }

  #sort(): Uint32Array {
    const order = Uint32Array.from({ length: this.#count }, (_, index) => index);
    const integers = new BigUint64Array(this.#count);
    const open: Range[] = [{ from: 0, to: this.#count, depth: 0 }];
    for (let range = open.pop(); range !== undefined; range = open.pop()) {
      const { from, to } = range;
      if (to - from <= FEW) {
        this.#sortFew(order, range);
        continue;
      }
      const depth = this.#commonDepth(order, range);
      const words = new Uint32Array(integers.buffer, 8 * from, 2 * (to - from));
      this.#fill(words, order, { from, to, depth });
      integers.subarray(from, to).sort();
      for (let i = from; i < to; i++) order[i] = numberOf(words, i - from);
      pushAlike(open, words, { from, to, depth });
    }
    return order;
  }

  /** How many of their first bytes all keys of a range share. */
  #commonDepth(order: Uint32Array, { from, to, depth }: Range): number {
    const [bytes, starts] = [this.#bytes, this.#starts];
    const first = order[from] as number;
    const base = (starts[first] as number) + HEAD_BYTES;
    let common = (starts[first + 1] as number) - base;
    for (let i = from + 1; i < to && common > depth; i++) {
      const index = order[i] as number;
      const start = (starts[index] as number) + HEAD_BYTES;
      common = Math.min(common, (starts[index + 1] as number) - start);
      let at = depth;
      while (at < common && bytes[base + at] === bytes[start + at]) at++;
      common = at;
    }
    return Math.max(common, depth);
  }

  /** The integers to sort, as pairs of words: the lower one first, as on every processor that Node runs on. */
  #fill(words: Uint32Array, order: Uint32Array, { from, to, depth }: Range): void {
    const [bytes, starts] = [this.#bytes, this.#starts];
    for (let i = from; i < to; i++) {
      const index = order[i] as number;
      const end = starts[index + 1] as number;
      let at = (starts[index] as number) + HEAD_BYTES + depth;
      let digits = 0;
      for (const stop = at + DIGITS; at < stop; at++)
        digits = digits * BASE + (at < end ? (bytes[at] as number) + 1 : 0);
      const word = 2 * (i - from);
      words[word] = (digits % 2) * NUMBERS + (NUMBERS - 1 - index);
      words[word + 1] = Math.floor(digits / 2);
    }
  }

  #sortFew(order: Uint32Array, { from, to, depth }: Range): void {
    for (let i = from + 1; i < to; i++) {
      const index = order[i] as number;
      let at = i;
      for (; at > from && this.#isBefore(index, order[at - 1] as number, depth); at--)
        order[at] = order[at - 1] as number;
      order[at] = index;
    }
  }

  #isBefore(a: number, b: number, depth: number): boolean {
    const [bytes, starts] = [this.#bytes, this.#starts];
    let [atA, atB] = [(starts[a] as number) + HEAD_BYTES + depth, (starts[b] as number) + HEAD_BYTES + depth];
    const [endA, endB] = [starts[a + 1] as number, starts[b + 1] as number];
    while (atA < endA && atB < endB) {
      const difference = (bytes[atA++] as number) - (bytes[atB++] as number);
      if (difference !== 0) return difference < 0;
    }
    return endA - atA === endB - atB ? a > b : endA === atA;
  }
}

class InOrder implements SortedVersions {
  key = EMPTY;
  pointer = EMPTY;
  isTombstone = false;
  isNewest = false;
  readonly #bytes: Uint8Array;
  readonly #starts: Uint32Array;
  readonly #order: Uint32Array;
  #at = 0;

  constructor(bytes: Uint8Array, starts: Uint32Array, order: Uint32Array) {
    this.#bytes = bytes;
    this.#starts = starts;
    this.#order = order;
  }

  next(): boolean {
    if (this.#at === this.#order.length) return false;
    const index = this.#order[this.#at] as number;
    const [start, end] = [this.#starts[index] as number, this.#starts[index + 1] as number];
    const before = this.key;
    this.key = this.#bytes.subarray(start + HEAD_BYTES, end);
    this.pointer = this.#bytes.subarray(start, start + POINTER_BYTES);
    this.isTombstone = this.#bytes[start + POINTER_BYTES] === 1;
    this.isNewest = this.#at === 0 || !equalBytes(before, this.key);
    this.#at++;
    return true;
  }
}

/** Versions whose keys are alike up to `depth`. */
interface Range {
  readonly from: number;
  readonly to: number;
  readonly depth: number;
}

function numberOf(words: Uint32Array, at: number): number {
  return NUMBERS - 1 - ((words[2 * at] as number) % NUMBERS);
}

/** Pushes the subranges of a sorted range that still need sorting: those with equal digits whose keys are longer. */
function pushAlike(open: Range[], words: Uint32Array, { from, to, depth }: Range): void {
  const digitsOf = (at: number): number =>
    (words[2 * at + 1] as number) * 2 + ((words[2 * at] as number) >= NUMBERS ? 1 : 0);
  let start = 0;
  let digits = digitsOf(0);
  for (let at = 1; at <= to - from; at++) {
    const next = at < to - from ? digitsOf(at) : -1;
    if (next === digits) continue;
    const isOver = digits % BASE === 0;
    if (at - start > 1 && !isOver) open.push({ from: from + start, to: from + at, depth: depth + DIGITS });
    start = at;
    digits = next;
  }
}

function grown<T extends Uint8Array | Uint32Array>(from: T, to: T): T {
  to.set(from);
  return to;
}
