/** A log that begins at a restored snapshot cannot rebuild the contents of that snapshot. */
import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import type { MemberState } from '#member/bootstrap/member-state.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { bootstrap, type Bootstrap } from '#server/raft/bootstrap.ts';
import { createWal } from '#adapters/storage/wal/open.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { closeState, confStateOf, DATABASE_DIR, DataDirectory, WAL_DIR } from './data-directory.ts';

const FLAGS = [
  '--name=a',
  '--initial-cluster=a=http://a:2380,b=http://b:2380',
  '--initial-advertise-peer-urls=http://a:2380',
];
const DATABASE_MISSING = /the database in \/data is gone, .* remove this member from the cluster, and add it again/;

function initialCluster(): Bootstrap {
  const members = ['a', 'b'].map((name) => ({ name, peerURLs: [`http://${name}:2380`] }));
  return bootstrap((bytes) => createHash('sha1').update(bytes).digest(), members, 'etcd-cluster', 'a');
}

/** Writes the WAL that `snapshot restore` would write, in a small segment. */
async function writeRestoredLog({ files }: DataDirectory): Promise<void> {
  const { self, clusterId, entries, hardState, members } = initialCluster();
  const options = { fs: files, dir: WAL_DIR, clock: new ManualClock(), logger: silentLogger, segmentBytes: 1 << 16 };
  const wal = createWal(options, { nodeID: self.id, clusterID: clusterId });
  const confState = confStateOf(...members.map(({ id }) => id));
  await new Promise<void>((resolve) =>
    wal.append({ ...hardState, vote: members[0]?.id ?? 0n }, entries, 'sync', () => resolve()),
  );
  await new Promise<void>((resolve) => wal.markSnapshot({ index: 2, term: 1, confState }, () => resolve()));
  await new Promise<void>((resolve) => wal.close(() => resolve()));
}

/** A restored and migrated directory with `count` further entries, all but the last of which are applied. */
async function restored(count: number): Promise<DataDirectory> {
  const directory = new DataDirectory();
  const first = initialCluster();
  await writeRestoredLog(directory);
  const confState = confStateOf(...first.members.map(({ id }) => id));
  await directory.writeDatabase(2, 1, confState);
  if (count === 0) return directory;
  const state = await directory.open(FLAGS);
  await append(state, 3, count);
  await closeState(state);
  await directory.writeDatabase(2 + count - 1, 2, confState);
  return directory;
}

function append({ log }: MemberState, from: number, count: number): Promise<void> {
  const entries = Array.from({ length: count }, (_, at) => ({ term: 2, index: from + at, data: new Uint8Array([at]) }));
  const hardState = { term: 2, vote: 1n, commit: from + count - 1 };
  return new Promise((resolve, reject) => {
    log.append(hardState, entries, 'sync', (error) => (error === undefined ? resolve() : reject(error)));
  });
}

describe('a log that begins with a restored snapshot', () => {
  test('starts at the snapshot index, on the first open and after further entries', async () => {
    for (const count of [0, 1, 5]) {
      const state = await (await restored(count)).open(FLAGS);
      expect([state.logStart, state.isRestored]).toEqual([{ index: 2, term: 1 }, true]);
      expect(state.entries.map(({ index }) => index)).toEqual(Array.from({ length: count }, (_, at) => 3 + at));
      await closeState(state);
    }
  });

  test('refuses to start if the database is missing, and creates no new database', async () => {
    for (const count of [0, 5]) {
      const directory = await restored(count);
      const { files } = directory;
      for (const name of files.list(DATABASE_DIR)) files.remove(`${DATABASE_DIR}/${name}`);
      for (let start = 0; start < 2; start++) await expect(directory.open(FLAGS)).rejects.toThrow(DATABASE_MISSING);
      expect(files.list(DATABASE_DIR)).toEqual([]);
    }
  });

  test('refuses to start if the database is empty', async () => {
    const directory = new DataDirectory();
    await writeRestoredLog(directory);
    await directory.writeDatabase(0, 0, confStateOf());
    await expect(directory.open(FLAGS)).rejects.toThrow(DATABASE_MISSING);
  });
});

describe('a log that goes back to the first entry', () => {
  test('can rebuild a missing database, even if it contains snapshot records', async () => {
    const directory = new DataDirectory();
    const state = await directory.open(FLAGS);
    const mark = { index: 2, term: 1, confState: confStateOf(1n, 2n) };
    await new Promise<void>((resolve) => state.log.markSnapshot(mark, () => resolve()));
    await append(state, 3, 5);
    await closeState(state);
    const { files } = directory;
    for (const name of files.list(DATABASE_DIR)) files.remove(`${DATABASE_DIR}/${name}`);
    const again = await directory.open(FLAGS);
    expect([again.logStart.index, again.isRestored, again.entries.length]).toEqual([0, false, 7]);
    await closeState(again);
  });
});
