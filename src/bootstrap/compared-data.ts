/**
 * Members that joined a restored cluster when it was served by release 0.1 got the log, and not what the snapshot before it held.
 * Nothing in their files tells that; their revision is lower than the others' at the same place of the log. Who joined by the log
 * alone is compared once. One that lacks data goes on storing the log, which the cluster may need it for, and does not lead.
 */
import { join } from 'node:path';
import { codeOf } from '../base/thrown.ts';
import { utf8Encode } from '../base/utf8.ts';
import { decodeConfChange, decodeEntry, EntryType } from '../gen/raftpb.ts';
import type { File, FileSystem } from '../ports/file-system.ts';
import type { Server } from '../server/core.ts';
import { BOOTSTRAP_TERM } from '../server/raft/bootstrap.ts';
import { handOver, type LeadershipDeps } from '../server/api/leadership.ts';
import { RecordType } from '../storage/wal/format.ts';
import { listSegments } from '../storage/wal/recovery.ts';
import { SegmentReader } from '../storage/wal/segment-reader.ts';
import { readFileBytes, removeIfThere, writeFileAtomic } from '../storage/atomic-files.ts';

const AGAIN_MS = 2000;

/** What the comparison said, if there was one. */
export type Compared = 'whole' | 'lacking';

type ComparedServer = Pick<Server, 'calls' | 'cluster' | 'core' | 'memberId' | 'store'>;

export interface ComparisonPaths {
  readonly files: FileSystem;
  readonly dataDir: string;
  readonly walDir: string;
}

export function comparedBefore({ files, dataDir }: ComparisonPaths): Compared | undefined {
  const path = pathIn(dataDir);
  if (!files.exists(path)) return undefined;
  return Buffer.from(readFileBytes(files, path)).toString() === 'lacking' ? 'lacking' : 'whole';
}

/** The operator has decided that these data are the cluster's. */
export function forgetComparison(files: FileSystem, dataDir: string): void {
  removeIfThere(files, pathIn(dataDir));
}

/** Whether the log begins with the founding of a cluster, by others than this member. */
export function joinedByLog({ files, walDir }: ComparisonPaths, memberId: bigint): boolean {
  const [oldest, ...later] = listSegments(files, walDir);
  if (oldest?.index !== 0) return false;
  const path = `${walDir}/${oldest.name}`;
  const file = openUnlessGone(files, path);
  if (file === undefined) return false;
  try {
    const reader = new SegmentReader(file, path, later.length === 0, undefined);
    let initialCluster = 0;
    while (reader.next() === 'record') {
      if (reader.type !== RecordType.entry) continue;
      const { type, term, data } = decodeEntry(reader.data);
      if (term !== BOOTSTRAP_TERM || type !== EntryType.EntryConfChange) break;
      if (decodeConfChange(data).nodeId === memberId) return false;
      initialCluster++;
    }
    return initialCluster > 0;
  } finally {
    file.close();
  }
}

/** The log deletes what it no longer needs, while it is looked at, too. */
function openUnlessGone(files: FileSystem, path: string): File | undefined {
  try {
    return files.open(path, 'read');
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined;
    throw error;
  }
}

/** Goes on until a majority has answered; `neverLead` is called where this member turns out to lack data. */
export async function compareOnce(
  server: ComparedServer & LeadershipDeps,
  place: ComparisonPaths,
  isStopped: () => boolean,
  neverLead: () => void,
): Promise<void> {
  const { logger, memberId, clock, node } = server;
  const pause = (): Promise<void> => new Promise((resolve) => void clock.after(AGAIN_MS, resolve));
  let found: Compared | undefined;
  for (;;) {
    found = await compare(server).catch(() => undefined);
    if (found !== undefined) break;
    if (isStopped()) return;
    await pause();
  }
  if (isStopped()) return;
  writeFileAtomic(place.files, pathIn(place.dataDir), utf8Encode(found));
  if (found === 'whole') return;
  neverLead();
  logger.error(LACKING, { member: memberId.toString(16) });
  // One try may fail: the other one has just been started, for example.
  while (node.isLeader && !isStopped()) {
    await handOver(server);
    await pause();
  }
}

export const LACKING =
  'this member lacks data that the cluster was restored with, and will not lead: empty its data directory, and start it with --initial-cluster-state=existing';

/** Whoever has applied all that another one had has its revision too. */
async function compare(server: ComparedServer): Promise<Compared | undefined> {
  const { core, cluster, memberId, calls, store } = server;
  const others = cluster.members().filter(({ id }) => id !== memberId);
  const answers = await Promise.all(
    others.map(({ peerURLs }) =>
      calls.hashKv(peerURLs, 0).then(
        ({ header }) => header?.revision,
        () => undefined,
      ),
    ),
  );
  await core.linearizable();
  const revisions = answers.filter((revision) => revision !== undefined);
  if (revisions.some((revision) => revision > store.currentRev)) return 'lacking';
  return 2 * (revisions.length + 1) > others.length + 1 ? 'whole' : undefined;
}

function pathIn(dataDir: string): string {
  return join(dataDir, 'member', 'compared');
}
