/** The migration of an etcd data directory is atomic under any failure. */
import { expect, describe, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { SeededRandom } from '#core/base/random.ts';
import type { MemberState } from '#member/bootstrap/member-state.ts';
import { markSnapshotInWal } from '#member/bootstrap/open-log.ts';
import { ConfChangeType, encodeConfChange, type ConfState, type EntryInit } from '#core/gen/raftpb.ts';
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { encodeRequest } from '#core/gen/etcdserver.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import { writeRestoredSnap } from '#member/restore/restored-log.ts';
import { bootstrap } from '#server/raft/bootstrap.ts';
import { snapName, writeSnapFile } from '#adapters/storage/snap/snap-files.ts';
import { encodeMember } from '#core/membership/member.ts';
import { encodeKeyValue, encodeTombstone } from '#core/mvcc/key-value.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { encodeConfState } from '#server/raft/conf-state.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { PAGE_BYTES } from '#adapters/storage/bbolt/format.ts';
import { isGuard } from '#adapters/storage/bbolt/guard.ts';
import { segmentName } from '#adapters/storage/wal/format.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { MemoryFileSystem } from '../../../support/memory-file-system.ts';
import {
  DATABASE_DIR,
  DATA_DIR,
  DataDirectory,
  WAL_DIR,
  closeState,
  confStateOf,
  uint64,
} from '../bootstrap/data-directory.ts';
import { WalBytes } from '../../adapters/storage/wal/wal-bytes.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';

const DATABASE = `${DATABASE_DIR}/db`;
const SNAP = `${DATABASE_DIR}/0000000000000001-0000000000000003.snap`;
const ASIDE = `${DATA_DIR}/member/etcd-original`;
const ROWS = 300;

interface DatabaseShape {
  readonly index: number;
  readonly confState: ConfState;
  readonly learners?: readonly bigint[];
  readonly members: readonly bigint[];
  readonly version?: string;
  readonly removed?: readonly bigint[];
  /** 0: no row, as in etcd 3.4. */
  readonly term?: number;
}

/** Builds an etcd database file: one key with many versions, the members and the consistent index. */
function databaseOf(shape: DatabaseShape): Uint8Array {
  const { index, confState, learners = [], members, version = '3.5.0', removed = [], term = 1 } = shape;
  const files = new MemoryFileSystem();
  const writer = new DatabaseWriter(files.open('/db', 'create'));
  const bucket = (name: string, rows: readonly (readonly [Uint8Array, Uint8Array])[]): void => {
    writer.beginBucket(name);
    for (const [key, value] of rows) writer.add(key, value);
    writer.endBucket();
  };
  const k = utf8Encode('k');
  bucket('cluster', [[utf8Encode('clusterVersion'), utf8Encode(version)]]);
  bucket('key', [
    ...Array.from({ length: ROWS }, (_, at) => {
      const main = at + 2;
      return [encodeRevision(main, 0), encodeKeyValue(k, 2, main, at + 1, new Uint8Array(50).fill(at), 0n)] as const;
    }),
    [encodeRevision(ROWS + 2, 0, true), encodeTombstone(k)],
  ]);
  bucket(
    'members',
    members.map((id) => [
      utf8Encode(id.toString(16)),
      encodeMember({ id, name: `n${id}`, peerURLs: [], clientURLs: [], isLearner: learners.includes(id) }),
    ]),
  );
  bucket(
    'members_removed',
    removed.map((id) => [utf8Encode(id.toString(16)), utf8Encode('removed')]),
  );
  bucket('meta', [
    [utf8Encode('confState'), encodeConfState(confState)],
    [utf8Encode('consistent_index'), uint64(index)],
    ...(term === 0 ? [] : [[utf8Encode('term'), uint64(term)] as const]),
  ]);
  writer.finish();
  return files.bytesOf('/db');
}

function change(index: number, type: number, nodeId: bigint): EntryInit {
  return { type: 1, term: 1, index, data: encodeConfChange({ id: 0n, type, nodeId, context: new Uint8Array(0) }) };
}

const { ConfChangeAddNode, ConfChangeAddLearnerNode, ConfChangeRemoveNode } = ConfChangeType;
const BOOTSTRAP_ENTRIES = [change(1, ConfChangeAddNode, 1n), change(2, ConfChangeAddNode, 2n)];
const LATER = Array.from({ length: 6 }, (_, at) => ({ type: 0, term: 1, index: at + 3, data: utf8Encode(`e${at}`) }));
/** The database is behind the log, as after a kill. */
const BEHIND = databaseOf({ index: 5, confState: confStateOf(1n, 2n), members: [1n, 2n] });

async function prepared(seed = 1, database = BEHIND, entries: readonly EntryInit[] = [...BOOTSTRAP_ENTRIES, ...LATER]) {
  const directory = new DataDirectory(seed);
  await directory.writeLog({ term: 1, vote: 1n, commit: entries.length - 1 }, [], entries);
  writeFile(directory, DATABASE, database);
  writeFile(directory, SNAP, utf8Encode('a snap file'));
  return directory;
}

function writeFile({ files }: DataDirectory, path: string, bytes: Uint8Array): void {
  const file = files.open(path, 'create');
  file.writeDurable(bytes, 0);
  file.close();
  files.syncDir(DATABASE_DIR);
}

const RECEIVED = databaseOf({ index: 10, confState: confStateOf(1n, 2n, 3n), members: [1n, 2n, 3n] });

/** The WAL records a received snapshot at index 10, while the database is still at index 2. */
async function withReceivedSnapshot(): Promise<DataDirectory> {
  const directory = await prepared(
    1,
    databaseOf({ index: 2, confState: confStateOf(1n, 2n), members: [1n, 2n] }),
    BOOTSTRAP_ENTRIES,
  );
  const options = { fs: directory.files, dir: WAL_DIR, clock: new ManualClock(), logger: silentLogger };
  const mark = { index: 10, term: 3, confState: confStateOf(1n, 2n, 3n) };
  await markSnapshotInWal({ ...options, segmentBytes: 1 << 16, fillAhead: false }, mark);
  return directory;
}

/** etcdctl 3.4 leaves the original cluster's members, removed members and term in the database. */
async function restoredByOldEtcdctl(): Promise<DataDirectory> {
  const directory = new DataDirectory();
  const members = ['a', 'b'].map((name) => ({ name, peerURLs: [`http://${name}:2380`] }));
  const first = bootstrap(sha1, members, 'token', 'a');
  const [kept = 0n, removed = 0n] = first.members.map(({ id }) => id);
  await directory.writeLog({ ...first.hardState, vote: kept }, [], first.entries, {
    nodeID: first.self.id,
    clusterID: first.clusterId,
  });
  await markSnapshotInWal(directory.walOptions(), { index: 2, term: 1, confState: undefined });
  writeRestoredSnap(directory.files, DATABASE_DIR, first);
  const original = { confState: confStateOf(7n, kept), members: [7n, kept], removed: [removed], term: 9 };
  writeFile(directory, DATABASE, databaseOf({ index: 2, ...original }));
  return directory;
}

/** The warnings of a successful start. */
async function warningsOf(directory: DataDirectory): Promise<string> {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string): void => void warnings.push(message) };
  await closeState(await directory.open([], undefined, { logger }));
  return warnings.join('\n');
}

