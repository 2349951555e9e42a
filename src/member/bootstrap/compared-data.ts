/**
 * Detects members that joined a restored cluster under release 0.1. They received the log, but not the restored
 * snapshot before it. Their files do not show this, but their revision is lower than their peers' at the same index.
 *
 * A member that joined by log replication alone therefore compares revisions once. If it lacks data it never leads. It
 * keeps storing the log, because the cluster may need it for a quorum.
 */
import { codeOf } from '#core/base/thrown.ts';
import { decodeConfChange, decodeEntry, EntryType } from '#core/gen/raftpb.ts';
import { minorOf } from '#core/membership/versions.ts';
import type { File, FileSystem } from '#core/ports/file-system.ts';
import type { Server } from '#server/core.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { handOver, type LeadershipDeps } from '#server/api/leadership.ts';
import { sleep } from '#server/sleep.ts';
import { WalCorruptError } from '#adapters/storage/wal/errors.ts';
import { RecordType } from '#adapters/storage/wal/format.ts';
import { listSegments } from '#adapters/storage/wal/recovery.ts';
import { SegmentReader } from '#adapters/storage/wal/segment-reader.ts';
import type { DataDirectory } from './directory/data-directory.ts';
import type { Compared } from './directory/markers.ts';

const RETRY_MS = 2000;
/** A cluster with a member of release 0.1 has at most this version. */
const RELEASE_0_1_VERSION = '3.6.0';

type ComparedServer = Pick<Server, 'calls' | 'cluster' | 'core' | 'memberId' | 'store'>;

/**
 * Whether the log begins with the bootstrap entries of a cluster in which this member was not an initial member. Also
 * true if those entries are damaged: a needless comparison is harmless, and the scrub reports the damage.
 */
export function joinedByLog({ files, walDir }: Pick<DataDirectory, 'files' | 'walDir'>, memberId: bigint): boolean {
  const [oldest, ...later] = listSegments(files, walDir);
  if (oldest?.index !== 0) return false;
  const path = `${walDir}/${oldest.name}`;
  const file = openUnlessGone(files, path);
  if (file === undefined) return false;
  try {
    const reader = new SegmentReader(file, path, later.length === 0, undefined);
    let initialMembers = 0;
    while (reader.next() === 'record') {
      if (reader.type !== RecordType.entry) continue;
      const { type, term, data } = decodeEntry(reader.data);
      if (term !== BOOTSTRAP_TERM || type !== EntryType.EntryConfChange) break;
      if (decodeConfChange(data).nodeId === memberId) return false;
      initialMembers++;
    }
    return initialMembers > 0;
  } catch (error) {
    if (error instanceof WalCorruptError) return true;
    throw error;
  } finally {
    file.close();
  }
}

/** Whether this process created the member's data, and no leader of release 0.1 can have supplied it. */
export function isKnownWhole(startedEmpty: boolean, clusterVersion = RELEASE_0_1_VERSION): boolean {
  return startedEmpty && minorOf(clusterVersion) > minorOf(RELEASE_0_1_VERSION);
}

/** The WAL may delete an old segment concurrently. */
function openUnlessGone(files: FileSystem, path: string): File | undefined {
  try {
    return files.open(path, 'read');
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined;
    throw error;
  }
}

/** Retries until every peer has responded, and records the result. Calls `neverLead` if this member lacks data. */
export async function compareOnce(
  server: ComparedServer & LeadershipDeps,
  directory: DataDirectory,
  stopping: AbortSignal,
  neverLead: () => void,
): Promise<void> {
  const { logger, memberId, clock, node } = server;
  const pause = (): Promise<void> => sleep(clock, RETRY_MS, stopping).catch(() => {});
  let found: Compared | undefined;
  const revisions = new Map<bigint, number>();
  for (;;) {
    found = await compare(server, revisions).catch(() => undefined);
    if (found !== undefined) break;
    if (stopping.aborted) return;
    await pause();
  }
  if (stopping.aborted) return;
  directory.write('compared', found);
  if (found === 'whole') return;
  neverLead();
  logger.error(LACKING, { member: memberId.toString(16) });
  // A transfer can fail, for example if the target has only just started.
  while (node.isLeader && !stopping.aborted) {
    await handOver(server);
    await pause();
  }
}

export const LACKING =
  'this member lacks data that the cluster was restored with, and will not lead: empty its data directory, and start it with --initial-cluster-state=existing';

/**
 * After a linearizable read, a member with complete data has at least the revision that any peer reported before. A
 * majority is not enough, because the silent peer may be the only complete one. `revisions` collects the responses.
 */
async function compare(server: ComparedServer, revisions: Map<bigint, number>): Promise<Compared | undefined> {
  const { core, cluster, memberId, calls, store } = server;
  const pending = cluster.members().filter(({ id }) => id !== memberId && !revisions.has(id));
  await Promise.allSettled(
    pending.map(async ({ id, peerURLs }) => {
      const { header } = await calls.hashKv(peerURLs, 0);
      if (header !== undefined) revisions.set(id, header.revision);
    }),
  );
  await core.linearizable();
  if (Math.max(...revisions.values()) > store.currentRev) return 'lacking';
  return pending.every(({ id }) => revisions.has(id)) ? 'whole' : undefined;
}
