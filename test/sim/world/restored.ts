/**
 * Sets up a cluster that is restored from a snapshot: in the model, and on the initial members' disks as `snapshot
 * restore` leaves them.
 */
import { createHash } from 'node:crypto';
import { fromBinaryString, putUint64BE } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
// Members load this on demand, which would take real time in the middle of a run.
import '#member/migrate/etcd-data.ts';
import { encodeLease } from '#core/gen/leasepb.ts';
import { leaseTableKey } from '#core/lease/lease-table.ts';
import { encodeKeyValue } from '#core/gen/mvccpb.ts';
import { encodeMember } from '#core/membership/member.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { bootstrap, type Bootstrap } from '#server/raft/bootstrap.ts';
import { encodeConfState } from '#server/raft/conf-state.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { createWal } from '#adapters/storage/wal/open.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { MemoryFileSystem } from '../../support/memory-file-system.ts';
import type { ReferenceMember } from '../model/reference-member.ts';
import type { Roster } from './roster.ts';
import type { SimNode } from './sim-node.ts';

const KEYS = ['a', 'b', 'c', 'ca', 'd', 'e'];
const SNAP_DIR = '/data/member/snap';
const WAL_DIR = '/data/member/wal';
const TOKEN = 'etcd-cluster';

/** Gives the model the restored changes and the entries that bootstrap the cluster. */
export function restoreModel(reference: ReferenceMember, roster: Roster, changes: number): void {
  for (let at = 0; at < changes; at++) {
    reference.store.put(KEYS[at % KEYS.length] as string, `restored ${at}`, 0n);
    reference.store.commit();
  }
  for (const entry of beginningOf(roster, 'm1').entries) roster.applied(reference.apply(entry));
}

/** Puts a restored directory on the node's disk. */
export async function restoreNode(
  node: SimNode,
  reference: ReferenceMember,
  roster: Roster,
  strayLease?: bigint,
): Promise<void> {
  const made = new MemoryFileSystem();
  for (const dir of [SNAP_DIR, WAL_DIR]) made.makeDir(dir, 0o700);
  const first = beginningOf(roster, node.name);
  writeDatabase(made, first, reference, strayLease);
  await writeLog(made, first);
  const { files } = node.disk;
  for (const dir of [SNAP_DIR, WAL_DIR]) {
    files.makeDir(dir, 0o700);
    for (const name of made.list(dir)) {
      const file = files.open(`${dir}/${name}`, 'create');
      file.writeDurable(made.bytesOf(`${dir}/${name}`), 0);
      file.close();
    }
    files.syncDir(dir);
  }
  for (const dir of ['/data/member', '/data', '/']) files.syncDir(dir);
}

function beginningOf(roster: Roster, name: string): Bootstrap {
  const members = roster
    .initialMembers()
    .map((initialMember) => ({ name: initialMember, peerURLs: [roster.urlOf(initialMember)] }));
  return bootstrap((bytes) => createHash('sha1').update(bytes).digest(), members, TOKEN, name);
}

function writeDatabase(
  files: MemoryFileSystem,
  { members, entries }: Bootstrap,
  { store }: ReferenceMember,
  strayLease?: bigint,
): void {
  const file = files.open(`${SNAP_DIR}/db`, 'create');
  const writer = new DatabaseWriter(file);
  const bucket = (name: string, rows: Iterable<readonly [Uint8Array, Uint8Array]>): void => {
    writer.beginBucket(name);
    for (const [key, value] of rows) writer.add(key, value);
    writer.endBucket();
  };
  const voters = members.map(({ id }) => id);
  const confState = { voters, learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  const idText = (id: bigint): string => id.toString(16);
  bucket('cluster', []);
  bucket(
    'key',
    store.versions.map((version) => {
      const { key, value, main, sub, createRevision, version: count } = version;
      const row = { key: fromBinaryString(key), value: fromBinaryString(value), createRevision, modRevision: main };
      return [encodeRevision(main, sub), encodeKeyValue({ ...row, version: count })] as const;
    }),
  );
  if (strayLease !== undefined)
    bucket('lease', [[leaseTableKey(strayLease), encodeLease({ ID: strayLease, TTL: 1e6 })]]);
  bucket(
    'members',
    members
      .toSorted((a, b) => (idText(a.id) < idText(b.id) ? -1 : 1))
      .map((member) => [utf8Encode(idText(member.id)), encodeMember(member)] as const),
  );
  bucket('meta', [
    [utf8Encode('confState'), encodeConfState(confState)],
    [utf8Encode('consistent_index'), uint64(entries.length)],
    [utf8Encode('term'), uint64(1)],
  ]);
  writer.finish();
  file.close();
}

async function writeLog(files: MemoryFileSystem, first: Bootstrap): Promise<void> {
  const { self, clusterId, entries, hardState, members } = first;
  const options = { fs: files, dir: WAL_DIR, clock: new ManualClock(), logger: silentLogger };
  const wal = createWal(
    { ...options, segmentBytes: 4096, fillAhead: false },
    { nodeID: self.id, clusterID: clusterId },
  );
  const voters = members.map(({ id }) => id);
  await new Promise<void>((resolve) =>
    wal.append({ ...hardState, vote: voters[0] ?? 0n }, entries, 'sync', () => resolve()),
  );
  const mark = { index: entries.length, term: 1, confState: { voters } };
  await new Promise<void>((resolve) => wal.markSnapshot(mark, () => resolve()));
  await new Promise<void>((resolve) => wal.close(() => resolve()));
}

function uint64(value: number): Uint8Array {
  const out = new Uint8Array(8);
  putUint64BE(out, 0, value);
  return out;
}
