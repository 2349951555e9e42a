/** Recognises a store that no client has written to, before its log is applied. */
import { WireError } from '#core/base/wire.ts';
import { decodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { EntryType, type Entry } from '#core/gen/raftpb.ts';

export function hasNeverHeldKey(revision: number, unapplied: readonly Entry[]): boolean {
  return revision <= 1 && !unapplied.some(mayWriteKey);
}

function mayWriteKey({ type, data }: Entry): boolean {
  if (type !== EntryType.EntryNormal || data.length === 0) return false;
  try {
    const { put, txn } = decodeInternalRaftRequest(data);
    return put !== undefined || txn !== undefined;
  } catch (error) {
    // A request of etcd's v2 API.
    if (error instanceof WireError) return false;
    throw error;
  }
}
