/** A sole member whose volume may be older than its backup. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, expect, test, vi } from 'vitest';
import { ETCD, lacks } from '../../support/needs.ts';
import { etcdToolPath, startEtcd } from '../../support/real-etcd.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { startBucket } from './bucket.ts';
import { SoleMember, type Cleanups } from './sole-member.ts';

vi.setConfig({ testTimeout: 120_000 });

const AHEAD = /older than the backup.*has entries that the directory lacks.*--restore-keep-local-data/;
const CONTINUED = /older than the backup.*the later generation g00000002\S+ continued from it/;
const NO_BACKUP = ['--backup-to=', '--restore-from='];

const cleanups: Cleanups = [];

afterEach(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

/** Leaves the member stopped, with `new` on its volume and in its backup. Resolves to the rollback to `old`. */
async function writeOldThenNew(member: SoleMember, isRestoredBetween: boolean): Promise<() => Promise<void>> {
  await member.putAndStop('old');
  const rollBack = await member.copyVolume();
  if (isRestoredBetween) await member.loseVolume();
  await member.server.restart();
  await member.putAndStop('new');
  return rollBack;
}

test.each([
  { what: 'its own generation is ahead', isRestoredBetween: false, hasWalDir: true, expected: AHEAD },
  { what: 'a later generation continued from it', isRestoredBetween: true, hasWalDir: false, expected: CONTINUED },
])(
  'a member refuses a volume older than its backup ($what); --restore-keep-local-data overrides that once',
  async ({ isRestoredBetween, hasWalDir, expected }) => {
    const member = await SoleMember.start(cleanups, { hasWalDir });
    const rollBack = await writeOldThenNew(member, isRestoredBetween);
    await rollBack();
    expect(await member.refusal()).toMatch(expected);
    expect(await member.refusal()).toMatch(expected);

    await member.server.restart(['--restore-keep-local-data']);
    expect(await member.value()).toBe('old');
    await member.server.kill();
    await member.server.restart();
    await member.putAndStop('chosen');
    const rollBackToChosen = await member.copyVolume('chosen');
    await member.loseVolume();
    await member.server.restart();
    expect(await member.value()).toBe('chosen');

    // The override does not cover what was written after it.
    await member.putAndStop('newer');
    await rollBackToChosen();
    expect(await member.refusal()).toContain('continued from it');
  },
);

test('with only --backup-to, a member refuses a volume older than its own backup, until it is told to keep that', async () => {
  const member = await SoleMember.start(cleanups);
  const rollBack = await writeOldThenNew(member, false);
  await rollBack();
  expect(await member.refusal('--restore-from=')).toMatch(AHEAD);
  await member.server.restart(['--restore-from=', '--restore-keep-local-data']);
  await member.destination.untilHolds(await member.put('chosen'));
  expect((await member.destination.lines('--check')).map(({ history }) => history)).toEqual(['replaced', 'current']);
  await member.stop();

  // Such a disk is behind after any power cut, and it replaces nothing.
  await rollBack();
  await member.server.restart(['--restore-from=', '--unsafe-no-fsync']);
  await member.put('forked');
  await expect.poll(() => member.destination.restore().catch(String)).toContain('2 histories with data');
});

test('flags that were left in place choose nothing while the backup is away', async () => {
  const member = await SoleMember.start(cleanups);
  const folder = join(member.destination.dir, 'backup');
  const flags = ['--restore-from=', '--force-new-cluster', '--restore-keep-local-data'];
  await member.putAndStop('real');
  await member.loseVolume();
  await rename(folder, `${folder}.away`);
  await writeFile(folder, '');
  for (const value of ['empty', 'restarted']) {
    await member.server.restart(flags);
    await member.putAndStop(value);
  }
  await rm(folder);
  await rename(`${folder}.away`, folder);
  await member.server.restart(flags);
  await expect
    .poll(async () => (await member.destination.lines()).map(({ history }) => history))
    .toEqual(['open', 'open']);
});

test.each([
  ['has not reached the backup', false],
  ['has no data', true],
])('--force-new-cluster does not let a cluster that began empty and %s replace a history', async (_, isBackedUp) => {
  const member = await SoleMember.start(cleanups);
  const histories = async () => (await member.destination.lines()).map(({ history }) => history);
  const flags = ['--restore-from=', '--initial-cluster-token=other'];
  const folder = join(member.destination.dir, 'backup');
  await member.putAndStop('real');
  await member.loseVolume();
  if (isBackedUp) {
    await member.server.restart(flags);
    await expect.poll(histories).toHaveLength(2);
    await member.stop();
  }
  await rename(folder, `${folder}.away`);
  await writeFile(folder, '');
  if (!isBackedUp) {
    await member.server.restart(flags);
    await member.putAndStop('empty');
  }
  await member.server.restart([...flags, '--force-new-cluster']);
  await member.putAndStop('forced');
  await rm(folder);
  await rename(`${folder}.away`, folder);
  await member.server.restart(flags);
  await expect.poll(histories).toEqual(['open', 'open']);
});

