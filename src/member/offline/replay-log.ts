/** Replays log entries onto an etcd database with the server's own apply code. Used to restore a backup. */
import { promisify } from 'node:util';
import { APPLIED } from '#core/mvcc/meta.ts';
import { join } from 'node:path';
import { getUint64BE } from '#core/base/bytes.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { DatabaseWithLog, ReplayObserver } from '#core/ports/directory-access.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { decodeConfState } from '#server/raft/conf-state.ts';
import type { DurableLog, SnapshotMarkInit } from '#server/raft/durable-log.ts';
import { DatabaseError, DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { createWal, openWal } from '#adapters/storage/wal/open.ts';
import type { WalOptions } from '#adapters/storage/wal/wal-options.ts';
import { removeOriginal } from '../migrate/etcd-aside.ts';
import { LocalMember } from '../wiring/local-member.ts';
import type { MemberDeps } from '../wiring/member-deps.ts';
import { replayedStore } from './replayed-store.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { ETCD_DATABASE_FILE } from '#adapters/storage/database-files.ts';

/** A starting member loads all unapplied entries into memory, so a long log is replayed in parts of this size. */
const PART_BYTES = 32 * 1024 * 1024;
/** The replaying member's ID. It is not in the cluster, so no entry can remove it. */
const REPLAY_ID = 1n;

export interface ReplayDeps extends DatabaseWithLog {
  readonly makeDeps: (dataDir: string) => MemberDeps;
  readonly observe?: ReplayObserver;
}

/** Calls `save` once, after the replay. Resolves to the revision of the saved state. */
export async function replayLog(deps: ReplayDeps, save: (member: LocalMember) => Promise<void>): Promise<number> {
  const source = parted(deps.entries);
  try {
    return await replayParts(deps, source, save);
  } finally {
    // Cancels the downloads that are still in flight.
    await source.return(undefined);
  }
}

async function replayParts(
  { workDir, throughRevision, makeDeps, observe }: ReplayDeps,
  source: AsyncGenerator<Entry[]>,
  save: (member: LocalMember) => Promise<void>,
): Promise<number> {
  const { databaseDir, walDir } = new DataDirectory(new NodeFileSystem(), { dataDir: workDir });
  const start = startOf(join(databaseDir, ETCD_DATABASE_FILE));
  const options: WalOptions = { fs: new NodeFileSystem(), dir: walDir, clock: new NodeClock(), logger: silentLogger };
  await writeStart(createWal(options, { nodeID: REPLAY_ID, clusterID: REPLAY_ID }), start);
  // The first round applies no entries. It only converts the database and deletes etcd's original.
  let part: Entry[] = [];
  for (let isFirst = true; ; isFirst = false) {
    if (part.length > 0) await writePart(openWal(options, undefined).wal, part);
    const { done, value } = await source.next();
    const onEntry = ({ index }: Entry): void => observe?.(replayedStore(member.state.store), index);
    const member: LocalMember = await LocalMember.open({ ...makeDeps(workDir), onEntry });
    try {
      if (isFirst) await removeOriginal(workDir);
      if (isFirst) observe?.(replayedStore(member.state.store), undefined);
      await member.replay(throughRevision);
      const { currentRev } = member.state.store;
      if (done === true || currentRev >= (throughRevision ?? Infinity)) {
        await save(member);
        return currentRev;
      }
      part = value;
    } finally {
      await member.stop();
    }
  }
}

async function* parted(entries: DatabaseWithLog['entries']): AsyncGenerator<Entry[]> {
  let part: Entry[] = [];
  let bytes = 0;
  for await (const some of entries) {
    for (const entry of some) {
      part.push({ ...entry });
      bytes += entry.data.length;
    }
    if (bytes < PART_BYTES) continue;
    yield part;
    part = [];
    bytes = 0;
  }
  if (part.length > 0) yield part;
}

/** The applied index, term and membership recorded in the database. */
function startOf(path: string): SnapshotMarkInit {
  const file = new NodeFileSystem().open(path, 'read');
  try {
    const reader = new DatabaseReader(file);
    const meta = reader.buckets().get('meta');
    if (meta === undefined) throw new DatabaseError('not a database of etcd');
    const rows = new Map([...reader.rows(meta)].map(({ key, value }) => [Buffer.from(key).toString('latin1'), value]));
    const [index, term] = [rows.get(APPLIED.index), rows.get(APPLIED.term)];
    if (index?.length !== 8 || term?.length !== 8) throw new DatabaseError('the database has no applied index or term');
    return {
      index: getUint64BE(index, 0),
      term: getUint64BE(term, 0),
      confState: decodeConfState(rows.get(APPLIED.confState)),
    };
  } finally {
    file.close();
  }
}

async function writeStart(wal: DurableLog, start: SnapshotMarkInit): Promise<void> {
  await promisify(wal.markSnapshot.bind(wal))(start);
  await promisify(wal.append.bind(wal))({ term: start.term, vote: 0n, commit: start.index }, [], 'sync');
  await promisify(wal.close.bind(wal))();
}

async function writePart(wal: DurableLog, part: readonly Entry[]): Promise<void> {
  const last = part.at(-1) as Entry;
  await promisify(wal.append.bind(wal))({ term: last.term, vote: 0n, commit: last.index }, part, 'sync');
  await promisify(wal.close.bind(wal))();
}
