/**
 * Reads the pages of one commit of an LMDB data file without LMDB. This is safe because a view of that commit is held
 * open, and LMDB never changes a page that an open view can reach. For the layout see page-format.ts.
 *
 * The file is read, not mapped. If it has been truncated, a read fails, whereas access to a map would kill the process.
 */
import type { KnownPages, ThreadPageCache } from './page-cache.ts';
import { readFully } from '../page-format.ts';

/** Pages read at once (read-ahead) when access is sequential. */
const AHEAD_PAGES = 14;
/** Pages per cached block, for random access. */
const BLOCK_PAGES = 16;
const BLOCKS_MAX = 256;

/** A cursor's read buffer. */
export class PageWindow {
  readonly #file: PageFile;
  /** The pages that this window read last, starting at page #first. */
  readonly #own: Uint8Array;
  #first = 0;
  #count = 0;
  /** Holds the page that was opened last. Valid until the next open(). */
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
    const isSequential = this.#count > 0 && (at === this.#count || at === this.#count + 1);
    const block = isSequential ? undefined : this.#file.block(page);
    if (block !== undefined) {
      this.bytes = block;
      return (page % BLOCK_PAGES) * pageBytes;
    }
    this.#count = 0;
    this.#count = this.#file.read(this.#own, page, isSequential ? AHEAD_PAGES : 1);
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
  readonly #cache: ThreadPageCache;

  /** `commit`: see ThreadPageCache.open. */
  constructor(fd: number, pageBytes: number, cache: ThreadPageCache, commit: string) {
    this.#fd = fd;
    this.pageBytes = pageBytes;
    this.#cache = cache;
    this.known = cache.open(commit);
  }

  /** Must be called before the pages may be overwritten. */
  close(): void {
    this.isOpen = false;
    this.#cache.close(this.known);
  }

  /** Returns the number of complete pages read. */
  read(into: Uint8Array, page: number, pages: number): number {
    const length = pages * this.pageBytes;
    return Math.floor(this.readBytes(into, length, page) / this.pageBytes);
  }

  readBytes(into: Uint8Array, length: number, page: number): number {
    return readFully(this.#fd, into, page * this.pageBytes, length);
  }

  /**
   * Returns the cached block that contains the page. Returns undefined if the cache is full, and on the first access to
   * a block: if the requested rows are sparse, most of the block would be read in vain.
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
    // A spare block may be of an earlier file, and a peer's file may have another page size.
    const [spare, bytes] = [this.#cache.spareBlocks.pop(), BLOCK_PAGES * this.pageBytes];
    const block = spare?.length === bytes ? spare : new Uint8Array(bytes);
    const pages = this.read(block, number * BLOCK_PAGES, BLOCK_PAGES);
    return page % BLOCK_PAGES < pages ? block : undefined;
  }
}