/** The contents of every file in the directory, as comparable text. */
function contentsOf({ files }: DataDirectory): Map<string, string> {
  const found = new Map<string, string>();
  for (const dir of [DATABASE_DIR, WAL_DIR]) {
    for (const name of files.list(dir)) found.set(`${dir}/${name}`, digest(files.bytesOf(`${dir}/${name}`)));
  }
  return found;
}

function digest(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}

function expectMigrated(state: MemberState, label = ''): void {
  expect([state.applied.index, state.store.currentRev, state.store.keyCount], label).toEqual([5, ROWS + 2, 0]);
  expect(state.applied.confState.voters, label).toEqual([1n, 2n]);
  expect(
    state.cluster.members().map(({ name }) => name),
    label,
  ).toEqual(['n1', 'n2']);
  expect(state.entries.at(-1)?.index, label).toBe(8);
  expect(state.hardState, label).toEqual({ term: 1, vote: 1n, commit: 7 });
  expect(state.store.versionAt(utf8Encode('k'), 7), label).toMatchObject({ main: 7, createRevision: 2, version: 6 });
}

/** Expects a copy that etcd could start on, and none of etcd's files at their old paths. */
function expectOriginalKept({ files }: DataDirectory, log: string, label = ''): void {
  expect(digest(files.bytesOf(`${ASIDE}/member/snap/db`)), label).toBe(digest(BEHIND));
  expect(files.list(`${ASIDE}/member/snap`).length, label).toBe(2);
  const [segment = ''] = files.list(`${ASIDE}/member/wal`);
  expect(digest(files.bytesOf(`${ASIDE}/member/wal/${segment}`)), label).toBe(log);
  expect(files.list(DATABASE_DIR).sort(), label).toEqual(['db', DATABASE_FILE, FORMAT_1_FILE]);
  expect(isGuard(files, DATABASE), label).toBe(true);
}

