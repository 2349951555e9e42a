/**
 * The position up to which the database reflects the log. It is committed atomically with the changes up to that index.
 */
import { getUint64BE, putUint64BE } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { ConfState } from '#core/gen/raftpb.ts';
import { storedStorageVersion } from '#core/membership/versions.ts';
import type { Reader } from '#core/mvcc/backend.ts';
import { APPLIED } from '#core/mvcc/meta.ts';
import type { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { decodeConfState, encodeConfState } from '../raft/conf-state.ts';

export interface AppliedState {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

export function readApplied(reader: Reader): AppliedState {
  const index = reader.get('meta', utf8Encode(APPLIED.index));
  const term = reader.get('meta', utf8Encode(APPLIED.term));
  const confState = reader.get('meta', utf8Encode(APPLIED.confState));
  return {
    index: index === undefined ? 0 : getUint64BE(index, 0),
    term: term === undefined ? 0 : getUint64BE(term, 0),
    confState: decodeConfState(confState),
  };
}

/** The rows of table `meta` that record the applied state and the storage version. */
export function appliedRows(applied: AppliedState, clusterVersion: string | undefined): Map<string, Uint8Array> {
  const storageVersion = storedStorageVersion(clusterVersion);
  return new Map([
    ...(storageVersion === undefined ? [] : [[APPLIED.storageVersion, utf8Encode(storageVersion)] as const]),
    [APPLIED.index, uint64(applied.index)],
    [APPLIED.term, uint64(applied.term)],
    [APPLIED.confState, encodeConfState(applied.confState)],
  ]);
}

/** Puts the applied state into the write buffer, so that it is flushed with the changes up to its index. */
export function stampApplied(buffer: WriteBuffer, applied: AppliedState, clusterVersion: string | undefined): void {
  const rows = appliedRows(applied, clusterVersion);
  for (const [name, value] of rows) buffer.put('meta', utf8Encode(name), value);
  if (!rows.has(APPLIED.storageVersion)) buffer.delete('meta', utf8Encode(APPLIED.storageVersion));
}

function uint64(value: number): Uint8Array {
  const out = new Uint8Array(8);
  putUint64BE(out, 0, value);
  return out;
}
