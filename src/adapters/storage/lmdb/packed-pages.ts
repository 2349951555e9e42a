/**
 * The used pages of one commit, renumbered so that they form a file without gaps. Only page numbers change: every row,
 * and the shape of every tree, stays as it is. For the layout see page-format.ts.
 *
 * A leaf precedes its large values, so a scan of the copy reads the file in order. A branch follows its children, and
 * the list of tables follows the tables, because they hold the new numbers.
 */
import { must } from '#core/base/assert.ts';
import { getUint64LE } from '#core/base/bytes.ts';
import type { StoredCommit } from './meta-pages.ts';
import { DB_ROOT, META_PAGES, NO_PAGE_MIN, PAGE_NUMBER_BYTES, readFully } from './page-format.ts';
import { READ_BYTES_MAX, nearbyPages } from './table-prefetch.ts';
import {
  childPage,
  isBranchPage,
  isLargeValue,
  keyLength,
  keyStart,
  nodeAt,
  nodeCount,
  valuePage,
  valuePageCount,
} from './tree-pages.ts';

/** Fits into the memory of a commit, which is free during a defragmentation (memory-plan.ts). */
const BATCH_BYTES = 1024 ** 2;
/** Deeper than any table below the list of tables. */
const DEPTH_MAX = 32;

/** Yields consecutive pages of the copy. A batch is valid until the next one is requested. */
type Batches<T> = Generator<Uint8Array, T, undefined>;

export class PackedPages {
  readonly #fd: number;
  readonly #commit: StoredCommit;
  readonly #batch = Buffer.allocUnsafeSlow(BATCH_BYTES);
  readonly #window = Buffer.allocUnsafeSlow(READ_BYTES_MAX);
  /** The new numbers of the batch's first page, and of the next page to be added. */
  #first: number = META_PAGES;
  #next: number = META_PAGES;
  /** The batch's overflow pages, by their former number. They are read last, so that nearby ones share a request. */
  readonly #unread = new Map<number, { readonly number: number; readonly hasHeader: boolean }>();

  constructor(fd: number, commit: StoredCommit) {
    this.#fd = fd;
    this.#commit = commit;
  }

  /** All pages after the meta pages. The last is the main root. */
  *batches(): Batches<void> {
    yield* this.#addTree(this.#commit.mainRoot, true, 0);
    yield this.#takeBatch();
  }

  /** Returns the root's new number. */
  *#addTree(root: number, isMain: boolean, depth: number): Batches<number> {
    const page = Buffer.allocUnsafe(this.#commit.pageBytes);
    this.#read(page, root, 1);
    if (depth > DEPTH_MAX || getUint64LE(page, 0) !== root) throw damaged(root);
    const nodes = Array.from({ length: nodeCount(page, 0) }, (_, index) => nodeAt(page, 0, index));
    const isBranch = isBranchPage(page, 0);
    if (!isBranch && !isMain) return yield* this.#addLeaf(page, nodes);
    for (const node of nodes) {
      const at = isBranch ? node : keyStart(node) + keyLength(page, node) + DB_ROOT;
      const child = isBranch ? childPage(page, node) : getUint64LE(page, at);
      if (child < NO_PAGE_MIN) setNumber(page, at, yield* this.#addTree(child, isMain && isBranch, depth + 1));
    }
    return yield* this.#addPage(page);
  }

  *#addLeaf(page: Buffer, nodes: readonly number[]): Batches<number> {
    const values = nodes
      .filter((node) => isLargeValue(page, node))
      .map((node) => ({ node, first: valuePage(page, node), pages: valuePageCount(page, node) }));
    let next = this.#next + 1;
    for (const { node, first, pages } of values) {
      if (first + pages > this.#commit.lastPage + 1) throw damaged(getUint64LE(page, 0));
      setNumber(page, keyStart(node) + keyLength(page, node), next);
      next += pages;
    }
    const leaf = yield* this.#addPage(page);
    for (const { first, pages } of values) {
      for (let former = first; former < first + pages; former++) {
        if (this.#isFull) yield this.#takeBatch();
        if (this.#unread.has(former)) throw damaged(former);
        this.#unread.set(former, { number: this.#next++, hasHeader: former === first });
      }
    }
    return leaf;
  }

  *#addPage(page: Buffer): Batches<number> {
    if (this.#isFull) yield this.#takeBatch();
    setNumber(page, 0, this.#next);
    this.#batch.set(page, this.#offsetOf(this.#next));
    return this.#next++;
  }

  get #isFull(): boolean {
    return this.#offsetOf(this.#next) === BATCH_BYTES;
  }

  #offsetOf(number: number): number {
    return (number - this.#first) * this.#commit.pageBytes;
  }

  #takeBatch(): Uint8Array {
    const { pageBytes } = this.#commit;
    const batch = this.#batch.subarray(0, this.#offsetOf(this.#next));
    for (const group of nearbyPages(Float64Array.from(this.#unread.keys()).sort(), pageBytes)) {
      const start = group[0] as number;
      this.#read(this.#window, start, (group.at(-1) as number) + 1 - start);
      for (const former of group) {
        const { number, hasHeader } = must(this.#unread.get(former), 'place of an overflow page');
        const at = this.#offsetOf(number);
        this.#window.copy(batch, at, (former - start) * pageBytes, (former + 1 - start) * pageBytes);
        if (!hasHeader) continue;
        // The new number would hide a misplaced page from the verification.
        if (getUint64LE(batch, at) !== former) throw damaged(former);
        setNumber(batch, at, number);
      }
    }
    this.#unread.clear();
    this.#first = this.#next;
    return batch;
  }

  #read(into: Uint8Array, first: number, pages: number): void {
    const { pageBytes, lastPage } = this.#commit;
    const length = pages * pageBytes;
    if (first > lastPage || readFully(this.#fd, into, first * pageBytes, length) < length) throw damaged(first);
  }
}

function setNumber(bytes: Buffer, at: number, number: number): void {
  bytes.writeUIntLE(number, at, PAGE_NUMBER_BYTES);
}

function damaged(page: number): Error {
  return new Error(`page ${page} is damaged or missing`);
}
