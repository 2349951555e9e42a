/**
 * Directories move between the previous release and this version without conversion, also during a rejoin or a repair.
 * QUORATE_PREVIOUS names that release's command. Without it, the release is built from the git history.
 */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { databasePath } from '../../support/file-damage.ts';
import { lacks } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { PREVIOUS, releasedQuorate, releaseCommit } from '../../support/released-quorate.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { Command, ServerProcess } from '../../support/server-process.ts';
import { type ClusterMember, TestCluster, Writer } from '../../support/test-cluster.ts';
import { BackupDestination } from '../backup/backup-destination.ts';

vi.setConfig({ testTimeout: 180_000 });

const SOON = { timeout: 30_000 };
const THREE = ['quorate', 'quorate', 'quorate'] as const;
const given = process.env['QUORATE_PREVIOUS'];

withBundleForFile();

let writers = 0;

async function previousCommand(): Promise<Command> {
  return given === undefined ? await releasedQuorate(PREVIOUS) : { kind: 'quorate', file: given, args: [] };
}

/** Runs `body` under writes. Afterwards all members must have the same data, with every acknowledged write. */
async function underWrites(cluster: TestCluster, body: (more: () => Promise<void>) => Promise<void>): Promise<void> {
  const writer = new Writer(`load-${writers++}/`, () => cluster.members.map(({ client }) => client)).start();
  const more = async (): Promise<void> => {
    const wanted = writer.acknowledged.length + 20;
    await expect.poll(() => writer.acknowledged.length, SOON).toBeGreaterThan(wanted);
  };
  try {
    await more();
    await body(more);
    await more();
  } finally {
    await writer.stop();
  }
  for (const { client } of cluster.members) await expect.poll(() => writer.missing(client), SOON).toEqual([]);
  expect(new Set(await cluster.hashes()).size).toBe(1);
}

interface Loss {
  readonly cause: (dataDir: string) => void;
  /** Whether the member has recorded its recovery, and not completed it. */
  readonly isRecovering: (dataDir: string) => boolean;
}

const isRejoining = (dataDir: string): boolean => existsSync(join(dataDir, 'member/rejoining'));
const walFiles = (dataDir: string): string[] => {
  const dir = join(dataDir, 'member/wal');
  const names = existsSync(dir) ? readdirSync(dir) : [];
  return names.filter((name) => name.endsWith('.wal')).map((name) => join(dir, name));
};

const LOSSES = {
  disk: {
    cause: (dataDir) => rmSync(join(dataDir, 'member'), { recursive: true }),
    isRecovering: (dataDir) => isRejoining(dataDir) && walFiles(dataDir).length > 0,
  },
  database: {
    cause: (dataDir) => truncateSync(databasePath(dataDir), 10_000),
    isRecovering: (dataDir) => {
      const path = join(dataDir, 'member/repairs');
      return existsSync(path) && readFileSync(path, 'utf8').includes('"replacing"');
    },
  },
} satisfies Record<string, Loss>;

/** `first` begins a follower's recovery, which cannot end while its sources are down. `second` must complete it. */
function expectRecovery(cluster: TestCluster, loss: Loss, first: Command, second: Command): Promise<void> {
  return underWrites(cluster, async () => {
    const leader = await cluster.leader();
    const [{ server }, other] = (await cluster.followers()) as [ClusterMember, ClusterMember];
    // A join needs one peer that lists the members.
    const down = loss === LOSSES.disk ? [leader.server] : [leader.server, other.server];
    await Promise.all([server, ...down].map((each) => each.kill()));
    loss.cause(server.dataDir);
    const joining = {
      ...first,
      file: 'sh',
      args: ['-c', 'exec "$@" --initial-cluster-state=existing', 'sh', first.file, ...first.args],
    };
    // It is killed before it is ready.
    const begun = server.replaceWith(joining).catch(() => {});
    await expect.poll(() => loss.isRecovering(server.dataDir), SOON).toBe(true);
    await server.kill();
    await begun;
    expect(loss.isRecovering(server.dataDir)).toBe(true);
    await Promise.all([server.replaceWith(second), ...down.map((each) => each.restart())]);
    await expect.poll(() => loss.isRecovering(server.dataDir), SOON).toBe(false);
  });
}

/** A member replaces its WAL only while its peers offer theirs. So they run, but elect no leader to end the repair. */
function expectWalRecovery(cluster: TestCluster, first: Command, second: Command): Promise<void> {
  return underWrites(cluster, async () => {
    const [{ server }] = (await cluster.followers()) as [ClusterMember];
    const all = cluster.members.map((member) => member.server);
    const peers = all.filter((each) => each !== server);
    await Promise.all(all.map((each) => each.kill()));
    for (const path of walFiles(server.dataDir)) truncateSync(path, 100);
    const leaderless = ['--election-timeout=50000', '--initial-election-tick-advance=false'];
    // All are killed before they are ready.
    const begun = Promise.allSettled([server.replaceWith(first), ...peers.map((each) => each.restart(leaderless))]);
    const isReplaced = (): boolean => walFiles(server.dataDir).some((path) => statSync(path).size > 100);
    await expect.poll(() => isRejoining(server.dataDir) && isReplaced(), SOON).toBe(true);
    await Promise.all(all.map((each) => each.kill()));
    await begun;
    expect(isRejoining(server.dataDir)).toBe(true);
    await Promise.all([server.replaceWith(second), ...peers.map((each) => each.restart())]);
    await expect.poll(() => isRejoining(server.dataDir), SOON).toBe(false);
  });
}

