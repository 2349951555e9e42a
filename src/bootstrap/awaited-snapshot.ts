/** Opens the log after an interrupted snapshot installation: the log begins at a snapshot that the database lacks. */
import { must } from '../base/assert.ts';
import type { SnapshotMetadata } from '../gen/raftpb.ts';
import type { Member } from '../membership/member.ts';
import { openWal } from '../storage/wal/open.ts';
import type { WalOptions } from '../storage/wal/wal-options.ts';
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
): Promise<OpenedLog> {
  await markSnapshotInWal(options, snapshot);
  const { wal, log } = openWal(options, snapshot.index, { bytesMax });
  const { nodeID, clusterID } = log.metadata;
  const { index, term = index === snapshot.index ? snapshot.term : undefined } = log.start;
  return {
    memberId: nodeID,
    clusterId: clusterID,
    log: wal,
    hardState: log.hardState,
    logStart: { index, term: must(term, 'term of the entry that the log begins after') },
    isRestored: false,
    entries: log.entries,
    contacts,
  };
}
