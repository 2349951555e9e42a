/**
 * The two meta pages at the start of a data file. Commits overwrite them in turn, and LMDB uses the one with the higher
 * transaction ID. The pages of the older commit stay intact until the next commit has ended.
 */
import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { ifReadable } from '#core/base/read-failure.ts';
import { getUint16LE, getUint32LE, getUint64LE } from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import {
  DB_BYTES,
  DB_DEPTH_AT,
  DB_FLAGS_AT,
  DB_ROOT,
  FLAGS_AT,
  META_PAGES,
  PAGE_TXN_AT,
  readFully,
} from './page-format.ts';

export const MAGIC = 0xbeefc0de;
export const FORMAT_VERSION = 2;
const META_BYTES = 192;
const PAGE_META = 0x08;
const PAGE_SIZES = [4096, 8192, 16_384, 32_768, 65_536];
/** The flags that LMDB obeys in the two records: encryption, versions, duplicates and the order of keys. */
const OBEYED_FLAGS = 0x217e;
const INTEGER_KEYS = 0x08;

/** Offsets in a meta page. */
const MAGIC_AT = 24;
const VERSION_AT = 28;
const PAGE_SIZE_AT = 48;
const FREE_RECORD_AT = 48;
const MAIN_RECORD_AT = 96;
const LAST_PAGE_AT = 144;
const TXN_AT = 152;

/** A commit and the root of its main tree, which lists the tables. */
export interface StoredCommit {
  readonly txn: number;
  readonly mainRoot: number;
  /** The records of the main tree and of the tree that lists the free pages. They have the layout of a table's record. */
  readonly mainRecord: Uint8Array;
  readonly freeRecord: Uint8Array;
  readonly pageBytes: number;
  /** The last page in use or free. Free pages may be missing at the end of the file. */
  readonly lastPage: number;
}

/** Throws DamagedDataError if a meta page is invalid. */
export function readNewestCommit(fd: number): StoredCommit {
  const first = readMeta(fd, 0);
  const second = typeof first === 'string' ? first : readMeta(fd, first.pageBytes);
  if (typeof first === 'string') throw new DamagedDataError(undefined, first);
  if (typeof second === 'string') throw new DamagedDataError(undefined, `${second} (second meta page)`);
  const commit = commitInUse(first, second);
  if (commit === undefined) throw new DamagedDataError(undefined, 'the newest commit is in the wrong meta page');
  return commit;
}

/** LMDB takes the highest transaction ID, and then reads the meta page with that ID's parity. */
function commitInUse(first: StoredCommit, second: StoredCommit): StoredCommit | undefined {
  const txn = Math.max(first.txn, second.txn);
  const commit = txn % 2 === 0 ? first : second;
  return commit.txn === txn ? commit : undefined;
}

/** Whether the meta page matches its main root, which every commit rewrites. Meta pages have no checksum. */
export function hasOwnRoot(fd: number, { txn, mainRoot, pageBytes, lastPage }: StoredCommit): boolean {
  const header = mainRoot <= lastPage ? readAt(fd, mainRoot * pageBytes, PAGE_TXN_AT + 8) : 'beyond the end';
  return typeof header !== 'string' && getUint64LE(header, 0) === mainRoot && getUint64LE(header, PAGE_TXN_AT) === txn;
}

/** As readNewestCommit, and also throws if the commit does not match its root. No commit may be in flight. */
export function readCheckedCommit(fd: number): StoredCommit {
  const commit = readNewestCommit(fd);
  if (!hasOwnRoot(fd, commit)) throw new DamagedDataError(undefined, 'a meta page does not match its root page');
  return commit;
}

/**
 * The newest commit whose meta page is intact, and whether LMDB would use it. undefined: neither page is intact.
 * With `skipsUnreadable`, a page that cannot be read counts as not intact.
 */
export function survivingCommit(
  fd: number,
  skipsUnreadable: boolean,
): (StoredCommit & { position: number; isInUse: boolean }) | undefined {
  const attempt = <T>(read: () => T): T | undefined => (skipsUnreadable ? ifReadable(read) : read());
  const intact = [0, ...PAGE_SIZES].flatMap((position) => {
    const commit = attempt(() => readMeta(fd, position));
    return typeof commit === 'object' && attempt(() => hasOwnRoot(fd, commit)) === true
      ? [{ ...commit, position }]
      : [];
  });
  // The IDs are equal after restoreMetaPage. LMDB then uses the second page for an odd one.
  const [newest] = intact.toSorted((a, b) => b.txn - a.txn || (a.txn % 2) * (b.position - a.position));
  if (newest === undefined) return undefined;
  const other = attempt(() => readMeta(fd, newest.pageBytes - newest.position));
  if (typeof other !== 'object' || other.pageBytes !== newest.pageBytes) return { ...newest, isInUse: false };
  const inUse = newest.position === 0 ? commitInUse(newest, other) : commitInUse(other, newest);
  return { ...newest, isInUse: inUse === newest };
}

