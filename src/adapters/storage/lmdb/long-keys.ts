/**
 * Stores keys that are longer than LMDB allows, in key order, as a trie of chunks.
 *
 * A key shorter than CHUNK_BYTES is a plain row of its table. For any other key, the first CHUNK_BYTES form a row whose
 * value points to a node. The rest of the key, which may be empty, is stored in that node by the same rule. The rows of
 * all nodes share one stored table, prefixed with their node's ID.
 *
 * Invariants:
 * - A row is a pointer if and only if its key, without the ID, has exactly CHUNK_BYTES.
 * - A pointer sorts where all keys below it do.
 * - A node is never empty: deleting its last row also deletes the pointer.
 */
import { assert } from '#core/base/assert.ts';
import { concatBytes } from '#core/base/bytes.ts';
import { LONG_KEYS } from './page-format.ts';
import type { StoredTable } from './environment.ts';
import type { StoredRows } from './stored-rows.ts';

/** Three such keys fit on a page of 4 KiB; LMDB wants at least two. */
export const CHUNK_BYTES = 1024;
export const NODE_ID_BYTES = 8;
export const POINTER_BYTES = 16;

export function isLongKey(key: Uint8Array): boolean {
  return key.length >= CHUNK_BYTES;
}

/** The id that a pointer's value holds, as the prefix of its node's rows. */
export function nodeOf(pointer: Uint8Array): Uint8Array {
  assert(pointer.length === POINTER_BYTES, 'not a pointer to a node', { bytes: pointer.length });
  return pointer.subarray(0, NODE_ID_BYTES);
}

/** The value of a row; `key` may be long. */
export function getLong(rows: Pick<StoredRows, 'get'>, table: StoredTable, key: Uint8Array): Uint8Array | undefined {
  let rest = key;
  let stored = table;
  let node: Uint8Array = new Uint8Array(0);
  while (isLongKey(rest)) {
    const pointer = rows.get(stored, concatBytes(node, rest.subarray(0, CHUNK_BYTES)));
    if (pointer === undefined) return undefined;
    node = nodeOf(pointer);
    stored = LONG_KEYS;
    rest = rest.subarray(CHUNK_BYTES);
  }
  return rows.get(stored, concatBytes(node, rest));
}
