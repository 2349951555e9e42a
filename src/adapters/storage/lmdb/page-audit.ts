/**
 * Checks the structure of an LMDB data file without LMDB, and trusts none of its bytes. Each page is either reached once
 * from the commit's roots, or listed once as free. For the layout see page-format.ts.
 */
import { closeSync, fstatSync, openSync } from 'node:fs';
import { isReadFailure } from '#core/base/read-failure.ts';
import { EMPTY, compareBytes, getUint16LE, getUint32LE, getUint64LE } from '#core/base/bytes.ts';
import { runToEnd, type Work } from '#core/ports/job.ts';
import { readNewestCommit, type StoredCommit } from './meta-pages.ts';
import {
  DB_BYTES,
  DB_DEPTH_AT,
  DB_FLAGS_AT,
  DB_PAGE_COUNTS,
  DB_ROOT,
  FLAGS_AT,
  HEADER_BYTES,
  LOWER_AT,
  META_PAGES,
  NODE_BIG_DATA,
  PAGE_BRANCH,
  PAGE_LEAF,
  PAGE_OVERFLOW,
  PAGE_TXN_AT,
  readFully,
} from './page-format.ts';
import {
  childPage,
  keyLength,
  keyStart,
  nodeAt,
  nodeCount,
  tableNameIn,
  valueLength,
  valuePage,
  valuePageCount,
} from './tree-pages.ts';

const NODE_SUB_DATA = 0x02;
const NODE_FLAGS_AT = 4;
/** Where the free space of a page ends, counted from the end of the header. */
const UPPER_AT = 22;
/** A reference to overflow pages: the first page, its transaction ID, and the number of pages. */
const REFERENCE_BYTES = 24;
/** Bounds the memory for the state of each page, because a meta page may claim any size. */
const UNWRITTEN_PAGES_MAX = 2 ** 24;
const FAULTS_MAX = 100;
/** Reading through a value of up to this size costs less than another request. */
const THROUGH_BYTES_MAX = 128 * 1024;

export interface PageAudit {
  readonly pageBytes: number;
  /** The file has pages 0 to lastPage; at its end, free ones may be missing. */
  readonly lastPage: number;
  readonly used: number;
  readonly free: number;
  /** Neither used nor free: lost until the file is rewritten. */
  readonly leaked: number;
  /** Descriptions of the faults found. A page that is used twice, or both used and free, eventually loses data. */
  readonly faults: readonly string[];
}

/** Limits an audit to one table, and makes it skip unreadable pages. */
export interface TableReading {
  readonly table: string;
  /** Receives each readable value, in key order. */
  readonly onValue: (value: Uint8Array) => void;
}

export function auditPages(path: string): PageAudit {
  const fd = openSync(path, 'r');
  try {
    return runToEnd(auditCommit(fd, readNewestCommit(fd)));
  } finally {
    closeSync(fd);
  }
}

/** Skips what is damaged, and continues with the rest. Its units of work are the bytes read. */
export function auditCommit(fd: number, commit: StoredCommit, reading?: TableReading): Work<PageAudit> {
  return new Audit(fd, commit, { reading }).run();
}

/**
 * As auditCommit, for a caller that waits. It reads through short values instead of skipping from header to header, so
 * that the kernel reads ahead.
 */
export function auditInOrder(fd: number, commit: StoredCommit): Work<PageAudit> {
  return new Audit(fd, commit, { readsThrough: true }).run();
}

/** The faults in the meta page, the list of tables and the free list. Reads no page of a table. */
export function auditMetadata(fd: number, commit: StoredCommit): readonly string[] {
  return runToEnd(new Audit(fd, commit, { skipsTables: true }).run()).faults;
}

/** The lengths of the runs of adjacent pages that were freed before transaction `txn`. */
export function freeRuns(fd: number, commit: StoredCommit, txn: number): number[] {
  const audit = new Audit(fd, commit, { skipsTables: true, freedBefore: txn });
  runToEnd(audit.run());
  return audit.freeRuns();
}

/** The positions of chunks of `chunkBytes` that cover all pages of the tables. Each begins with such a page. */
export function usedChunks(fd: number, commit: StoredCommit, chunkBytes: number): number[] {
  const audit = new Audit(fd, commit, { skipsTables: true });
  runToEnd(audit.run());
  return audit.unseenChunks(chunkBytes / commit.pageBytes).map((page) => page * commit.pageBytes);
}

