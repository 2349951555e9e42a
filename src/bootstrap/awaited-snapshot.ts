/** The log of a member that was interrupted while it took a snapshot over: it begins there, and the database does not hold that yet. */
import { must } from '../base/assert.ts';
import type { SnapshotMetadata } from '../gen/raftpb.ts';
import type { Member } from '../membership/member.ts';
import { openWal } from '../storage/wal/open.ts';
import type { WalOptions } from '../storage/wal/wal-options.ts';
import { markTaken, type OpenedLog } from './open-log.ts';

/**
 * Opens it so that entries can go on to be stored. `contacts`: the members as the snapshot knows them. Of the entries that wait for
 * the database, `bytesMax` are kept in memory; the rest is read again.
 */
export async function openLogAtSnapshot(
  options: WalOptions,
  snapshot: SnapshotMetadata,
  contacts: readonly Member[],
  bytesMax: number,
): Promise<OpenedLog> {
  await markTaken(options, snapshot);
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
