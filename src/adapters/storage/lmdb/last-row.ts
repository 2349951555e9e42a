/** Finds the last row before a key, reassembling long keys; see long-keys.ts. */
import { EMPTY, concatBytes, prefixEnd } from '#core/base/bytes.ts';
import type { Table } from '#core/mvcc/backend.ts';
import { LONG_KEYS } from './page-format.ts';
import type { StoredTable } from './environment.ts';
import { CHUNK_BYTES, isLongKey, nodeOf } from './long-keys.ts';
import type { StoredRows } from './stored-rows.ts';

interface Row {
  key: Uint8Array;
  value: Uint8Array;
}

/** The last row of the table with key < `before`; undefined: the last of all. */
export function lastRow(rows: StoredRows, table: Table, before: Uint8Array | undefined): Row | undefined {
  if (before?.length === 0) return undefined;
  return lastInNode({ rows, stored: table, node: EMPTY, chunks: [] }, before);
}

interface TrieNode {
  readonly rows: StoredRows;
  readonly stored: StoredTable;
  /** Id of the node, the prefix of its rows; empty for the table itself. */
  readonly node: Uint8Array;
  /** The part of the key above the node. */
  readonly chunks: readonly Uint8Array[];
}

function lastInNode(parent: TrieNode, before: Uint8Array | undefined): Row | undefined {
  if (before === undefined || !isLongKey(before)) return lastBeforeShort(parent, before);
  const chunk = before.subarray(0, CHUNK_BYTES);
  const { rows, stored, node } = parent;
  const pointer = rows.get(stored, concatBytes(node, chunk));
  const below = pointer && lastInNode(childOf(parent, chunk, pointer), before.subarray(CHUNK_BYTES));
  return below ?? lastBeforeShort(parent, chunk);
}

/** `before` is no longer than a chunk, so the keys below a chunk are all before it or none is. */
function lastBeforeShort(parent: TrieNode, before: Uint8Array | undefined): Row | undefined {
  const { node, chunks } = parent;
  const cursor = parent.rows.scratch(parent.stored);
  const end = before === undefined ? (prefixEnd(node) ?? EMPTY) : concatBytes(node, before);
  if (!cursor.seekBefore(end) || !cursor.startsWith(node)) return undefined;
  const rest = cursor.takeKey().subarray(node.length);
  const value = cursor.takeValue();
  if (rest.length === CHUNK_BYTES) return lastInNode(childOf(parent, rest, value), undefined);
  return { key: chunks.length === 0 ? rest : concatBytes(...chunks, rest), value };
}

function childOf(parent: TrieNode, chunk: Uint8Array, pointer: Uint8Array): TrieNode {
  return { rows: parent.rows, stored: LONG_KEYS, node: nodeOf(pointer), chunks: [...parent.chunks, chunk] };
}
