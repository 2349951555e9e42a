/**
 * Replaces a damaged WAL with the log that the member still holds in memory. A start could not tell what the damage has
 * destroyed, so it would give up the member's vote, and wait until the other voters have a quorum without it.
 *
 * Invariant: the new WAL has the member's term and vote, and every entry after the database's last commit. So the member
 * forgets nothing that it has promised. Until the rename, a crash leaves the damaged WAL and the pending repair.
 */
import { encodeMetadata } from '#core/gen/etcdserver.ts';
import type { Backend } from '#core/mvcc/backend.ts';
import type { Raft } from '#core/raft/raft.ts';
import { readApplied, type AppliedState } from '#server/state/applied-state.ts';
import type { LogLock } from '#adapters/storage/wal/wal-options.ts';
import type { DataDirectory } from '../directory/data-directory.ts';
import { replaceDamagedWal } from './damaged-files.ts';
import type { RepairRecord } from './repair-record.ts';

export interface StoppedMember {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly directory: DataDirectory;
  readonly backend: Backend;
  readonly repairs: RepairRecord;
  readonly logLock: LogLock;
}

/** Whether the WAL's damage is proven, and is the only open repair. A scrub verifies the database before the WAL. */
export function hasOnlyWalDamage({ pending, rejoining }: RepairRecord): boolean {
  if (pending?.file !== 'wal' || pending.isUnreadable === true || rejoining !== undefined) return false;
  return pending.step === undefined && pending.majority === undefined && pending.givesUpLog !== true;
}

/** Call once Raft and the flushes have stopped, and the WAL is closed. Leaves the repair to the next start if memory does not suffice. */
export function rewriteWal(member: StoppedMember, raft: Raft): void {
  const { memberId: nodeID, clusterId: clusterID, directory, repairs, logLock: lock } = member;
  if (!hasOnlyWalDamage(repairs) || raft.isCatchingUp || raft.awaitsSnapshot) return;
  const start = flushedState(member.backend);
  if (start.index === 0 || raft.termAt(start.index) !== start.term || directory.storedSnapshot() !== undefined) return;
  const { term, vote, committed: commit } = raft.status();
  const log = { start, entries: raft.entriesAfter(start.index), hardState: { term, vote, commit } };
  const { files, walDir } = directory;
  replaceDamagedWal(
    { files, walDir, lock },
    { ...log, metadataBytes: encodeMetadata({ nodeID, clusterID }), crc: 0 },
    false,
  );
  repairs.completed('database');
}

function flushedState(backend: Backend): AppliedState {
  const view = backend.view();
  try {
    return readApplied(view);
  } finally {
    view.close();
  }
}