/** What an audit reads, and what it leaves out. */
interface Scope {
  /** See auditInOrder. */
  readonly readsThrough?: boolean;
  readonly reading?: TableReading | undefined;
  readonly skipsTables?: boolean;
  /** Ignores the pages that this or a later transaction has freed. */
  readonly freedBefore?: number;
}

const UNSEEN = 0;
const USED = 1;
const FREE = 2;

interface Tree {
  readonly kind: 'main' | 'free' | 'table';
  readonly name: string;
  /** The pages found: branches, leaves and overflow pages, as in DB_PAGE_COUNTS. */
  readonly pages: [number, number, number];
  /** The depth of the leaves. */
  depth: number;
}

/** The keys below a branch's node are in [lower, upper). */
interface Bounds {
  readonly lower: Uint8Array;
  readonly upper: Uint8Array | undefined;
}

class Audit {
  readonly #fd: number;
  readonly #commit: StoredCommit;
  readonly #reading: TableReading | undefined;
  readonly #faults: string[] = [];
  readonly #filePages: number;
  readonly #state: Uint8Array;
  readonly #skipsTables: boolean;
  readonly #freedBefore: number;
  /** Receives the values that are read through. */
  readonly #through: Uint8Array;
  /** For a table that is skipped, its record supplies the number of used pages. */
  readonly #counts = { used: 0, free: 0 };

  constructor(fd: number, commit: StoredCommit, scope: Scope) {
    const { reading, readsThrough = false, skipsTables = false, freedBefore = Infinity } = scope;
    this.#through = readsThrough ? new Uint8Array(THROUGH_BYTES_MAX) : EMPTY;
    this.#freedBefore = freedBefore;
    this.#skipsTables = skipsTables;
    this.#fd = fd;
    this.#commit = commit;
    this.#reading = reading;
    this.#filePages = Math.floor(fstatSync(fd).size / commit.pageBytes);
    this.#state = new Uint8Array(Math.min(commit.lastPage + 1, this.#filePages + UNWRITTEN_PAGES_MAX));
  }

