/**
 * Pages of an LMDB data file (data format 2 on a little-endian 64-bit machine).
 *
 * A page is a header of 24 bytes (page number, transaction, padding, flags at 18, lower at 20, upper at 22; or the number of
 * pages of an overflow run at 20), then a 16-bit offset per node, counted from the end of the header. A node is low, high,
 * flags, key size (16 bits each), the key, the data.
 */
import { readSync } from 'node:fs';

export const HEADER_BYTES = 24;
export const NODE_HEADER_BYTES = 8;
export const PAGE_BRANCH = 0x01;
export const PAGE_LEAF = 0x02;
export const NODE_BIG_DATA = 0x01;
export const PAGE_OVERFLOW = 0x04;
export const META_PAGES = 2;
/** LMDB creates no file with larger pages. */
export const PAGE_BYTES_MAX = 65_536;
/** Header offset of the ID of the transaction that wrote the page. */
export const PAGE_TXN_AT = 8;
/** A page number with all bits set, which marks an empty tree, is at least this. */
export const NO_PAGE_MIN = 2 ** 48;
/** The size of a page number in a branch. Elsewhere it has two more bytes, which are 0. */
export const PAGE_NUMBER_BYTES = 6;
/** Header offsets of the page's flags and of the end of its node offsets. */
export const FLAGS_AT = 18;
export const LOWER_AT = 20;
/** The size of a table's record, and the offsets of its flags and of its tree's depth. */
export const DB_BYTES = 48;
export const DB_FLAGS_AT = 4;
export const DB_DEPTH_AT = 6;
/** Offsets of the counts of branch, leaf and overflow pages in a table's record. */
export const DB_PAGE_COUNTS = [8, 16, 24] as const;
/** Offset of the root page in a table's record. */
export const DB_ROOT = 40;
/** Where the parts of keys that are too long for LMDB live; see long-keys.ts. */
export const LONG_KEYS = 'longKeys';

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
