/** Fills one branch or leaf page, element by element, in key order. */
import { assert } from '#core/base/assert.ts';
import { putUint32LE, putUint64LE } from '#core/base/bytes.ts';
import { copyInto } from '../../buffers/scratch.ts';
import { ELEMENT_BYTES, PAGE_BRANCH, PAGE_BYTES, PAGE_HEADER_BYTES, PAGE_LEAF, writePageHeader } from './format.ts';

/** The count of a page is 16 bits; the highest value has a meaning of its own in freelists. */
const ELEMENTS_MAX = 0xfffe;

/** A leaf that would leave more than this share unused takes further rows into overflow pages, up to a size limit. */
const WASTE_SHARE_MAX = 1 / 8;
const LEAF_BYTES_MAX = 32 * 1024;

/** For each element: the lengths of its key and value, and a leaf element's flags or a branch element's child page. */
const FIELDS = 3;

export class PageBuilder {
  readonly #flags: number;
  readonly #isLayoutOnly: boolean;
  count = 0;
  /** Only the first FIELDS * count numbers belong to this page. The rest are left from earlier pages. */
  readonly #fields: number[] = [];
  /**
   * The page buffer, reused for each page. Keys and values are packed from offset 0, and finish() moves them once the
   * size of the element headers is known. It never shrinks: a new one for each large row would outrun the garbage collector.
   */
  #page = new Uint8Array(PAGE_BYTES);
  #dataBytes = 0;

  /** With `isLayoutOnly`, pages and first keys have the correct lengths but arbitrary contents. */
  constructor(kind: 'branch' | 'leaf', isLayoutOnly: boolean) {
    this.#isLayoutOnly = isLayoutOnly;
    this.#flags = kind === 'branch' ? PAGE_BRANCH : PAGE_LEAF;
  }

  /** Returns a copy of the page's first key. */
  firstKey(): Uint8Array {
    return this.#page.slice(0, this.count === 0 ? 0 : this.#fields[0]);
  }

  /** Whether one more element fits. A branch always takes two and a leaf one, with overflow pages if necessary. */
  fits(rowBytes: number): boolean {
    const { count } = this;
    if (count >= ELEMENTS_MAX) return false;
    const minimum = this.#flags === PAGE_BRANCH ? 2 : 1;
    const bytes = this.#bytes();
    const capacity = this.#pages() * PAGE_BYTES;
    const grown = bytes + ELEMENT_BYTES + rowBytes;
    if (count < minimum || grown <= PAGE_BYTES) return true;
    return this.#flags === PAGE_LEAF && grown <= LEAF_BYTES_MAX && capacity - bytes > capacity * WASTE_SHARE_MAX;
  }

  add(key: Uint8Array, value: Uint8Array, number: number): void {
    const at = this.#reserve(key.length, value.length, number);
    if (this.#isLayoutOnly) return;
    this.#page.set(key, at);
    this.#page.set(value, at + key.length);
  }

  /** See RowVisitor. A layout does not read `bytes`. */
  takeRow(bytes: Uint8Array, keyStart: number, valueStart: number, end: number): void {
    const at = this.#reserve(valueStart - keyStart, end - valueStart, 0);
    if (!this.#isLayoutOnly) copyInto(this.#page, at, bytes, keyStart, end);
  }

  /** Returns the offset for the key and the value. */
  #reserve(keyBytes: number, valueBytes: number, number: number): number {
    const at = this.#dataBytes;
    const fields = FIELDS * this.count++;
    this.#fields[fields] = keyBytes;
    this.#fields[fields + 1] = valueBytes;
    this.#fields[fields + 2] = number;
    this.#dataBytes += keyBytes + valueBytes;
    if (this.#bytes() > this.#page.length) {
      const grown = new Uint8Array(Math.max(this.#pages() * PAGE_BYTES, 2 * this.#page.length));
      grown.set(this.#page.subarray(0, at));
      this.#page = grown;
    }
    return at;
  }

  /** The bytes of the page, its overflow included, as page `id`; good until the next add(). The builder is empty afterwards. */
  finish(id: number): Uint8Array {
    const { count } = this;
    assert(count > 0, 'an empty tree page', { id });
    const [page, pages, end] = [this.#page, this.#pages(), this.#bytes()];
    if (!this.#isLayoutOnly) {
      page.copyWithin(end - this.#dataBytes, 0, this.#dataBytes);
      page.fill(0, end, pages * PAGE_BYTES);
      writePageHeader(page, { id, flags: this.#flags, count, overflow: pages - 1 });
      this.#writeElements(page);
    }
    this.count = 0;
    this.#dataBytes = 0;
    return page.subarray(0, pages * PAGE_BYTES);
  }

  /** This is not a getter, because V8 takes ten times as long to call a private getter as a private method. */
  #bytes(): number {
    return PAGE_HEADER_BYTES + ELEMENT_BYTES * this.count + this.#dataBytes;
  }

  #pages(): number {
    return Math.ceil(this.#bytes() / PAGE_BYTES);
  }

  #writeElements(out: Uint8Array): void {
    const end = PAGE_HEADER_BYTES + ELEMENT_BYTES * this.count;
    let data = end;
    for (let fields = 0, at = PAGE_HEADER_BYTES; at < end; fields += FIELDS, at += ELEMENT_BYTES) {
      const keyBytes = this.#fields[fields] as number;
      const valueBytes = this.#fields[fields + 1] as number;
      const number = this.#fields[fields + 2] as number;
      if (this.#flags === PAGE_LEAF) {
        putUint32LE(out, at, number);
        putUint32LE(out, at + 4, data - at);
        putUint32LE(out, at + 8, keyBytes);
        putUint32LE(out, at + 12, valueBytes);
      } else {
        putUint32LE(out, at, data - at);
        putUint32LE(out, at + 4, keyBytes);
        putUint64LE(out, at + 8, number);
      }
      data += keyBytes + valueBytes;
    }
  }
}