/** Overwrites a damaged meta page with the intact one, and returns whether it did. The file must not be open. */
export function restoreMetaPage(path: string, skipsUnreadable = false): boolean {
  const fd = openSync(path, 'r+');
  try {
    const intact = survivingCommit(fd, skipsUnreadable);
    if (intact === undefined || intact.isInUse) return false;
    const page = Buffer.alloc(intact.pageBytes);
    readFully(fd, page, intact.position);
    const position = intact.pageBytes - intact.position;
    page.writeBigUInt64LE(BigInt(position / intact.pageBytes), 0);
    writeSync(fd, page, 0, page.length, position);
    fdatasyncSync(fd);
    return true;
  } finally {
    closeSync(fd);
  }
}

/** Both meta pages for a copy of `commit` that has no free pages, and ends with its main root. */
export function packedMetaPages(fd: number, { txn, pageBytes }: StoredCommit, mainRoot: number): Uint8Array {
  const pages = Buffer.alloc(META_PAGES * pageBytes);
  readFully(fd, pages, (txn % META_PAGES) * pageBytes, META_BYTES);
  // The start of the free list's record holds the file's page size and flags.
  pages.fill(0, FREE_RECORD_AT + DB_DEPTH_AT, FREE_RECORD_AT + DB_ROOT);
  pages.fill(0xff, FREE_RECORD_AT + DB_ROOT, FREE_RECORD_AT + DB_BYTES);
  pages.writeBigUInt64LE(BigInt(mainRoot), MAIN_RECORD_AT + DB_ROOT);
  pages.writeBigUInt64LE(BigInt(mainRoot), LAST_PAGE_AT);
  pages.copyWithin(pageBytes, 0, META_BYTES);
  for (let page = 0; page < META_PAGES; page++) pages.writeBigUInt64LE(BigInt(page), page * pageBytes);
  return pages;
}

/** Returns what is wrong if there is no valid meta page at `position`. */
function readMeta(fd: number, position: number): StoredCommit | string {
  const meta = readAt(fd, position, META_BYTES);
  if (typeof meta === 'string') return meta;
  if (getUint32LE(meta, MAGIC_AT) !== MAGIC) return 'it is not an LMDB file';
  const version = getUint16LE(meta, VERSION_AT);
  if (version !== FORMAT_VERSION) return `its format is version ${version}, not ${FORMAT_VERSION}`;
  const pageBytes = getUint32LE(meta, PAGE_SIZE_AT);
  const isPlaced = PAGE_SIZES.includes(pageBytes) && (position === 0 || position === pageBytes);
  if (!isPlaced || (getUint16LE(meta, FLAGS_AT) & PAGE_META) === 0) return 'a meta page is invalid';
  const flagsOf = (recordAt: number): number => getUint16LE(meta, recordAt + DB_FLAGS_AT) & OBEYED_FLAGS;
  if (flagsOf(FREE_RECORD_AT) !== INTEGER_KEYS || flagsOf(MAIN_RECORD_AT) !== 0) return 'a meta page has invalid flags';
  return {
    txn: getUint64LE(meta, TXN_AT),
    mainRoot: getUint64LE(meta, MAIN_RECORD_AT + DB_ROOT),
    mainRecord: meta.subarray(MAIN_RECORD_AT, MAIN_RECORD_AT + DB_BYTES),
    freeRecord: meta.subarray(FREE_RECORD_AT, FREE_RECORD_AT + DB_BYTES),
    pageBytes,
    lastPage: getUint64LE(meta, LAST_PAGE_AT),
  };
}

function readAt(fd: number, position: number, length: number): Uint8Array | string {
  const bytes = new Uint8Array(length);
  const isComplete = Number.isSafeInteger(position) && readFully(fd, bytes, position) === length;
  return isComplete ? bytes : `it has fewer than ${position + length} bytes`;
}