const lacksRelease = given === undefined && lacks(releaseCommit(PREVIOUS));

describe.skipIf(lacksRelease)('three members of the previous release', () => {
  let previous: Command;
  let cluster: TestCluster;
  let backup: BackupDestination;

  // The cluster is a restored one, so that no WAL can rebuild a database.
  beforeAll(async () => {
    previous = await previousCommand();
    backup = await BackupDestination.make();
    const source = await startQuorate({ flags: [`--backup-to=${backup.url}`, '--backup-interval=100ms'] }, previous);
    const client = new RawClient(source.endpoint);
    for (const key of ['a', 'b']) await backup.untilHolds((await client.put({ key, value: key })).header.revision);
    client.close();
    await source.stop();
    cluster = await TestCluster.start(THREE, [], {
      quorate: previous,
      readyTimeoutMs: SOON.timeout,
      prepare: ({ name, peerUrl }, initial) =>
        backup.restore(`--name=${name}`, `--initial-cluster=${initial}`, `--initial-advertise-peer-urls=${peerUrl}`),
    });
  });
  afterAll(async () => {
    await cluster?.stop();
    await backup?.remove();
  });

  test("serve that release's backup after this version has restored it", async () => {
    for (const { client } of cluster.members)
      expect((await client.range({ key: 'a', range_end: 'c' })).kvs).toHaveLength(2);
  });

  test('are upgraded and rolled back one by one under writes, on the same files', async () => {
    const inodes = (): number[] => cluster.members.map(({ server }) => statSync(databasePath(server.dataDir)).ino);
    const before = inodes();
    await underWrites(cluster, async (more) => {
      for (const command of [quorateCommand(), previous]) {
        for (const [at, { server }] of cluster.members.entries()) {
          if (at === 0) await server.kill();
          await server.replaceWith(command, () => quorateOutput('verify', server.dataDir));
          await more();
          expect(server.logTail(1000)).not.toMatch(/upgrading the database|converting bbolt|found damaged data/);
        }
      }
    });
    expect(inodes()).toEqual(before);
  });

  test.each(['disk', 'database'] as const)(
    'a member that is upgraded while it recovers its %s completes the recovery',
    (lost) => expectRecovery(cluster, LOSSES[lost], previous, quorateCommand()),
  );

  test.each(['disk', 'database'] as const)(
    'a member that is rolled back while it recovers its %s completes the recovery',
    (lost) => expectRecovery(cluster, LOSSES[lost], quorateCommand(), previous),
  );

  test('a member that is upgraded while it recovers its WAL completes the recovery', () =>
    expectWalRecovery(cluster, previous, quorateCommand()));

  test('a member that is rolled back while it recovers its WAL completes the recovery', () =>
    expectWalRecovery(cluster, quorateCommand(), previous));
});

test.skipIf(lacksRelease).each(['unencrypted', 'encrypted'])(
  "the previous release restores this version's %s backup, with its history and its leases",
  async (kind) => {
    const previous = await previousCommand();
    const backup = await BackupDestination.make();
    onTestFinished(() => backup.remove());
    const [keyFile, dataDir] = [join(backup.dir, 'key'), join(backup.dir, 'restored')];
    writeFileSync(keyFile, '0123456789abcdef'.repeat(4));
    const keyFlags = (flag: string): string[] => (kind === 'encrypted' ? [`${flag}=${keyFile}`] : []);
    const connect = (server: ServerProcess): RawClient => {
      const client = new RawClient(server.endpoint);
      onTestFinished(() => server.stop());
      onTestFinished(() => client.close());
      return client;
    };

    const server = await startQuorate();
    const source = connect(server);
    const { ID } = await source.leaseGrant({ TTL: 600 });
    await source.put({ key: 'in the snapshot', value: 'first', lease: ID });
    await server.kill();
    await server.restart([`--backup-to=${backup.url}`, '--backup-interval=100ms', ...keyFlags('--backup-key-file')]);
    await backup.untilHolds(2);
    await source.put({ key: 'in the log', value: 'x'.repeat(1e6) });
    await source.put({ key: 'deleted', value: 'second' });
    await backup.untilHolds((await source.deleteRange({ key: 'deleted' })).header.revision);

    const restore = ['restore', '--exact', `--from=${backup.url}`, `--data-dir=${dataDir}`, ...keyFlags('--key-file')];
    await promisify(execFile)(previous.file, [...previous.args, ...restore]);
    const restored = connect(await startQuorate({ dataDir }, previous));
    for (const revision of [2, 3, 4, 5]) {
      const all = { key: 'a', range_end: 'z', revision };
      expect((await restored.range(all)).kvs).toEqual((await source.range(all)).kvs);
    }
    const { keys } = await restored.leaseTimeToLive({ ID, keys: true });
    expect(keys.map((key) => Buffer.from(key).toString())).toEqual(['in the snapshot']);
  },
);
