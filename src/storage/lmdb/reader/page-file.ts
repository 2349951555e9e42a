/**
 * Reads pages of an LMDB data file without LMDB, as one commit left them: who reads
 * has a view of it open, and LMDB never changes a page that an open view can reach. For the layout see page-format.ts.
 *
 * LMDB maps the file; where that was cut short meanwhile, a look at the map would end the process, while a read fails.
 */
import type { KnownPages, PageCache } from './page-cache.ts';
import { readFully } from '../page-format.ts';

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
  /** Shared with other views of the same commit. */
  readonly known: KnownPages;
  readonly #cache: PageCache;

  /** `commit`: see PageCache.open. */
  constructor(fd: number, pageBytes: number, cache: PageCache, commit: string) {
    this.#fd = fd;
    this.pageBytes = pageBytes;
    this.#cache = cache;
    this.known = cache.open(commit);
  }

  /** Before the pages may be written over. */
  close(): void {
    this.isOpen = false;
    this.#cache.close(this.known);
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
    const { blocks, blocksRead } = this.known;
    const known = blocks.get(number);
    if (known !== undefined) return known;
    if (blocksRead === BLOCKS_MAX) {
      this.known.misses++;
      return undefined;
    }
    const isSecond = blocks.has(number);
    const block = isSecond ? this.#readBlock(number, page) : undefined;
    blocks.set(number, block);
    return block;
  }

  /** undefined: the file ends before the page does. */
  #readBlock(number: number, page: number): Uint8Array | undefined {
    this.known.blocksRead++;
    const block = this.#cache.spareBlocks.pop() ?? new Uint8Array(BLOCK_PAGES * this.pageBytes);
    const pages = this.read(block, number * BLOCK_PAGES, BLOCK_PAGES);
    return page % BLOCK_PAGES < pages ? block : undefined;
  }
}