  *run(): Work<PageAudit> {
    const { mainRecord, freeRecord, pageBytes, lastPage } = this.#commit;
    if (lastPage >= this.#state.length) this.#fault(`the meta page claims ${lastPage + 1} pages`);
    for (let page = 0; page < META_PAGES; page++) this.#mark(page, USED, 'meta');
    yield* this.#walkTree(mainRecord, 'main', 'main');
    if (this.#reading === undefined) yield* this.#walkTree(freeRecord, 'free', 'free');
    const { used, free } = this.#counts;
    const leaked = lastPage + 1 - used - free;
    // LMDB appends after the last page. Too low a number overwrites data, and too high a one leaves a hole.
    const mayBeSkipped = this.#reading !== undefined || (this.#skipsTables && lastPage < this.#filePages);
    const isTooHigh = this.#state[lastPage] === UNSEEN && !mayBeSkipped;
    if (leaked < 0 || isTooHigh)
      this.#fault(`the meta page claims ${lastPage + 1} pages, and there are ${used + free}`);
    return { pageBytes, lastPage, used, free, leaked, faults: this.#faults };
  }

  /** Call after run(). */
  freeRuns(): number[] {
    const runs: number[] = [];
    for (let start = this.#state.indexOf(FREE); start >= 0;) {
      let end = start;
      while (this.#state[end] === FREE) end++;
      runs.push(end - start);
      start = this.#state.indexOf(FREE, end);
    }
    return runs;
  }

  /** The first pages of chunks that cover what run() has skipped. */
  unseenChunks(chunkPages: number): number[] {
    const starts: number[] = [];
    for (let page = this.#state.indexOf(UNSEEN); page >= 0; page = this.#state.indexOf(UNSEEN, page + chunkPages)) {
      starts.push(page);
    }
    return starts;
  }

  /** Walks a tree, and compares it with its record. */
  *#walkTree(record: Uint8Array, kind: Tree['kind'], name: string): Work<void> {
    const tree: Tree = { kind, name, pages: [0, 0, 0], depth: 0 };
    const isEmpty = record.subarray(DB_ROOT).every((byte) => byte === 0xff);
    if (!isEmpty) yield* this.#walk(getUint64LE(record, DB_ROOT), tree, { lower: EMPTY, upper: undefined }, 1);
    const isCounted = DB_PAGE_COUNTS.every((at, index) => getUint64LE(record, at) === tree.pages[index]);
    if (!isCounted || getUint16LE(record, DB_DEPTH_AT) !== tree.depth) this.#invalidRecord(name);
  }

  *#walk(number: number, tree: Tree, bounds: Bounds, depth: number): Work<void> {
    if (!this.#mark(number, USED, tree.name)) return;
    const page = this.#read(number, new Uint8Array(this.#commit.pageBytes), tree);
    if (page === undefined) return;
    yield page.length;
    const isBranch = getUint16LE(page, FLAGS_AT) === PAGE_BRANCH;
    const keys = this.#isPage(page, number, isBranch ? PAGE_BRANCH : PAGE_LEAF) ? keysOf(page, isBranch) : undefined;
    if (keys === undefined) return this.#fault(`page ${number} of ${tree.name} is not a page of a tree`);
    tree.pages[isBranch ? 0 : 1]++;
    if (!isBranch) tree.depth = depth;
    // Every commit rewrites the root of the free list. An earlier root lists pages that are in use again.
    if (tree.kind === 'free' && depth === 1 && getUint64LE(page, PAGE_TXN_AT) !== this.#commit.txn) {
      this.#fault(`page ${number} of free list is outdated`);
    }
    // A branch's first node has no key, and the free list has numbers as keys.
    if (tree.kind !== 'free' && !areInOrder(keys.slice(isBranch ? 1 : 0), bounds)) {
      this.#fault(`page ${number} of ${tree.name} has keys out of order`);
    }
    for (const [at, key] of keys.entries()) {
      const node = nodeAt(page, 0, at);
      const below = { lower: at === 0 ? bounds.lower : key, upper: keys[at + 1] ?? bounds.upper };
      if (isBranch) yield* this.#walk(childPage(page, node), tree, below, depth + 1);
      else yield* this.#walkRow(page, node, key, tree);
    }
  }

  *#walkRow(page: Uint8Array, node: number, key: Uint8Array, tree: Tree): Work<void> {
    const start = keyStart(node) + key.length;
    let value: Uint8Array | undefined = page.subarray(start, start + valueLength(page, node));
    const flags = getUint16LE(page, node + NODE_FLAGS_AT);
    if (tree.kind === 'main') return yield* this.#walkTable(tableNameIn(key), flags, value);
    if (flags === NODE_BIG_DATA) {
      value = this.#readLarge(page, node, tree);
      yield value?.length ?? 0;
    } else if (flags !== 0) return this.#fault(`a row of ${tree.name} has invalid flags`);
    if (value === undefined) return;
    if (tree.kind !== 'free') this.#reading?.onValue(value);
    else if (key.length !== 8 || getUint64LE(key, 0) > this.#commit.txn) this.#fault('the free list has a foreign row');
    else if (getUint64LE(key, 0) < this.#freedBefore) this.#markFree(value);
  }

  *#walkTable(name: string, flags: number, record: Uint8Array): Work<void> {
    if (flags !== NODE_SUB_DATA || record.length !== DB_BYTES) return this.#invalidRecord(name);
    if (this.#reading !== undefined && this.#reading.table !== name) return;
    if (getUint16LE(record, DB_FLAGS_AT) !== 0) this.#invalidRecord(name);
    if (this.#skipsTables) for (const at of DB_PAGE_COUNTS) this.#counts.used += getUint64LE(record, at);
    else yield* this.#walkTree(record, 'table', name);
  }

  #invalidRecord(name: string): void {
    this.#fault(`the record of table ${JSON.stringify(name)} is invalid`);
  }

  /** Reads only the header of the overflow pages, unless the value is needed. */
  #readLarge(page: Uint8Array, node: number, tree: Tree): Uint8Array | undefined {
    const [first, pages, length] = [valuePage(page, node), valuePageCount(page, node), valueLength(page, node)];
    const isInside = first + pages <= this.#state.length && HEADER_BYTES + length <= pages * this.#commit.pageBytes;
    if (!isInside) return this.#fault(`a value of ${tree.name} at page ${first} exceeds its pages`);
    for (let at = 0; at < pages; at++) this.#mark(first + at, USED, `${tree.name} (large value)`);
    tree.pages[2] += pages;
    const isNeeded = tree.kind === 'free' || this.#reading !== undefined;
    const into =
      !isNeeded && HEADER_BYTES + length <= this.#through.length
        ? this.#through.subarray(0, HEADER_BYTES + length)
        : new Uint8Array(HEADER_BYTES + (isNeeded ? length : 0));
    const bytes = this.#read(first, into, tree, pages);
    if (bytes === undefined) return undefined;
    if (!this.#isPage(bytes, first, PAGE_OVERFLOW) || getUint32LE(bytes, LOWER_AT) !== pages) {
      this.#fault(`page ${first} of ${tree.name} does not begin a large value`);
    }
    return bytes.subarray(HEADER_BYTES);
  }

  /** LMDB would take a page of a later transaction for its own, and modify it in place. */
  #isPage(header: Uint8Array, number: number, flags: number): boolean {
    const isCommitted = getUint64LE(header, PAGE_TXN_AT) <= this.#commit.txn;
    return isCommitted && getUint64LE(header, 0) === number && getUint16LE(header, FLAGS_AT) === flags;
  }

  /**
   * Marks the pages of a free list: a length, then page numbers. An entry -n means a run of n pages that starts at the
   * next entry. Entries of 0 are skipped.
   */
  #markFree(list: Uint8Array): void {
    const view = new DataView(list.buffer, list.byteOffset, list.length);
    const entryAt = (at: number): number => (8 * at + 8 <= list.length ? Number(view.getBigInt64(8 * at, true)) : NaN);
    for (let at = 1; at <= entryAt(0); at++) {
      const entry = entryAt(at);
      if (entry === 0) continue;
      const [pages, first] = entry < 0 ? [-entry, entryAt(++at)] : [1, entry];
      if (!(first + pages <= this.#state.length)) return this.#fault(`page ${first} of free list is beyond the end`);
      for (let page = first; page < first + pages; page++) if (!this.#mark(page, FREE, 'free list')) return;
    }
  }

  /** Returns false if the page does not exist or was already marked. */
  #mark(page: number, state: number, tree: string): boolean {
    const before = this.#state[page];
    if (before === undefined) this.#fault(`page ${page} of ${tree} is beyond the end`);
    else if (before !== UNSEEN) this.#fault(`page ${page} of ${tree} is also ${before === USED ? 'used' : 'free'}`);
    else {
      this.#state[page] = state;
      this.#counts[state === USED ? 'used' : 'free']++;
    }
    return before === UNSEEN;
  }

  /** Fills `bytes` from the start of a run of `pages`. */
  #read(page: number, bytes: Uint8Array, { name }: Tree, pages = 1): Uint8Array | undefined {
    if (page + pages > this.#filePages) return this.#fault(`page ${page} is missing at the end of the file`);
    try {
      readFully(this.#fd, bytes, page * this.#commit.pageBytes);
      return bytes;
    } catch (error) {
      if (this.#reading === undefined || !isReadFailure(error)) throw error;
      return this.#fault(`the disk cannot read page ${page} of ${name}`);
    }
  }

  #fault(text: string): undefined {
    if (this.#faults.length < FAULTS_MAX) this.#faults.push(text);
  }
}

/** The keys of a page's nodes; undefined if it has none, or if a node lies outside the space that the header gives it. */
function keysOf(page: Uint8Array, isBranch: boolean): Uint8Array[] | undefined {
  const [lower, upper] = [getUint16LE(page, LOWER_AT), getUint16LE(page, UPPER_AT)];
  if (lower === 0 || lower > upper || HEADER_BYTES + upper > page.length) return undefined;
  const keys: Uint8Array[] = [];
  for (let at = 0; at < nodeCount(page, 0); at++) {
    const node = nodeAt(page, 0, at);
    const keyEnd = keyStart(node) + keyLength(page, node);
    const isLarge = getUint16LE(page, node + NODE_FLAGS_AT) === NODE_BIG_DATA;
    const end = keyEnd + (isBranch ? 0 : isLarge ? REFERENCE_BYTES : valueLength(page, node));
    if (node < HEADER_BYTES + upper || keyStart(node) > page.length || end > page.length) return undefined;
    keys.push(page.subarray(keyStart(node), keyEnd));
  }
  return keys;
}

function areInOrder(keys: readonly Uint8Array[], { lower, upper }: Bounds): boolean {
  const [first, last] = [keys[0], keys.at(-1)];
  if (first === undefined || last === undefined) return true;
  if (compareBytes(first, lower) < 0 || (upper !== undefined && compareBytes(last, upper) >= 0)) return false;
  return keys.every((key, at) => at === 0 || compareBytes(keys[at - 1] as Uint8Array, key) < 0);
}