test.each([
  ['has not recorded how it began', false],
  ['was backed up only before its first key', true],
])('--force-new-cluster leaves a history open if another cluster %s', async (_, isBackedUp) => {
  const member = await SoleMember.start(cleanups);
  const histories = async () => (await member.destination.lines()).map(({ history }) => history);
  const flags = ['--restore-from=', '--initial-cluster-token=other'];
  await member.putAndStop('real');
  await member.loseVolume();
  if (isBackedUp) {
    await member.server.restart(flags);
    await expect.poll(histories).toHaveLength(2);
    await member.stop();
  }
  await member.server.restart([...flags, ...NO_BACKUP]);
  await member.putAndStop('other');
  await member.server.restart([...flags, '--force-new-cluster']);
  await expect.poll(histories).toHaveLength(isBackedUp ? 3 : 2);
  expect(await histories()).toEqual(isBackedUp ? ['open', 'replaced', 'open'] : ['open', 'open']);
  expect(member.server.logTail()).toContain('leaving a history of the backup open');
});

test('--force-new-cluster replaces its own history on a volume that is behind it and has no marker', async () => {
  const member = await SoleMember.start(cleanups);
  const rollBack = await writeOldThenNew(member, false);
  await rollBack();
  await rm(join(member.dataDir, 'member/backup-history'));
  await member.server.restart(['--force-new-cluster']);
  await member.putAndStop('forced');
  expect((await member.destination.lines()).map(({ history }) => history)).toEqual(['replaced', 'current']);
});

test('a restored snapshot replaces the open history if its first start has --force-new-cluster', async () => {
  const member = await SoleMember.start(cleanups);
  const file = join(member.destination.dir, 'snapshot.db');
  await member.put('old');
  await quorateOutput('snapshot', 'save', file, `--endpoints=${member.server.endpoint}`);
  await member.putAndStop('new');
  await member.loseVolume();
  await quorateOutput('snapshot', 'restore', file, ...member.restoreFlags);
  await member.server.restart(['--force-new-cluster']);
  expect(await member.value()).toBe('old');
  await member.putAndStop('forced');
  expect((await member.destination.lines()).map(({ history }) => history)).toEqual(['replaced', 'current']);
});

test('a member on a rolled-back volume starts during a bucket outage, exits when the bucket returns, and leaves the backup intact', async () => {
  const { proxy, destination } = await startBucket(cleanups);
  const member = await SoleMember.start(cleanups, { destination });
  const { server } = member;
  const startDuringOutage = async (): Promise<void> => {
    proxy.handler = () => Promise.resolve({ status: 403, body: '' });
    await server.restart();
    expect(server.logTail()).toContain('cannot reach the backup');
  };
  await member.putAndStop('old');
  const rollBack = await member.copyVolume();
  await startDuringOutage();
  const revision = await member.put('new');
  proxy.handler = undefined;
  await destination.untilHolds(revision);
  await member.stop();

  await rollBack();
  expect(await member.refusal()).toMatch(AHEAD);
  await startDuringOutage();
  for (const value of ['diverged', 'and', 'longer']) await member.put(value);
  proxy.handler = undefined;
  expect(await server.exited()).not.toBe(0);
  await member.untilLogged('older than the backup');
  expect(await member.refusal()).toMatch(AHEAD);
  await member.loseVolume();
  await server.restart();
  expect(await member.value()).toBe('new');
});

test('--force-new-cluster lets a volume older than the backup start, but the same flag does not excuse a second rollback', async () => {
  const member = await SoleMember.start(cleanups);
  const rollBack = await writeOldThenNew(member, true);
  await rollBack();
  await member.server.restart([...NO_BACKUP, '--force-new-cluster']);
  await member.server.kill();
  await member.server.restart(['--force-new-cluster']);
  expect(await member.value()).toBe('old');
  await member.putAndStop('forced');
  expect((await member.destination.lines()).map(({ history }) => history)).toEqual(['replaced', 'replaced', 'current']);
  const rollBackToForced = await member.copyVolume('forced');
  await member.server.restart();
  await member.putAndStop('newer');
  await rollBackToForced();
  expect(await member.refusal('--force-new-cluster')).toMatch(AHEAD);
});

