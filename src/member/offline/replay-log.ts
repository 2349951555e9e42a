/**
 * Replays log entries onto an etcd database with the server's own apply code. Used to restore a backup.
 *
 * A starting member loads all unapplied entries into memory, so the log is replayed in parts. Each part gets a new WAL and a new member,
 * which finishes the part's compactions before it stops. Memory and disk space therefore do not grow with the length of the log.
 */
import { rmSync } from 'node:fs';
import { promisify } from 'node:util';
import { APPLIED } from '#core/mvcc/meta.ts';
import { join } from 'node:path';
import { getUint64BE } from '#core/base/bytes.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { spaceNow } from '#adapters/platform/volume.ts';
import type { DatabaseWithLog, ReplayObserver } from '#core/ports/directory-access.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { decodeConfState } from '#server/raft/conf-state.ts';
import type { SnapshotMarkInit } from '#server/raft/durable-log.ts';
import { DatabaseError, DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { createWal } from '#adapters/storage/wal/open.ts';
import { memoryOf } from '../bootstrap/member-state.ts';
import { removeOriginal } from '../migrate/etcd-aside.ts';
import type { LocalMember } from '../wiring/local-member.ts';
import type { MemberDeps } from '../wiring/member-deps.ts';
import { withinPlan } from './offline-memory.ts';
import { replayedEntry, replayedStore } from './replayed-store.ts';
import { withMember } from './with-member.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { ETCD_DATABASE_FILE } from '#adapters/storage/database-files.ts';

const PART_BYTES_MAX = 32 * 1024 * 1024;
/** A part is in memory as downloaded batches, as WAL records, as the member's log and as rows. */
const PART_MEMORY_SHARE = 1 / 64;
/** It is on the disk in the WAL, and in the database until its compactions have run. */
const PART_SPACE_SHARE = 1 / 16;
/** The memory of an entry's objects. */
const ENTRY_BYTES = 256;
/** The replaying member's ID. It is not in the cluster, so no entry can remove it. */
const REPLAY_ID = 1n;

export interface ReplayDeps extends DatabaseWithLog {
  /** For a member in `workDir`. */
  readonly member: MemberDeps;
  readonly observe?: ReplayObserver;
}

type Save = (member: LocalMember) => Promise<void>;

/** Calls `save` once, after the replay. Resolves to the revision of the saved state. */
export async function replayLog(deps: ReplayDeps, save: Save): Promise<number> {
  const source = parted(deps.entries, () => partBytes(deps));
  try {
    return await withinPlan(deps.member, (member) => replayParts({ ...deps, member }, source, save));
  } finally {
    // Cancels the downloads that are still in flight.
    await source.return(undefined);
  }
}

async function replayParts(deps: ReplayDeps, source: AsyncGenerator<Entry[]>, save: Save): Promise<number> {
  const { workDir, throughRevision = Infinity, observe } = deps;
  const { databaseDir, walDir } = new DataDirectory(new NodeFileSystem(), { dataDir: workDir });
  let start = startOf(join(databaseDir, ETCD_DATABASE_FILE));
  // The first round applies no entries. It only converts the database and deletes etcd's original.
  let part: Entry[] = [];
  for (let isFirst = true; ; isFirst = false) {
    start = await replaceWal(walDir, start, part.splice(0));
    let state: LocalMember['state'];
    const onEntry = (entry?: Entry): void =>
      observe?.(replayedStore(state.store, state.auth.version), entry && replayedEntry(entry));
    const revision = await withMember({ ...deps.member, onEntry }, async (member) => {
      ({ state } = member);
      const { store } = state;
      if (isFirst) await removeOriginal(workDir);
      if (isFirst) onEntry();
      await member.replay(throughRevision);
      await member.compactor.whenDone();
      const next = store.currentRev < throughRevision ? await source.next() : undefined;
      if (next?.done === false) {
        part = next.value;
        return undefined;
      }
      await save(member);
      return store.currentRev;
    });
    if (revision !== undefined) return revision;
  }
}

function partBytes({ workDir, member }: ReplayDeps): number {
  const memoryBytes = memoryOf(member.platform).availableBytes;
  const freeBytes = spaceNow(workDir)?.freeBytes ?? Infinity;
  return Math.min(PART_BYTES_MAX, memoryBytes * PART_MEMORY_SHARE, freeBytes * PART_SPACE_SHARE);
}

/** A part ends with the batch that reaches `bytesMax`. */
async function* parted(entries: DatabaseWithLog['entries'], bytesMax: () => number): AsyncGenerator<Entry[]> {
  let part: Entry[] = [];
  let leftBytes = bytesMax();
  for await (const some of entries) {
    for (const entry of some) {
      part.push({ ...entry });
      leftBytes -= ENTRY_BYTES + entry.data.length;
    }
    if (leftBytes > 0 || part.length === 0) continue;
    yield part;
    part = [];
    leftBytes = bytesMax();
  }
  if (part.length > 0) yield part;
}

/** The applied index, term and membership recorded in the database. */
function startOf(path: string): SnapshotMarkInit {
  using file = new NodeFileSystem().open(path, 'read');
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
}

/** Writes a WAL with only `part`, for a database that is at `start`. Resolves to the WAL's end. */
async function replaceWal(dir: string, start: SnapshotMarkInit, part: readonly Entry[]): Promise<SnapshotMarkInit> {
  rmSync(dir, { recursive: true, force: true });
  const options = { fs: new NodeFileSystem(), dir, clock: new NodeClock(), logger: silentLogger, fillAhead: false };
  const wal = createWal(options, { nodeID: REPLAY_ID, clusterID: REPLAY_ID });
  const { index, term } = part.at(-1) ?? start;
  try {
    await promisify(wal.markSnapshot.bind(wal))(start);
    await promisify(wal.append.bind(wal))({ term, vote: 0n, commit: index }, part, 'sync');
  } finally {
    await promisify(wal.close.bind(wal))();
  }
  return { index, term };
}
