/** Decodes the data of a log entry. */
import { commandOf, entryId } from '#core/apply/command.ts';
import { legacyCommandOf } from '#core/apply/legacy-command.ts';
import { WireError } from '#core/base/wire.ts';
import { decodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import type { ReadEntry } from '../raft/proposals.ts';

export function readEntry(data: Uint8Array): ReadEntry {
  const entry = decodeRequest(data);
  if (entry === undefined) return { id: 0n, command: legacyCommandOf(data), header: undefined };
  return { id: entryId(entry), command: commandOf(entry), header: entry.header };
}

/** Returns undefined for etcd v2 requests, which etcd members up to 3.5 still append to the log. */
function decodeRequest(data: Uint8Array): ReturnType<typeof decodeInternalRaftRequest> | undefined {
  try {
    return decodeInternalRaftRequest(data);
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}
