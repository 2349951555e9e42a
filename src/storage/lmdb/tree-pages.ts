/**
 * Reads pages of an LMDB data file without LMDB, as one commit left them: who reads
 * has a view of it open, and LMDB never changes a page that an open view can reach. For the layout see page-format.ts.
 *
 * LMDB maps the file; where that was cut short meanwhile, a look at the map would end the process, while a read fails.
 */
import { compareBytesAt, getUint16LE, getUint32LE, getUint64LE } from '../../base/bytes.ts';
import {
  FLAGS_AT,
  HEADER_BYTES,
  LOWER_AT,
  NODE_BIG_DATA,
  NODE_HEADER_BYTES,
  PAGE_BRANCH,
  PAGE_LEAF,
  readFully,
} from './page-format.ts';

/** Of the pages that follow one that was asked for, so many are read with it where reading goes on from the last. */
const AHEAD_PAGES = 14;
/** Pages that are kept together, where they are asked for in no order. */
const BLOCK_PAGES = 16;
const BLOCKS_MAX = 256;

/** Where a cursor finds its page. */
export class PageWindow {
  readonly #file: PageFile;
  /** What was read last by this window, from page #first on. */
  readonly #own: Uint8Array;
  #first = 0;
  #count = 0;
  /** Holds the page that was opened last; until the next one is. */
  bytes: Uint8Array;

  constructor(file: PageFile) {
    this.#file = file;
    this.#own = new Uint8Array(AHEAD_PAGES * file.pageBytes);
    this.bytes = this.#own;
  }

  /** Returns where in `bytes` the page begins. */
  open(page: number): number {
    const { pageBytes } = this.#file;
    const at = page - this.#first;
    if (at >= 0 && at < this.#count) {
      this.bytes = this.#own;
      return at * pageBytes;
    }
    const goesOn = this.#count > 0 && (at === this.#count || at === this.#count + 1);
    const block = goesOn ? undefined : this.#file.block(page);
    if (block !== undefined) {
      this.bytes = block;
      return (page % BLOCK_PAGES) * pageBytes;
    }
    this.#count = 0;
    this.#count = this.#file.read(this.#own, page, goesOn ? AHEAD_PAGES : 1);
    if (this.#count === 0) throw new Error(`page ${page} is not in the file`);
    this.#first = page;
    this.bytes = this.#own;
    return 0;
  }
}

export class PageFile {
  readonly pageBytes: number;
  isOpen = true;
  readonly #fd: number;
  /** By number. undefined: a page of it was read once, alone. */
  readonly #blocks = new Map<number, Uint8Array | undefined>();
  #blocksRead = 0;
  readonly #spareBlocks: Uint8Array[];

  /** `spareBlocks`: what former files have left, and where this one leaves its own. Memory that is new costs more than reading into it. */
  constructor(fd: number, pageBytes: number, spareBlocks: Uint8Array[]) {
    this.#fd = fd;
    this.pageBytes = pageBytes;
    this.#spareBlocks = spareBlocks;
  }

  /** Before the pages may be written over. */
  close(): void {
    this.isOpen = false;
    for (const block of this.#blocks.values()) if (block !== undefined) this.#spareBlocks.push(block);
    this.#blocks.clear();
  }

  /** Returns how many whole pages there were. */
  read(into: Uint8Array, page: number, pages: number): number {
    const length = pages * this.pageBytes;
    return Math.floor(this.readBytes(into, length, page) / this.pageBytes);
  }

  readBytes(into: Uint8Array, length: number, page: number): number {
    return readFully(this.#fd, into, page * this.pageBytes, length);
  }

  /**
   * The page with its neighbours. undefined where nobody has asked for one of them before: where rows are few and far between, most of a block
   * would be read for nothing.
   */
  block(page: number): Uint8Array | undefined {
    const number = Math.floor(page / BLOCK_PAGES);
    const known = this.#blocks.get(number);
    if (known !== undefined || this.#blocksRead === BLOCKS_MAX) return known;
    const isSecond = this.#blocks.has(number);
    const block = isSecond ? this.#readBlock(number, page) : undefined;
    this.#blocks.set(number, block);
    return block;
  }

  /** undefined: the file ends before the page does. */
  #readBlock(number: number, page: number): Uint8Array | undefined {
    this.#blocksRead++;
    const block = this.#spareBlocks.pop() ?? new Uint8Array(BLOCK_PAGES * this.pageBytes);
    const pages = this.read(block, number * BLOCK_PAGES, BLOCK_PAGES);
    return page % BLOCK_PAGES < pages ? block : undefined;
  }
}

/** The nodes of a page that begins at `start` of `bytes`. */
export function nodeCount(bytes: Uint8Array, start: number): number {
  return getUint16LE(bytes, start + LOWER_AT) >> 1;
}

export function isBranchPage(bytes: Uint8Array, start: number): boolean {
  const flags = getUint16LE(bytes, start + FLAGS_AT);
  if ((flags & (PAGE_BRANCH | PAGE_LEAF)) === 0) throw new Error(`page ${getUint64LE(bytes, start)} is of no tree`);
  return (flags & PAGE_BRANCH) !== 0;
}

export function nodeAt(bytes: Uint8Array, start: number, index: number): number {
  return start + HEADER_BYTES + getUint16LE(bytes, start + HEADER_BYTES + 2 * index);
}

export function keyLength(bytes: Uint8Array, node: number): number {
  return getUint16LE(bytes, node + 6);
}

/** Where the key of a node begins. */
export function keyStart(node: number): number {
  return node + NODE_HEADER_BYTES;
}

/** The page below a node of a branch. */
export function childPage(bytes: Uint8Array, node: number): number {
  return getUint16LE(bytes, node + 4) * 0x1_0000_0000 + getUint32LE(bytes, node);
}

export function valueLength(bytes: Uint8Array, node: number): number {
  return getUint32LE(bytes, node);
}

/** Whether the value has pages of its own: then valuePage tells where, and it begins at VALUE_START there. */
export function isLargeValue(bytes: Uint8Array, node: number): boolean {
  return (getUint16LE(bytes, node + 4) & NODE_BIG_DATA) !== 0;
}

export const LARGE_VALUE_START = HEADER_BYTES;

export function valuePage(bytes: Uint8Array, node: number): number {
  return getUint64LE(bytes, keyStart(node) + keyLength(bytes, node));
}

/** As compareBytes(key of the node, key). */
export function compareNode(bytes: Uint8Array, node: number, key: Uint8Array): number {
  return compareBytesAt(bytes, keyStart(node), keyLength(bytes, node), key);
}

/** The name of a table in the key of its record: a zero follows. */
export function tableNameIn(key: Uint8Array): string {
  return Buffer.from(key.subarray(0, -1)).toString();
}
