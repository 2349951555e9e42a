/** Builds successive branch or leaf pages of an LMDB data file. For the layout see page-format.ts. */
import { assert } from '../../../base/assert.ts';
import { EMPTY, putUint16LE, putUint32LE, putUint64LE } from '../../../base/bytes.ts';
import type { PageKind, PageSink } from '../../tree-writer.ts';
import {
  HEADER_BYTES,
  LARGE_VALUE_BYTES,
  LOWER_AT,
  NODE_BIG_DATA,
  NODE_HEADER_BYTES,
  PAGE_BRANCH,
  PAGE_LEAF,
  PAGE_OVERFLOW,
  UPPER_AT,
  writePageHeader,
} from '../page-format.ts';

/** Size of a node's entry in the offset array at the front of the page. */
const NODE_OFFSET_BYTES = 2;

/** Settings shared by all pages of a file. */
export interface PageOptions {
  readonly pageBytes: number;
  /** The transaction ID written into each page. */
  readonly txn: number;
}

export class PageBuilder {
  readonly #sink: PageSink;
  readonly #options: PageOptions;
  readonly #flags: number;
  readonly #page: Uint8Array;
  /** LMDB wants two nodes to fit into every page. */
  readonly #nodeBytesMax: number;
  #firstKey = EMPTY;
  #count = 0;
  /** Where the next node ends: they go from the end of the page to the front. */
  #end: number;
  /** Pages and rows so far. */
  #pages = 0;
  #rows = 0;
  #largeValuePages = 0;

  /** `sink` receives the overflow pages of large values. */
  constructor(kind: PageKind, sink: PageSink, options: PageOptions) {
    this.#sink = sink;
    this.#options = options;
    this.#flags = kind === 'branch' ? PAGE_BRANCH : PAGE_LEAF;
    this.#page = new Uint8Array(options.pageBytes);
    this.#nodeBytesMax = (((options.pageBytes - HEADER_BYTES) >> 1) & ~1) - NODE_OFFSET_BYTES;
    this.#end = options.pageBytes;
  }

  get count(): number {
    return this.#count;
  }

  /** Finished pages of this kind. */
  get pages(): number {
    return this.#pages;
  }

  get rows(): number {
    return this.#rows;
  }

  get largeValuePages(): number {
    return this.#largeValuePages;
  }

  firstKey(): Uint8Array {
    return this.#firstKey;
  }

  fits(key: Uint8Array, value: Uint8Array, next: Uint8Array): boolean {
    const last = this.#flags === PAGE_BRANCH ? nodeBytes(next.length) + NODE_OFFSET_BYTES : 0;
    const front = HEADER_BYTES + NODE_OFFSET_BYTES * (this.#count + 1);
    return front + this.#nodeBytesOf(key, value) + last <= this.#end;
  }

  add(key: Uint8Array, value: Uint8Array, number: number): void {
    const isLeaf = this.#flags === PAGE_LEAF;
    if (this.#count === 0) this.#firstKey = key.slice();
    // The first child of a branch is for all keys below those of the second.
    const ownKey = isLeaf || this.#count > 0 ? key : EMPTY;
    const at = this.#end - this.#nodeBytesOf(ownKey, value);
    const front = HEADER_BYTES + NODE_OFFSET_BYTES * this.#count;
    assert(at >= front + NODE_OFFSET_BYTES, 'a node does not fit into its page', {
      key: key.length,
      value: value.length,
    });
    const page = this.#page;
    putUint16LE(page, front, at - HEADER_BYTES);
    putUint16LE(page, at + 6, ownKey.length);
    page.set(ownKey, at + NODE_HEADER_BYTES);
    if (isLeaf) this.#putValue(at, key, value);
    else {
      putUint32LE(page, at, number);
      putUint16LE(page, at + 4, Math.floor(number / 0x1_0000_0000));
    }
    this.#end = at;
    this.#count++;
  }

  finish(id: number): Uint8Array {
    const [page, lower, upper] = [this.#page, NODE_OFFSET_BYTES * this.#count, this.#end - HEADER_BYTES];
    page.fill(0, HEADER_BYTES + lower, this.#end);
    writePageHeader(page, { page: id, txn: this.#options.txn, flags: this.#flags });
    putUint16LE(page, LOWER_AT, lower);
    putUint16LE(page, UPPER_AT, upper);
    this.#pages++;
    if (this.#flags === PAGE_LEAF) this.#rows += this.#count;
    this.#count = 0;
    this.#end = page.length;
    return page;
  }

  #nodeBytesOf(key: Uint8Array, value: Uint8Array): number {
    return nodeBytes(key.length + (this.#isLarge(key, value) ? LARGE_VALUE_BYTES : value.length));
  }

  #isLarge(key: Uint8Array, value: Uint8Array): boolean {
    return this.#flags === PAGE_LEAF && NODE_HEADER_BYTES + key.length + value.length > this.#nodeBytesMax;
  }

  #putValue(at: number, key: Uint8Array, value: Uint8Array): void {
    const page = this.#page;
    const start = at + NODE_HEADER_BYTES + key.length;
    const isLarge = this.#isLarge(key, value);
    putUint32LE(page, at, value.length);
    putUint16LE(page, at + 4, isLarge ? NODE_BIG_DATA : 0);
    if (!isLarge) {
      page.set(value, start);
      return;
    }
    const { pageBytes, txn } = this.#options;
    const count = Math.ceil((HEADER_BYTES + value.length) / pageBytes);
    const pages = new Uint8Array(count * pageBytes);
    const first = this.#sink.nextPage;
    writePageHeader(pages, { page: first, txn, flags: PAGE_OVERFLOW });
    putUint32LE(pages, LOWER_AT, count);
    pages.set(value, HEADER_BYTES);
    this.#sink.write(pages);
    this.#largeValuePages += count;
    putUint64LE(page, start, first);
    putUint64LE(page, start + 8, txn);
    putUint64LE(page, start + 16, count);
  }
}

function nodeBytes(dataBytes: number): number {
  return (NODE_HEADER_BYTES + dataBytes + 1) & ~1;
}
