/**
 * Pages of an LMDB data file (data format 2 on a little-endian 64-bit machine).
 *
 * A page is a header of 24 bytes (page number, transaction, padding, flags at 18, lower at 20, upper at 22; or the number of
 * pages of an overflow run at 20), then a 16-bit offset per node, counted from the end of the header. A node is low, high,
 * flags, key size (16 bits each), the key, the data.
 */
import { readSync, writeSync } from 'node:fs';
import { putUint16LE, putUint64LE } from '../../base/bytes.ts';

export const HEADER_BYTES = 24;
export const NODE_HEADER_BYTES = 8;
export const PAGE_BRANCH = 0x01;
export const PAGE_LEAF = 0x02;
export const PAGE_OVERFLOW = 0x04;
export const NODE_BIG_DATA = 0x01;
/** Size of the reference that replaces a value stored in overflow pages: first page, transaction, page count. */
export const LARGE_VALUE_BYTES = 24;
/** Header offsets of the page's flags, of the end of its node offsets, and of the start of its nodes. */
export const FLAGS_AT = 18;
export const LOWER_AT = 20;
export const UPPER_AT = 22;
/** A table's record: levels (16 bits), branch pages, leaf pages, pages of large values, rows, root. */
export const DB_DEPTH = 6;
export const DB_BRANCH_PAGES = 8;
export const DB_LEAF_PAGES = 16;
export const DB_OVERFLOW_PAGES = 24;
export const DB_ROWS = 32;
export const DB_ROOT = 40;

/** Reads up to `length` bytes and returns the count, which is smaller only at the end of the file. */
export function readFully(fd: number, into: Uint8Array, position: number, length = into.length): number {
  let at = 0;
  while (at < length) {
    const count = readSync(fd, into, at, length - at, position + at);
    if (count === 0) break;
    at += count;
  }
  return at;
}

export function writeFully(fd: number, bytes: Uint8Array, position: number): void {
  let at = 0;
  while (at < bytes.length) at += writeSync(fd, bytes, at, bytes.length - at, position + at);
}

export interface PageHeader {
  readonly page: number;
  /** The transaction that wrote the page. */
  readonly txn: number;
  readonly flags: number;
}

export function writePageHeader(page: Uint8Array, { page: number, txn, flags }: PageHeader): void {
  putUint64LE(page, 0, number);
  putUint64LE(page, 8, txn);
  putUint16LE(page, FLAGS_AT - 2, 0);
  putUint16LE(page, FLAGS_AT, flags);
}