function logOf({ files }: DataDirectory): string {
  const [segment = ''] = files.list(WAL_DIR).filter((name) => name.endsWith('.wal'));
  return digest(files.bytesOf(`${WAL_DIR}/${segment}`));
}

describe('an etcd data directory', () => {
  test('is migrated once, including unapplied log entries, and the original is set aside', async () => {
    const directory = await prepared();
    const log = logOf(directory);
    for (let start = 0; start < 3; start++) {
      const state = await directory.open();
      expectMigrated(state, `start ${start}`);
      expectOriginalKept(directory, log);
      await closeState(state);
    }
  });

  test.each(['power loss', 'kill'] as const)(
    'is either untouched or completely migrated after a %s at any step',
    async (how) => {
      const outcomes = { before: 0, after: 0 };
      for (let step = 1, wasLost = true; wasLost; step++) {
        for (const seed of how === 'kill' ? [1] : [1, 2, 3]) {
          const label = `step ${step}, seed ${seed}`;
          const directory = await prepared(seed);
          const { files } = directory;
          const before = contentsOf(directory);
          const log = logOf(directory);
          files.faults.powerLossAtStep = files.steps + step;
          await directory.untilPowerLoss(() => directory.open());
          wasLost = files.powerLost;
          if (!wasLost) break;
          if (how === 'kill') files.kill();
          else files.crash();
          const isMigrated = files.exists(`${DATABASE_DIR}/${DATABASE_FILE}`);
          outcomes[isMigrated ? 'after' : 'before']++;
          if (!isMigrated) for (const [path, bytes] of before) expect(digest(files.bytesOf(path)), label).toBe(bytes);
          // An etcd member that starts now finds either all its files or the guard.
          if (!isGuard(files, DATABASE))
            expect([digest(files.bytesOf(DATABASE)), logOf(directory)]).toEqual([digest(BEHIND), log]);
          const state = await directory.open();
          expectMigrated(state, label);
          expectOriginalKept(directory, log, label);
          await closeState(state);
        }
      }
      expect(outcomes.before).toBeGreaterThan(10);
      expect(outcomes.after).toBeGreaterThan(3);
    },
  );

  test('gets its members from the conf changes in the log, up to the applied index', async () => {
    const entries = [
      ...BOOTSTRAP_ENTRIES,
      change(3, ConfChangeAddLearnerNode, 3n),
      change(4, ConfChangeAddNode, 3n),
      change(5, ConfChangeRemoveNode, 2n),
      change(6, ConfChangeAddNode, 4n),
      change(7, ConfChangeAddNode, 5n),
    ];
    // A learner that was promoted and a member that was removed are still there, and the voters are of another cluster.
    const database = databaseOf({ index: 5, confState: confStateOf(9n), members: [1n, 2n, 3n], learners: [3n] });
    const directory = await prepared(1, database, entries);
    const state = await directory.open();
    expect(state.applied.confState.voters).toEqual([1n, 3n]);
    expect(state.cluster.members().map(({ id, isLearner }) => [id, isLearner])).toEqual([
      [1n, false],
      [3n, false],
    ]);
    await closeState(state);
  });

  test('is migrated from the received snapshot if etcd crashed while installing it', async () => {
    const directory = await withReceivedSnapshot();
    writeFile(directory, `${DATABASE_DIR}/000000000000000a.snap.db`, RECEIVED);
    const state = await directory.open();
    expect([state.applied.index, state.applied.confState.voters]).toEqual([10, [1n, 2n, 3n]]);
    expect(state.cluster.members().map(({ id }) => id)).toEqual([1n, 2n, 3n]);
    expect(directory.files.list(`${ASIDE}/member/snap`).length).toBe(3);
    await closeState(state);
  });

  test('does not count a member addition that etcd rejected', async () => {
    const entries = [...BOOTSTRAP_ENTRIES, change(3, ConfChangeAddNode, 3n), ...LATER.slice(1)];
    const state = await (await prepared(1, BEHIND, entries)).open();
    expectMigrated(state);
    await closeState(state);
  });

  test('restored by etcdctl 3.4 gets its members from the .snap file, and its term from the log', async () => {
    const state = await (await restoredByOldEtcdctl()).open();
    const members = state.cluster.members();
    expect(members.flatMap(({ peerURLs }) => peerURLs).sort()).toEqual(['http://a:2380', 'http://b:2380']);
    expect(state.applied).toEqual({ index: 2, term: 1, confState: confStateOf(...members.map(({ id }) => id)) });
    expect(state.cluster.removed()).toEqual([]);
    await closeState(state);
  });

  test('causes a warning only if it has v2 keys, in the log or in the .snap file', async () => {
    const withPut = (path: string): Promise<DataDirectory> => {
      const data = encodeRequest({ method: 'PUT', path, val: '/1/' });
      return prepared(1, BEHIND, [...BOOTSTRAP_ENTRIES, ...LATER, { type: 0, term: 1, index: 9, data }]);
    };
    const withStore = async (keys: object): Promise<DataDirectory> => {
      const directory = await prepared();
      const metadata = { index: 3, term: 1, confState: confStateOf(1n, 2n) };
      await markSnapshotInWal(directory.walOptions(), metadata);
      const data = utf8Encode(JSON.stringify({ Root: { Children: { 1: { Children: keys } } } }));
      writeSnapFile(directory.files, DATABASE_DIR, { metadata, data });
      return directory;
    };
    expect(await warningsOf(await withPut('/1/key'))).toContain('keys of the v2 API are not converted');
    expect(await warningsOf(await withStore({ key: { Value: 'x' } }))).toContain('keys of the v2 API');
    expect(await warningsOf(await withPut('/0/version'))).not.toContain('v2');
    expect(await warningsOf(await withStore({}))).not.toContain('v2');
  });

  test.each([false, true])('counts as empty after a failed first start (with an unused WAL: %s)', async (hasWal) => {
    const directory = new DataDirectory();
    const writer = new DatabaseWriter(directory.files.open(DATABASE, 'create'));
    writer.beginBucket('meta');
    writer.endBucket();
    writer.finish();
    const first = bootstrap(
      sha1,
      [{ name: 'default', peerURLs: ['http://localhost:2380'] }],
      'etcd-cluster',
      'default',
    );
    const owner = { nodeID: first.self.id, clusterID: first.clusterId };
    if (hasWal) await directory.writeLog({ term: 0, vote: 0n, commit: 0 }, [], [], owner);
    const state = await directory.open();
    expect([state.isBootstrap, state.memberId, isGuard(directory.files, DATABASE)]).toEqual([true, owner.nodeID, true]);
    await closeState(state);
  });

  test('is set aside under a new name if etcd-original already exists', async () => {
    const directory = await prepared();
    directory.files.makeDir(ASIDE, 0o700);
    const state = await directory.open();
    expectMigrated(state);
    expect(directory.files.list(`${ASIDE}-2/member/snap`).sort()).toContain('db');
    await closeState(state);
  });
});

