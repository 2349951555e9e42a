/** The nodes in the pages of an LMDB tree. For the layout see page-format.ts. */
import { compareBytesAt, getUint16LE, getUint32LE, getUint64LE } from '#core/base/bytes.ts';
import {
  FLAGS_AT,
  HEADER_BYTES,
  LOWER_AT,
  NODE_BIG_DATA,
  NODE_HEADER_BYTES,
  PAGE_BRANCH,
  PAGE_LEAF,
} from './page-format.ts';

/** Number of nodes in the page that begins at offset `start` of `bytes`. */
export function nodeCount(bytes: Uint8Array, start: number): number {
  return getUint16LE(bytes, start + LOWER_AT) >> 1;
}

export function isBranchPage(bytes: Uint8Array, start: number): boolean {
  const flags = getUint16LE(bytes, start + FLAGS_AT);
  if ((flags & (PAGE_BRANCH | PAGE_LEAF)) === 0)
    throw new Error(`page ${getUint64LE(bytes, start)} is neither a branch nor a leaf`);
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

/** Whether the value is in overflow pages. If so, it begins at LARGE_VALUE_START in page valuePage(). */
export function isLargeValue(bytes: Uint8Array, node: number): boolean {
  return (getUint16LE(bytes, node + 4) & NODE_BIG_DATA) !== 0;
}

export const LARGE_VALUE_START = HEADER_BYTES;

export function valuePage(bytes: Uint8Array, node: number): number {
  return getUint64LE(bytes, keyStart(node) + keyLength(bytes, node));
}

/** The number of overflow pages. It follows the first page's number and its transaction ID. */
export function valuePageCount(bytes: Uint8Array, node: number): number {
  return getUint64LE(bytes, keyStart(node) + keyLength(bytes, node) + 16);
}

/** As compareBytes(key of the node, key). */
export function compareNode(bytes: Uint8Array, node: number, key: Uint8Array): number {
  return compareBytesAt(bytes, keyStart(node), keyLength(bytes, node), key);
}

/** Decodes a table's name from the key of its record, which is NUL-terminated. */
export function tableNameIn(key: Uint8Array): string {
  return Buffer.from(key.subarray(0, -1)).toString();
}
