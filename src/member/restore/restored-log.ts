/** Writes the WAL and the .snap file of a restored member, as for a newly bootstrapped cluster. */
import { promisify } from 'node:util';
import type { ConfState } from '#core/gen/raftpb.ts';
import { Cluster } from '#core/membership/cluster.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import type { Bootstrap } from '#server/raft/bootstrap.ts';
import { encodeLegacyStore } from '#server/peers/legacy-store.ts';
import { writeSnapFile } from '#adapters/storage/snap/snap-files.ts';
import { createWal } from '#adapters/storage/wal/open.ts';

/** Every initial member is a voter. */
export function bootConfState({ members }: Bootstrap): ConfState {
  const voters = members.map(({ id }) => id);
  return { voters, learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
}

/** Writes the committed membership entries, followed by a snapshot record. */
export async function writeRestoredLog(files: FileSystem, dir: string, first: Bootstrap): Promise<void> {
  const { self, clusterId, entries, members } = first;
  const wal = createWal(
    { fs: files, dir, clock: new NodeClock(), logger: silentLogger },
    { nodeID: self.id, clusterID: clusterId },
  );
  const hardState = { ...first.hardState, vote: members[0]?.id ?? 0n };
  await promisify(wal.append.bind(wal))(hardState, entries, 'sync');
  await promisify(wal.markSnapshot.bind(wal))({ index: entries.length, term: 1, confState: bootConfState(first) });
  await promisify(wal.close.bind(wal))();
}

/** etcd up to 3.7 requires a .snap file for the WAL's snapshot record. It holds the members in the v2 store format. */
export function writeRestoredSnap(files: FileSystem, dir: string, first: Bootstrap): void {
  const cluster = new Cluster({ put: () => {}, delete: () => {}, rows: () => [] });
  for (const member of first.members) cluster.add({ ...member, name: '' });
  writeSnapFile(files, dir, {
    data: encodeLegacyStore(cluster),
    metadata: { index: first.entries.length, term: 1, confState: bootConfState(first) },
  });
}