test.for(['quorate restore', 'etcdutl'])(
  'a member keeps an older state that was deliberately restored by %s, across restarts',
  async (tool, { skip }) => {
    skip(tool === 'etcdutl' && lacks(ETCD));
    const member = await SoleMember.start(cleanups);
    const { destination, server } = member;
    const file = join(destination.dir, 'old.db');
    await member.put('older');
    const revision = await member.put('old');
    await quorateOutput('snapshot', 'save', file, `--endpoints=${server.endpoint}`);
    await member.putAndStop('new');
    const bringBackOriginal = await member.copyVolume();
    await member.loseVolume();
    if (tool === 'etcdutl') {
      await promisify(execFile)(etcdToolPath('etcdutl'), ['snapshot', 'restore', file, ...member.restoreFlags]);
    } else {
      const flags = [`--from=${destination.url}`, `--at-revision=${revision}`, '--exact', ...member.restoreFlags];
      await quorateOutput('restore', ...flags);
    }
    await server.restart(NO_BACKUP);
    await server.kill();
    for (let start = 0; start < 2; start++) {
      await server.restart();
      expect(await member.value()).toBe('old');
      await member.stop();
    }
    await bringBackOriginal();
    expect(await member.refusal()).toMatch(CONTINUED);
  },
);

test('a current volume is not refused as older than the backup after encryption is enabled, or after an unrelated cluster wrote there', async () => {
  const member = await SoleMember.start(cleanups);
  const { destination, server } = member;
  await member.putAndStop('real');
  await member.loseVolume();
  await server.restart();
  await member.stop();
  // As left by a release that kept no records.
  for (const name of ['automatic-restore', 'supersedes-backup']) await rm(join(member.dataDir, 'member', name));
  const keyFile = join(destination.dir, 'key');
  await writeFile(keyFile, randomBytes(32).toString('hex'));
  await server.restart([`--backup-key-file=${keyFile}`]);
  await member.stop();

  const bringBackReal = await member.copyVolume();
  await member.loseVolume();
  expect(await member.refusal('--restore-from=')).toContain('holds an earlier cluster');
  await server.restart(['--restore-from=', '--initial-cluster-token=unrelated', `--backup-key-file=${keyFile}`]);
  await member.untilLogged('wrote a snapshot');
  await member.putAndStop('unrelated');
  await bringBackReal();
  await server.restart([`--backup-key-file=${keyFile}`]);
  expect(await member.value()).toBe('real');
});

test('a member refuses a stale volume after backup encryption was turned on and off again', async () => {
  const member = await SoleMember.start(cleanups);
  const keyFile = join(member.destination.dir, 'key');
  await writeFile(keyFile, randomBytes(32).toString('hex'));
  await member.putAndStop('plain');
  await member.server.restart([`--backup-key-file=${keyFile}`]);
  await member.putAndStop('encrypted');
  await member.server.restart([`--restore-key-files=${keyFile}`]);
  const rollBack = await writeOldThenNew(member, false);
  await rollBack();
  expect(await member.refusal()).toMatch(AHEAD);
});

test('a member whose backup holds data refuses a volume that was bootstrapped empty while the backup flags were off', async () => {
  const member = await SoleMember.start(cleanups);
  await member.putAndStop('real');
  await member.loseVolume();
  await member.server.restart(NO_BACKUP);
  await member.server.kill();
  expect(await member.refusal()).toContain('the directory never held a key');
});

test("a member with --restore-from migrates etcd's directory, and refuses a rollback to it once the backup has newer writes", async ({
  skip,
}) => {
  skip(lacks(ETCD));
  const member = await SoleMember.start(cleanups);
  await member.server.kill();
  await member.loseVolume();
  await rm(join(member.destination.dir, 'backup'), { recursive: true, force: true });
  const etcd = await startEtcd({ dataDir: member.dataDir });
  cleanups.push(() => etcd.stop());
  const client = new RawClient(etcd.endpoint);
  await client.put({ key: 'k', value: 'of etcd' });
  client.close();
  await etcd.kill();
  const rollBack = await member.copyVolume();
  await member.server.restart();
  expect(await member.value()).toBe('of etcd');
  await member.putAndStop('new');
  await rollBack();
  expect(await member.refusal()).toContain('older than the backup');
});

test('writes after --restore-keep-local-data are restorable, if the backup was ahead of the volume only by election entries', async () => {
  const member = await SoleMember.start(cleanups);
  await member.putAndStop('old');
  const rollBack = await member.copyVolume();
  for (let start = 0; start < 2; start++) {
    await member.server.restart();
    await member.stop();
  }
  await rollBack();
  await member.server.restart(['--restore-keep-local-data']);
  await member.putAndStop('chosen');
  await member.loseVolume();
  await member.server.restart();
  expect(await member.value()).toBe('chosen');
});
