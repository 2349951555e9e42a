/**
 * Accounts for every page of an LMDB data file without LMDB: each page is either reached once, from the newest meta page, or listed once as
 * free. For the layout see page-format.ts.
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { DB_ROOT, HEADER_BYTES, NODE_BIG_DATA, NODE_HEADER_BYTES, PAGE_BRANCH, PAGE_LEAF } from './page-format.ts';

const META_PAGES = 2;
const NO_PAGE = 0xffff_ffff_ffff_ffffn;

const NODE_SUB_DATA = 0x02;

/** Offsets in a meta page. */
const META_PAGE_SIZE = HEADER_BYTES + 24;
const META_FREE_ROOT = HEADER_BYTES + 24 + 40;
const META_MAIN_ROOT = HEADER_BYTES + 24 + 48 + 40;
const META_LAST_PAGE = HEADER_BYTES + 24 + 96;
const META_TXN = META_LAST_PAGE + 8;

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

export function auditPages(path: string): PageAudit {
  const fd = openSync(path, 'r');
  try {
    return new Audit(fd).run();
  } finally {
    closeSync(fd);
  }
}

const UNSEEN = 0;
const USED = 1;
const FREE = 2;

class Audit {
  readonly #fd: number;
  readonly #faults: string[] = [];
  #pageBytes = 4096;
  #state = new Uint8Array(0);

  constructor(fd: number) {
    this.#fd = fd;
  }

  run(): PageAudit {
    const first = this.#readMeta(0);
    this.#pageBytes = first.readUInt32LE(META_PAGE_SIZE);
    const second = this.#readMeta(1);
    const meta = first.readBigUInt64LE(META_TXN) > second.readBigUInt64LE(META_TXN) ? first : second;
    const lastPage = Number(meta.readBigUInt64LE(META_LAST_PAGE));
    this.#state = new Uint8Array(lastPage + 1);
    for (let page = 0; page < META_PAGES; page++) this.#mark(page, USED, 'meta');
    this.#walk(meta.readBigUInt64LE(META_MAIN_ROOT), 'main', () => {});
    this.#walk(meta.readBigUInt64LE(META_FREE_ROOT), 'free', (data) => this.#markFree(data));
    const count = (state: number): number => this.#state.reduce((sum, one) => sum + (one === state ? 1 : 0), 0);
    const [used, free, leaked] = [count(USED), count(FREE), count(UNSEEN)];
    return { pageBytes: this.#pageBytes, lastPage, used, free, leaked, faults: this.#faults };
  }

  #readMeta(index: number): Buffer {
    const page = Buffer.alloc(META_TXN + 8);
    readSync(this.#fd, page, 0, page.length, index * this.#pageBytes);
    return page;
  }

  #walk(root: bigint, tree: string, onData: (data: Buffer) => void): void {
    if (root === NO_PAGE) return;
    const number = Number(root);
    if (!this.#mark(number, USED, tree)) return;
    const page = this.#readPages(number, 1);
    const flags = page.readUInt16LE(18);
    if (Number(page.readBigUInt64LE(0)) !== number || (flags & (PAGE_BRANCH | PAGE_LEAF)) === 0) {
      this.#faults.push(`page ${number} of ${tree} is not a page of a tree`);
      return;
    }
    const nodes = page.readUInt16LE(20) >> 1;
    for (let i = 0; i < nodes; i++) {
      const node = page.subarray(HEADER_BYTES + page.readUInt16LE(HEADER_BYTES + 2 * i));
      if (flags & PAGE_BRANCH) this.#walk(BigInt(node.readUIntLE(0, 6)), tree, onData);
      else this.#walkLeafNode(node, tree, onData);
    }
  }

  #walkLeafNode(node: Buffer, tree: string, onData: (data: Buffer) => void): void {
    const size = node.readUInt32LE(0);
    const flags = node.readUInt16LE(4);
    const dataAt = NODE_HEADER_BYTES + node.readUInt16LE(6);
    if (flags & NODE_SUB_DATA) {
      const name = node.toString('latin1', NODE_HEADER_BYTES, dataAt);
      this.#walk(node.readBigUInt64LE(dataAt + DB_ROOT), name, onData);
    } else if (flags & NODE_BIG_DATA) {
      const first = Number(node.readBigUInt64LE(dataAt));
      const pages = Number(node.readBigUInt64LE(dataAt + 16));
      for (let i = 0; i < pages; i++) this.#mark(first + i, USED, `${tree} (large value)`);
      onData(this.#readPages(first, pages).subarray(HEADER_BYTES, HEADER_BYTES + size));
    } else {
      onData(node.subarray(dataAt, dataAt + size));
    }
  }

  /**
   * Marks the pages of a free list: a length, then page numbers. An entry -n means a run of n pages that starts at the
   * next entry. Entries of 0 are skipped.
   */
  #markFree(list: Buffer): void {
    const entries = Number(list.readBigInt64LE(0));
    for (let i = 1; i <= entries; i++) {
      let pages = 1;
      let entry = Number(list.readBigInt64LE(8 * i));
      if (entry === 0) continue;
      if (entry < 0) {
        pages = -entry;
        entry = Number(list.readBigInt64LE(8 * ++i));
      }
      for (let page = entry; page < entry + pages; page++) this.#mark(page, FREE, 'free list');
    }
  }

  /** Returns false if the page does not exist or was already marked. */
  #mark(page: number, state: number, tree: string): boolean {
    const before = this.#state[page];
    if (before === undefined) this.#faults.push(`page ${page} of ${tree} is beyond the end`);
    else if (before !== UNSEEN)
      this.#faults.push(`page ${page} of ${tree} is also ${before === USED ? 'used' : 'free'}`);
    else this.#state[page] = state;
    return before === UNSEEN;
  }

  #readPages(page: number, count: number): Buffer {
    const bytes = Buffer.alloc(count * this.#pageBytes);
    const read = readSync(this.#fd, bytes, 0, bytes.length, page * this.#pageBytes);
    if (read < bytes.length) this.#faults.push(`page ${page} is missing at the end of the file`);
    return bytes;
  }
}
