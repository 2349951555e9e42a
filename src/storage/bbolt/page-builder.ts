/** Fills one branch or leaf page, element by element, in key order. */
import { assert } from '../../base/assert.ts';
import { putUint32LE, putUint64LE } from '../../base/bytes.ts';
import type { PageKind } from '../tree-writer.ts';
import { ELEMENT_BYTES, PAGE_BRANCH, PAGE_BYTES, PAGE_HEADER_BYTES, PAGE_LEAF, writePageHeader } from './format.ts';

/** The count of a page is 16 bits; the highest value has a meaning of its own in freelists. */
const ELEMENTS_MAX = 0xfffe;

/** For each element: the lengths of its key and value, and a leaf element's flags or a branch element's child page. */
const FACTS = 3;

export class PageBuilder {
  readonly #flags: number;
  readonly #isLayoutOnly: boolean;
  count = 0;
  /** Only the first FACTS * count numbers are of this page; the rest is left from earlier ones. */
  readonly #facts: number[] = [];
  /**
   * The page is put together here, and it is used again for the next. Keys and values lie end to end from the start, until it is known how much
   * room the elements take before them.
   */
  #page = new Uint8Array(PAGE_BYTES);
  #dataBytes = 0;

  /** With `isLayoutOnly` the pages and their first keys have the right lengths, but any bytes. */
  constructor(kind: PageKind, isLayoutOnly = false) {
    this.#isLayoutOnly = isLayoutOnly;
    this.#flags = kind === 'branch' ? PAGE_BRANCH : PAGE_LEAF;
  }

  /** A copy of it. */
  firstKey(): Uint8Array {
    return this.#page.slice(0, this.count === 0 ? 0 : this.#facts[0]);
  }

  /** Whether one more element stays within a page. A page always takes its first two, with overflow pages if need be. */
  fits(key: Uint8Array, value: Uint8Array): boolean {
    const { count } = this;
    if (count >= ELEMENTS_MAX) return false;
    const minimum = this.#flags === PAGE_BRANCH ? 2 : 1;
    return count < minimum || this.#bytes() + ELEMENT_BYTES + key.length + value.length <= PAGE_BYTES;
  }

  add(key: Uint8Array, value: Uint8Array, number: number): void {
    const at = this.#dataBytes;
    const facts = FACTS * this.count++;
    this.#facts[facts] = key.length;
    this.#facts[facts + 1] = value.length;
    this.#facts[facts + 2] = number;
    this.#dataBytes += key.length + value.length;
    if (this.#bytes() > this.#page.length) {
      const grown = new Uint8Array(this.#pages() * PAGE_BYTES);
      grown.set(this.#page.subarray(0, at));
      this.#page = grown;
    }
    if (this.#isLayoutOnly) return;
    this.#page.set(key, at);
    this.#page.set(value, at + key.length);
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
    // What one large row took is not kept.
    if (page.length > 16 * PAGE_BYTES) this.#page = new Uint8Array(PAGE_BYTES);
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
    for (let facts = 0, at = PAGE_HEADER_BYTES; at < end; facts += FACTS, at += ELEMENT_BYTES) {
      const keyBytes = this.#facts[facts] as number;
      const valueBytes = this.#facts[facts + 1] as number;
      const number = this.#facts[facts + 2] as number;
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
