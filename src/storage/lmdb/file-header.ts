/**
 * Checks a data file before LMDB maps it. LMDB checks only the first page, and reading a page beyond the end of a
 * truncated file would kill the process with a signal.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { must } from '../../base/assert.ts';
import { auditPages } from './page-audit.ts';

export const MAGIC = 0xbeefc0de;
export const FORMAT_VERSION = 2;
const META_BYTES = 192;
const META_PAGES = 2;

/** Offsets in a meta page. */
const MAGIC_AT = 24;
const VERSION_AT = 28;
const PAGE_SIZE_AT = 48;
const MAIN_ROOT_AT = 136;
const LAST_PAGE_AT = 144;
const TXN_AT = 152;

/** Throws an Error that names the file and says what is wrong with it. */
export function checkDataFile(path: string): void {
  const fault = findFault(path);
  if (fault !== undefined) throw new Error(`damaged or foreign database file ${path}: ${fault}`);
}

function findFault(path: string): string | undefined {
  const fd = openSync(path, 'r');
  try {
    const bytes = fstatSync(fd).size;
    const first = readMeta(fd, 0);
    if (first === undefined) return `it has only ${bytes} bytes`;
    const fault = metaFault(first);
    if (fault !== undefined) return fault;
    const pageBytes = first.readUInt32LE(PAGE_SIZE_AT);
    const second = readMeta(fd, pageBytes);
    if (second === undefined) return `it has only ${bytes} bytes`;
    const secondFault = metaFault(second);
    if (secondFault !== undefined) return `${secondFault} (second meta page)`;
    const expected = bytesOf(first, second);
    return bytes < expected ? missingPagesFault(path, bytes, expected) : undefined;
  } finally {
    closeSync(fd);
  }
}

function newestOf(first: Buffer, second: Buffer): Buffer {
  return first.readBigUInt64LE(TXN_AT) > second.readBigUInt64LE(TXN_AT) ? first : second;
}

/** The file's length according to the newest commit, including free pages. */
function bytesOf(first: Buffer, second: Buffer): number {
  return (Number(newestOf(first, second).readBigUInt64LE(LAST_PAGE_AT)) + 1) * first.readUInt32LE(PAGE_SIZE_AT);
}

/** Returns the meta pages of a healthy file, and its length according to them. */
export function readHead(fd: number): { readonly head: Uint8Array; readonly sizeBytes: number } {
  const pageBytes = must(readMeta(fd, 0), 'first meta page').readUInt32LE(PAGE_SIZE_AT);
  const head = Buffer.alloc(META_PAGES * pageBytes);
  readSync(fd, head, 0, head.length, 0);
  return { head, sizeBytes: bytesOf(head, head.subarray(pageBytes)) };
}

/** A commit and the root of its main tree, which lists the tables. */
export interface StoredCommit {
  readonly txn: number;
  readonly mainRoot: number;
  readonly pageBytes: number;
  /** The last page in use or free. Free pages may be missing at the end of the file. */
  readonly lastPage: number;
}

/** Reads the newest commit of a healthy file. */
export function readNewestCommit(fd: number): StoredCommit {
  const first = must(readMeta(fd, 0), 'first meta page');
  const pageBytes = first.readUInt32LE(PAGE_SIZE_AT);
  const second = must(readMeta(fd, pageBytes), 'second meta page');
  const newest = newestOf(first, second);
  return {
    txn: Number(newest.readBigUInt64LE(TXN_AT)),
    mainRoot: Number(newest.readBigUInt64LE(MAIN_ROOT_AT)),
    pageBytes,
    lastPage: Number(newest.readBigUInt64LE(LAST_PAGE_AT)),
  };
}

function readMeta(fd: number, position: number): Buffer | undefined {
  const meta = Buffer.alloc(META_BYTES);
  return readSync(fd, meta, 0, META_BYTES, position) === META_BYTES ? meta : undefined;
}

function metaFault(meta: Buffer): string | undefined {
  if (meta.readUInt32LE(MAGIC_AT) !== MAGIC) return 'it is not an LMDB file';
  const version = meta.readUInt32LE(VERSION_AT) & 0xffff;
  if (version !== FORMAT_VERSION) return `its format is version ${version}, not ${FORMAT_VERSION}`;
  return undefined;
}

/** The last pages of a healthy file may be missing when they are free: they were never written. */
function missingPagesFault(path: string, bytes: number, expected: number): string | undefined {
  const fault = auditPages(path).faults[0];
  return fault === undefined ? undefined : `it has ${bytes} of ${expected} bytes; ${fault}`;
}
