/** --restore-from for a member without data. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { BackupDestination } from './backup-destination.ts';
import { SoleMember, flipBit, type Cleanups } from './sole-member.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';

vi.setConfig({ testTimeout: 120_000 });

const cleanups: Cleanups = [];

afterEach(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

async function makeFiles(dir: string, ...paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    await mkdir(join(dir, path, '..'), { recursive: true });
    await (path.endsWith('/') ? mkdir(join(dir, path)) : writeFile(join(dir, path), path));
  }
}

test('--restore-from restores into an existing directory and keeps its other files, but refuses a symlinked member/wal', async () => {
  const member = await SoleMember.start(cleanups);
  const { dataDir, server } = member;
  expect(existsSync(join(dataDir, 'member/automatic-restore'))).toBe(false);
  await member.putAndStop('precious');
  await member.loseVolume();
  await makeFiles(dataDir, 'member/snap/', 'member/wal/', '.snapshot/', 'fixtures/cert.pem', 'etcd-original/db');
  await server.restart();
  expect(await member.value()).toBe('precious');
  expect((await readdir(dataDir)).sort()).toEqual(['.snapshot', 'etcd-original', 'fixtures', 'member']);
  expect(await readdir(join(dataDir, 'etcd-original'))).toEqual(['db']);
  expect(existsSync(join(dataDir, 'member/automatic-restore'))).toBe(true);

  await member.stop();
  await member.loseVolume();
  await makeFiles(dataDir, 'member/notes.txt');
  await server.restart(['--force-new-cluster']);
  expect(await member.value()).toBe('precious');
  expect(await readFile(join(dataDir, 'member.before-restore/notes.txt'), 'utf8')).toBe('member/notes.txt');

  await member.stop();
  await member.loseVolume();
  await makeFiles(member.volume, 'other-disk/', 'data/member/');
  await symlink(join(member.volume, 'other-disk'), join(dataDir, 'member/wal'));
  expect(await member.refusal()).toContain('is a symbolic link or a mount point');
});

test('with --restore-from and --wal-dir, a surviving WAL is replayed or refused, never discarded, and a blank database is restored', async () => {
  const member = await SoleMember.start(cleanups, { hasWalDir: true });
  const { dataDir, server } = member;
  const walDir = join(member.volume, 'wal');
  await member.putAndStop('one');
  // This WAL begins with the first entry, so it rebuilds the database.
  await rm(dataDir, { recursive: true });
  await server.restart();
  expect([await member.value(), server.logTail().includes('restoring them')]).toEqual(['one', false]);
  await member.putAndStop('two');

  // A join that fails leaves a lock and a blank database.
  await member.loseVolume();
  await member.refusal('--initial-cluster-state=existing');
  expect(await readdir(join(dataDir, 'member/snap'))).toContain(DATABASE_FILE);
  await makeFiles(walDir, '.snapshot/');
  await server.restart();
  expect(await member.value()).toBe('two');

  await member.stop();
  await rm(dataDir, { recursive: true });
  expect(await member.refusal('--backup-to=')).toContain('move the WAL files away to restore the backup');
  expect(await readdir(walDir)).toContainEqual(expect.stringMatching(/\.wal$/));
  // The member's own backup replaces the database, and the WAL continues from it.
  await server.restart();
  expect([await member.value(), server.logTail().includes('restoring them')]).toEqual(['two', false]);
});

test('--restore-from does not take a missing folder for an empty backup', async () => {
  const member = await SoleMember.start(cleanups);
  const folder = join(member.destination.dir, 'backup');
  await member.putAndStop('precious');
  await member.loseVolume();
  await rename(folder, `${folder}.away`);
  expect(await member.refusal()).toContain(`mkdir ${folder}`);
  await rename(`${folder}.away`, folder);
  await member.server.restart();
  expect(await member.value()).toBe('precious');
});

test('--restore-from cleans up after a restore that was killed before or after its final rename', async () => {
  const member = await SoleMember.start(cleanups, { hasWalDir: true });
  const { dataDir, server, volume } = member;
  await member.putAndStop('precious');
  await member.loseVolume();
  await makeFiles(dataDir, 'backup.tmp/restored.db', 'restore.tmp/member/snap/db');
  await makeFiles(volume, 'wal/0000000000000000-0000000000000000.wal');
  await writeFile(join(dataDir, 'restore.tmp/wal-dir'), join(volume, 'wal'));
  await server.restart();
  expect([await member.value(), await readdir(dataDir)]).toEqual(['precious', ['member']]);

  await member.stop();
  await makeFiles(dataDir, 'backup.tmp/restored.db', 'restore.tmp/wal-dir');
  await server.restart(['--restore-from=']);
  expect([await member.value(), await readdir(dataDir)]).toEqual(['precious', ['member']]);
});

test('--restore-from refuses a backup whose newest generation lacks its snapshot; --restore-allow-incomplete restores the older one', async () => {
  const member = await SoleMember.start(cleanups);
  const { server } = member;
  await member.putAndStop('first generation');
  await member.loseVolume();
  await server.restart();
  await member.untilLogged('wrote a snapshot');
  await member.putAndStop('second generation');
  await member.loseVolume();
  const [older = '', newer = ''] = await member.objects('snapshot');

  await rm(newer);
  expect(await member.refusal()).toMatch(/incomplete: generation g00000002\S+ has log .* no snapshot/);
  await rename(older, join(member.destination.dir, 'hidden'));
  expect(await member.refusal('--restore-allow-incomplete')).toContain('lists objects but no snapshot');
  expect(existsSync(member.dataDir)).toBe(false);

  await rename(join(member.destination.dir, 'hidden'), older);
  await server.restart(['--restore-allow-incomplete']);
  expect(await member.value()).toBe('first generation');
  expect(server.logTail()).toContain('the restored state ends at revision 2');
});

test('--restore-from refuses a damaged last log object; --restore-allow-incomplete restores the state before it', async () => {
  const member = await SoleMember.start(cleanups);
  await member.destination.untilHolds(await member.put('old'));
  await member.putAndStop('new');
  await member.loseVolume();
  await flipBit((await member.objects('log')).at(-1) ?? '');
  expect(await member.refusal()).toMatch(/damaged.*To accept revision 2 .*--restore-allow-incomplete/);
  await member.server.restart(['--restore-allow-incomplete']);
  expect(await member.value()).toBe('old');
});

test('--restore-from works after encryption is enabled, and after a key rotation only if --restore-key-files names the old key', async () => {
  const member = await SoleMember.start(cleanups);
  const [first, second] = [join(member.destination.dir, 'key1'), join(member.destination.dir, 'key2')];
  for (const file of [first, second]) await writeFile(file, randomBytes(32).toString('hex'));
  const restoreWith = async (expected: string, next: string, ...flags: readonly string[]): Promise<void> => {
    await member.server.restart(flags);
    expect(await member.value()).toBe(expected);
    await member.putAndStop(next);
    await member.loseVolume();
  };
  await member.putAndStop('plain');
  await member.loseVolume();
  await restoreWith('plain', 'key 1', `--backup-key-file=${first}`);
  expect(await member.refusal(`--backup-key-file=${second}`)).toContain('name its key file in --restore-key-files');
  await restoreWith('key 1', 'key 2', `--backup-key-file=${second}`, `--restore-key-files=${first}`);
  await restoreWith('key 2', 'plain again', `--restore-key-files=${first},${second}`);
  expect(await member.refusal(`--backup-key-file=${second}`)).toContain('--restore-key-files=none');
  await restoreWith('plain again', 'done', `--backup-key-file=${second}`, '--restore-key-files=none');
});

test('--restore-from refuses the backup of a cluster with other voters, unless a flag confirms that they are gone', async () => {
  const member = await SoleMember.start(cleanups);
  await member.put('with a learner');
  const learner = { peerURLs: [`http://127.0.0.1:${await freePort()}`], isLearner: true };
  await member.withClient((client) => client.unary('etcdserverpb.Cluster', 'MemberAdd', learner));
  await member.stop();
  await member.loseVolume();
  await member.server.restart();
  expect(await member.value()).toBe('with a learner');
  await member.stop();
  await member.loseVolume();

  const destination = await BackupDestination.make();
  cleanups.push(() => destination.remove());
  const flags = [`--backup-to=${destination.url}`, '--backup-interval=100ms'];
  const cluster = await TestCluster.start(['quorate', 'quorate'], flags);
  cleanups.push(() => cluster.stop());
  const { header } = await (await cluster.leader()).client.put({ key: 'k', value: 'of two' });
  await destination.untilHolds(header.revision);
  const from = `--restore-from=${destination.url}`;
  expect(await member.refusal(from)).toMatch(/2 voters \(m1, m2\).*--restore-other-voters-gone/);
  expect(existsSync(member.dataDir)).toBe(false);
  await member.server.restart([from, '--restore-other-voters-gone']);
  expect(await member.value()).toBe('of two');
});
