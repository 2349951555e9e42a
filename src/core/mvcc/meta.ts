/** The rows of table `meta`. */
import { utf8Encode } from '../base/utf8.ts';
import type { Reader } from './backend.ts';
import { encodeRevision, revisionMain } from './revision.ts';

/** etcd's row names for the applied log position, the Raft configuration and the schema version. */
export const APPLIED = {
  index: 'consistent_index',
  term: 'term',
  confState: 'confState',
  storageVersion: 'storageVersion',
} as const;

/** The revision of the latest compaction, as in etcd. That compaction is unfinished while finishedCompactRev is lower. */
export const SCHEDULED_COMPACT_REV = utf8Encode('scheduledCompactRev');
export const FINISHED_COMPACT_REV = utf8Encode('finishedCompactRev');
/**
 * The current revision. etcd has no such row and derives the revision from the newest row of `rev`. Storing it keeps the
 * revision from decreasing when a compaction deletes that row.
 */
export const CURRENT_REVISION = utf8Encode('currentRevision');

/**
 * The IDs of the member and the cluster that own the database, 8 bytes big endian each. Not part of etcd's format
 * either.
 */
export const MEMBER_IDENTITY = utf8Encode('quorateMember');

/** Revisions in `meta` are revision keys with sub-revision 0. */
export function encodeMetaRevision(main: number): Uint8Array {
  return encodeRevision(main, 0);
}

export function readMetaRevision(reader: Reader, name: Uint8Array): number | undefined {
  const row = reader.get('meta', name);
  return row === undefined ? undefined : revisionMain(row);
}
