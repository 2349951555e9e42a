/**
 * Reads bbolt's branch and leaf pages. They have no checksums, so their structure is validated. Rows are addressed by
 * index, because allocating an object for each of millions of rows would dominate the cost.
 */
import { EMPTY, compareBytes, getUint16LE, getUint32LE, getUint64LE } from '#core/base/bytes.ts';
import { DatabaseError } from './database-error.ts';
import { ELEMENT_BYTES, PAGE_BRANCH, PAGE_HEADER_BYTES, PAGE_LEAF } from './format.ts';

/** The key range of a subtree: `from` is inclusive and `to` exclusive. */
export interface KeyBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
}

export const ALL_KEYS: KeyBounds = { from: EMPTY, to: undefined };

/** Whether the page is a branch rather than a leaf. Throws DatabaseError if its header is invalid. */
export function isBranch(page: Uint8Array): boolean {
  if (page.length < PAGE_HEADER_BYTES) throw new DatabaseError(`a page of ${page.length} bytes`);
  const flags = getUint16LE(page, 8);
  const count = getUint16LE(page, 10);
  if (flags !== PAGE_LEAF && flags !== PAGE_BRANCH) throw new DatabaseError(`a page with flags ${flags} in a tree`);
  if (PAGE_HEADER_BYTES + count * ELEMENT_BYTES > page.length) throw new DatabaseError(`a page of ${count} rows`);
  return flags === PAGE_BRANCH;
}

export class BranchPage {
  readonly count: number;
  readonly #page: Uint8Array;
  readonly #keys: KeyBounds;
  /** Upper bound of the previous child. */
  #to: Uint8Array | undefined;

  constructor(page: Uint8Array, keys: KeyBounds) {
    this.#page = page;
    this.#keys = keys;
    this.count = getUint16LE(page, 10);
    if (this.count === 0) throw new DatabaseError('a branch without children');
  }

  child(index: number): number {
    return getUint64LE(this.#page, PAGE_HEADER_BYTES + index * ELEMENT_BYTES + 8);
  }

  /** A child covers the keys from its own up to the next child's. Must be called for each child in order. */
  keysBelow(index: number): KeyBounds {
    const from = this.#to ?? this.#key(index);
    this.#to = index + 1 < this.count ? this.#key(index + 1) : this.#keys.to;
    return { from, to: this.#to };
  }

  #key(index: number): Uint8Array {
    const at = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const start = at + getUint32LE(this.#page, at);
    const end = start + getUint32LE(this.#page, at + 4);
    checkBounds(this.#page, this.count, start, end);
    const key = this.#page.subarray(start, end);
    checkKey(key, this.#keys);
    return key;
  }
}

/** A leaf page. The object is reused for successive pages. */
export class LeafPage {
  page: Uint8Array = EMPTY;
  count = 0;
  /** Three offsets per row: start of the key, start of the value, end of the value. */
  #offsets = new Uint32Array(3 * 64);

  /** Throws DatabaseError unless all rows are within the page, in order, and within `keys`. */
  open(page: Uint8Array, keys: KeyBounds): void {
    this.page = page;
    this.count = getUint16LE(page, 10);
    if (3 * this.count > this.#offsets.length) this.#offsets = new Uint32Array(3 * this.count);
    for (let row = 0; row < this.count; row++) {
      const at = PAGE_HEADER_BYTES + row * ELEMENT_BYTES;
      const start = at + getUint32LE(page, at + 4);
      const valueStart = start + getUint32LE(page, at + 8);
      const end = valueStart + getUint32LE(page, at + 12);
      checkBounds(page, this.count, start, end);
      if (valueStart === start) throw new DatabaseError('a row without a key');
      this.#offsets[3 * row] = start;
      this.#offsets[3 * row + 1] = valueStart;
      this.#offsets[3 * row + 2] = end;
      if (row > 0 && !this.#isAfterPrevious(row)) throw new DatabaseError('rows out of order');
    }
    if (this.count === 0) return;
    // The rows are sorted, so checking the first and the last is enough.
    checkKey(this.key(0), keys);
    if (keys.to !== undefined && this.count > 1) checkKey(this.key(this.count - 1), keys);
  }

  flags(row: number): number {
    return getUint32LE(this.page, PAGE_HEADER_BYTES + row * ELEMENT_BYTES);
  }

  keyStart(row: number): number {
    return this.#offsets[3 * row] as number;
  }

  valueStart(row: number): number {
    return this.#offsets[3 * row + 1] as number;
  }

  valueEnd(row: number): number {
    return this.#offsets[3 * row + 2] as number;
  }

  key(row: number): Uint8Array {
    return this.page.subarray(this.keyStart(row), this.valueStart(row));
  }

  value(row: number): Uint8Array {
    return this.page.subarray(this.valueStart(row), this.valueEnd(row));
  }

  #isAfterPrevious(row: number): boolean {
    const { page } = this;
    let [a, b] = [this.keyStart(row - 1), this.keyStart(row)];
    const [endA, endB] = [this.valueStart(row - 1), this.valueStart(row)];
    for (; a < endA && b < endB; a++, b++) {
      const difference = (page[b] as number) - (page[a] as number);
      if (difference !== 0) return difference > 0;
    }
    return b < endB;
  }
}

/** Keys and values must lie between the element headers and the end of the page. */
function checkBounds(page: Uint8Array, count: number, start: number, end: number): void {
  if (start < PAGE_HEADER_BYTES + count * ELEMENT_BYTES || end > page.length) {
    throw new DatabaseError('a row reaches beyond its page');
  }
}

function checkKey(key: Uint8Array, { from, to }: KeyBounds): void {
  const isIn = compareBytes(from, key) <= 0 && (to === undefined || compareBytes(key, to) < 0);
  if (!isIn) throw new DatabaseError('a key is outside the range of its page');
}
