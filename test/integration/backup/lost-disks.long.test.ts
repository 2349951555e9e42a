/** A recovery must not hide the data that the backup holds. */
import { existsSync } from 'node:fs';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SELF_CHECK_PARAMETER } from '#core/base/self-check.ts';
import { sample } from '../../support/metrics.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { BackupDestination } from './backup-destination.ts';

vi.setConfig({ testTimeout: 120_000 });

async function startCluster(size: number): Promise<{ backup: BackupDestination; cluster: TestCluster }> {
  const backup = await BackupDestination.make();
  const flags = [`--backup-to=${backup.url}`, '--backup-interval=100ms'];
  const cluster = await TestCluster.start(
    Array.from({ length: size }, () => 'quorate'),
    flags,
    { readyTimeoutMs: 60_000 },
  );
  onTestFinished(async () => {
    await cluster.stop();
    await backup.remove();
  });
  return { backup, cluster };
}

async function putAndBackUp({ client }: ClusterMember, backup: BackupDestination): Promise<number> {
  const { header } = await vi.waitFor(() => client.put({ key: 'k', value: 'v' }), 30_000);
  await backup.untilHolds(header.revision);
  return Number(header.revision);
}

async function stop({ server }: ClusterMember): Promise<void> {
  server.signal('SIGTERM');
  await server.exited();
}

async function emptyDisk({ server }: ClusterMember): Promise<void> {
  await rm(server.dataDir, { recursive: true });
  await mkdir(server.dataDir);
}

test('`inspect --backup` names the newer of a member and the backup, and an emptied member refuses to bootstrap over that backup', async () => {
  const { backup, cluster } = await startCluster(3);
  const [first, second, lagging] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
  await putAndBackUp(first, backup);
  await stop(lagging);
  const revision = await putAndBackUp(first, backup);

  // A running peer passes the guard, so the check for a second bootstrap decides.
  await stop(second);
  await emptyDisk(second);
  await expect(second.server.restart()).rejects.toThrow('has already been bootstrapped');
  await stop(first);

  const inspect = ({ server }: ClusterMember, ...flags: string[]): Promise<string> =>
    quorateOutput('inspect', server.dataDir, ...flags);
  expect(await inspect(lagging)).toContain('compare it with --backup');
  expect(await inspect(lagging, '--backup', backup.url)).toMatch(/^newest: the backup.*--generation=g00000001-/m);
  expect(JSON.parse(await inspect(lagging, '--backup', backup.url, '-w', 'json'))).toMatchObject({
    newest: [backup.url],
    backup: { newer: 'backup', revision },
  });
  expect((await inspect(first, '--backup', backup.url)).split('\n').at(-1)).toBe(`newest: ${first.server.dataDir}`);
  await expect(inspect(lagging, '--backup', `${backup.url}-typo`)).rejects.toThrow('no backup found');

  await emptyDisk(second);
  await expect(second.server.restart()).rejects.toThrow(/holds an earlier cluster.*quorate restore.*token.*existing/);
  await second.server.exited();
  // The refusal leaves the directory ready for the restore.
  const restored = await quorateOutput('restore', '--from', backup.url, '--data-dir', second.server.dataDir);
  expect(restored).toContain(`Revision ${revision} `);
});

test('after an empty bootstrap during a backup outage, the checks fail, and neither `restore` nor --restore-from chooses', async () => {
  const { backup, cluster } = await startCluster(1);
  const [member] = cluster.members as [ClusterMember];
  const revision = await putAndBackUp(member, backup);
  await stop(member);
  await emptyDisk(member);

  const folder = join(backup.dir, 'backup');
  await rename(folder, `${folder}.away`);
  await writeFile(folder, '');
  await member.server.restart();
  await stop(member);
  await rm(folder);
  await rename(`${folder}.away`, folder);
  await member.server.restart();
  await expect.poll(() => backup.lines(), { timeout: 30_000 }).toHaveLength(2);
  await putAndBackUp(member, backup);
  const [earlier, newest] = (await backup.lines()).map(({ generation }) => generation);

  const problem = async (): Promise<number | undefined> => {
    await fetch(`http://${member.server.endpoint}/metrics?${SELF_CHECK_PARAMETER}`);
    return sample(member.server.endpoint, 'quorate_self_check_problem', { check: 'backup', problem: 'shadowing' });
  };
  await expect.poll(problem, { timeout: 30_000, interval: 300 }).toBe(1);

  const drill = ['drill', backup.url, `--endpoints=${member.server.endpoint}`];
  const drilled = await runQuorate(...drill);
  expect([drilled.exitCode, drilled.out]).toEqual([1, expect.stringContaining('2 histories with data')]);
  expect((await runQuorate('backups', backup.url, '--check')).exitCode).toBe(1);
  await quorateOutput(...drill, `--generation=${newest}`);
  await stop(member);

  await expect(backup.restore()).rejects.toThrow('begun empty): choose one with --generation');
  await backup.restore(`--generation=${earlier}`);
  await expect(backup.restore(`--at-revision=${revision}`)).rejects.toThrow('--generation');

  await emptyDisk(member);
  const restoreFrom = [`--restore-from=${backup.url}`];
  await expect(member.server.restart(restoreFrom)).rejects.toThrow('--dismiss GENERATION');
  await member.server.exited();
  await quorateOutput('backups', backup.url, `--dismiss=${newest}`);
  await member.server.restart(restoreFrom);
  expect(member.server.logTail()).toMatch(new RegExp(`restored the data.*${earlier}`));
});

test('a member serves, but leaves a bare mount point alone until its volume returns or the operator says so', async () => {
  const { backup, cluster } = await startCluster(1);
  const [member] = cluster.members as [ClusterMember];
  const folder = join(backup.dir, 'backup');
  const refusals = (): number => member.server.logTail().split('--begin-anew').length;
  const putWithoutBackup = async (before: number): Promise<void> => {
    await vi.waitFor(() => member.client.put({ key: 'k', value: 'late' }), 30_000);
    await fetch(`http://${member.server.endpoint}/metrics?${SELF_CHECK_PARAMETER}`);
    await expect.poll(refusals).toBeGreaterThan(before);
    expect(existsSync(folder)).toBe(false);
  };
  await putAndBackUp(member, backup);
  await rename(folder, `${folder}.away`);
  await putWithoutBackup(1);
  await rename(`${folder}.away`, folder);
  await putAndBackUp(member, backup);
  expect(await backup.lines()).toHaveLength(1);

  await stop(member);
  await rm(folder, { recursive: true });
  await member.server.restart();
  await putWithoutBackup(1);
  await quorateOutput('backups', backup.url, '--begin-anew');
  await putAndBackUp(member, backup);
  await quorateOutput('backups', backup.url, '--check');
});