describe('a failed migration leaves the directory unchanged and reports a one-line error', () => {
  async function refusal(directory: DataDirectory): Promise<string> {
    const before = contentsOf(directory);
    const text = await directory.open().then(
      async (state) => {
        await closeState(state);
        return 'taken over';
      },
      (error: unknown) => String(error),
    );
    expect(text).not.toContain('\n');
    if (text !== 'taken over') {
      expect(contentsOf(directory)).toEqual(before);
      expect(directory.files.exists(ASIDE)).toBe(false);
    }
    return text;
  }

  test('a database file that is invalid or truncated', async () => {
    expect(await refusal(await prepared(1, new Uint8Array(0)))).toContain(`the database ${DATABASE} is damaged`);
    expect(await refusal(await prepared(1, utf8Encode('x'.repeat(20_000))))).toContain('no valid meta page');
    for (let pages = 1; pages * PAGE_BYTES < BEHIND.length; pages += 3) {
      expect(await refusal(await prepared(1, BEHIND.slice(0, pages * PAGE_BYTES)))).toContain('damaged');
    }
  });

  test('a WAL that is missing, damaged, or behind the database', async () => {
    const gone = await prepared();
    for (const name of gone.files.list(WAL_DIR)) gone.files.remove(`${WAL_DIR}/${name}`);
    expect(await refusal(gone)).toContain(`its WAL in ${WAL_DIR} is not`);
    expect(await refusal(await prepared(1, BEHIND, BOOTSTRAP_ENTRIES))).toMatch(
      /ends at index 2, .*: start etcd on this/,
    );
    const damaged = await prepared();
    const [segment = ''] = damaged.files.list(WAL_DIR);
    const file = damaged.files.open(`${WAL_DIR}/${segment}`, 'write');
    file.writeDurable(new Uint8Array([0x55]), 60);
    expect(await refusal(damaged)).toContain('is corrupt at offset');
  });

  test.each([
    ['of a later leader', 2, [1n, 2n], 'is committed only up to index 7'],
    ['of an unknown term', 0, [1n, 2n], 'is committed only up to index 7'],
    ['of the same term', 1, [1n, 2n], 'taken over'],
    ['of an unknown term, without peers', 0, [1n], 'taken over'],
  ])(
    'a database ahead of the commit index is refused unless the term matches or there are no peers: an entry %s',
    async (_, term, members, outcome) => {
      const database = databaseOf({ index: 8, term, confState: confStateOf(...members), members });
      expect(await refusal(await prepared(1, database))).toContain(outcome);
    },
  );

  test('a directory of etcd 3.4 without its .snap file', async () => {
    const directory = await restoredByOldEtcdctl();
    directory.files.remove(`${DATABASE_DIR}/${snapName(1, 2)}`);
    expect(await refusal(directory)).toContain('the members of the cluster cannot be determined');
  });

  test('a database that is older than the start of the log', async () => {
    const text = await refusal(await withReceivedSnapshot());
    expect(text).toContain(`the log goes on from 10: ${DATABASE_DIR}/000000000000000a.snap.db is missing`);
  });

  test('a newer cluster version, even if only the log records it', async () => {
    const members = { index: 5, confState: confStateOf(1n, 2n), members: [1n, 2n] };
    const text = 'invalid downgrade; server version is lower than determined cluster version: ';
    expect(await refusal(await prepared(1, databaseOf({ ...members, version: '3.99.0' })))).toContain(text);
    const data = encodeInternalRaftRequest({ clusterVersionSet: { ver: '4.0.0' } });
    const raised = { type: 0, term: 1, index: 9, data };
    expect(await refusal(await prepared(1, BEHIND, [...BOOTSTRAP_ENTRIES, ...LATER, raised]))).toContain(text);
  });

  test('a full disk', async () => {
    for (const afterBytes of [0, 3000, 60_000]) {
      const directory = await prepared();
      directory.files.faults.write = { code: 'ENOSPC', afterBytes };
      expect(await refusal(directory)).toContain('ENOSPC');
      directory.files.faults.write = undefined;
      const state = await directory.open();
      expectMigrated(state);
      await closeState(state);
    }
  });

  test(
    'random bit flips in the database are either reported as damage or do not prevent the migration',
    { timeout: 120_000 },
    async () => {
      const refused = new Set<string>();
      for (let seed = 0; seed < 300; seed++) {
        const random = new SeededRandom(seed);
        const bytes = BEHIND.slice();
        // Skip the two meta pages: one valid meta page is enough.
        const at = 2 * PAGE_BYTES + random.below(bytes.length - 2 * PAGE_BYTES);
        bytes[at] = (bytes[at] ?? 0) ^ (1 << random.below(8));
        const text = await refusal(await prepared(1, bytes));
        if (text !== 'taken over') refused.add(text);
      }
      expect(refused.size).toBeGreaterThan(10);
      for (const text of refused)
        expect(text).toMatch(/^Error: (the database .* is damaged|the WAL in .* does not fit|WAL)/);
    },
  );
});

test.each([3, 4, 5])('a WAL whose first files were purged is migrated, with a snapshot record at %i', async (mark) => {
  const directory = new DataDirectory();
  const wal = new WalBytes(1234).head().state(1, 3);
  for (const entry of LATER.filter(({ index }) => index >= 4)) wal.entry(entry);
  writeFile(directory, `${WAL_DIR}/${segmentName(7, 4).name}`, wal.state(1, 7).mark(mark, 1).bytes);
  writeFile(directory, DATABASE, BEHIND);
  const metadata = { index: mark, term: 1, confState: confStateOf(1n, 2n) };
  writeSnapFile(directory.files, DATABASE_DIR, { metadata, data: utf8Encode('{}') });
  const state = await directory.open();
  expectMigrated(state);
  await closeState(state);
});
