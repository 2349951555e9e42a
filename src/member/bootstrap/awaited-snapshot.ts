/** Opens a log that begins at a snapshot which the database lacks: after an interrupted installation, or during a repair. */
import { must } from '#core/base/assert.ts';
import type { SnapshotMetadata } from '#core/gen/raftpb.ts';
import type { Member } from '#core/membership/member.ts';
import type { DurableLog } from '#server/raft/durable-log.ts';
import { openWal } from '#adapters/storage/wal/open.ts';
import type { WalContents } from '#adapters/storage/wal/recovery.ts';
import type { WalOptions } from '#adapters/storage/wal/wal-options.ts';
import { markSnapshotInWal, type OpenedLog } from './open-log.ts';

/**
 * Opens the log for further appends. `contacts` are the members listed in the snapshot. Up to `bytesMax` of the entries
 * that wait for the database stay in memory; the rest are replayed from disk later.
 */
export async function openLogAtSnapshot(
  options: WalOptions,
  snapshot: SnapshotMetadata,
  contacts: readonly Member[],
  bytesMax: number,
  signal: AbortSignal,
): Promise<OpenedLog> {
  await markSnapshotInWal(options, snapshot, signal);
  const { wal, log } = openWal(options, snapshot.index, { bytesMax });
  const { index, term = index === snapshot.index ? snapshot.term : undefined } = log.start;
  return openedLog(wal, { ...log, start: { index, term } }, contacts);
}

/** As openLogAtSnapshot, while the snapshot is yet to come from a peer. It must be at `indexMin` or later. */
export function openLogWithoutState(
  options: WalOptions,
  bytesMax: number,
): { readonly opened: OpenedLog; readonly indexMin: number } {
  const { wal, log } = openWal(options, undefined, { bytesMax });
  return { opened: openedLog(wal, log, []), indexMin: Math.max(log.continuesFrom, 1) };
}

function openedLog(wal: DurableLog, log: WalContents, contacts: readonly Member[]): OpenedLog {
  const { metadata, hardState, start, entries } = log;
  return {
    memberId: metadata.nodeID,
    clusterId: metadata.clusterID,
    log: wal,
    hardState,
    logStart: { index: start.index, term: must(start.term, 'term of the entry that the log begins after') },
    isRestored: start.isRestored === true,
    entries,
    contacts,
  };
}
