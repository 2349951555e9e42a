/** One cluster's life under writes, in the folder mode. Each command that changes it is killed at its steps. */
import { readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { TlsWriter } from '../../support/tls-writer.ts';
import { FolderMachine, WAIT_MS, workDirectory } from './folder-machine.ts';

const SOON = { timeout: WAIT_MS, interval: 1000 };

test('init, join, replace, leave and recover lose no write', { timeout: 1_200_000 }, async () => {
  const work = workDirectory();
  const q1 = new FolderMachine(work, 'q1');
  const q2 = new FolderMachine(work, 'q2', 'localhost');
  const q3 = new FolderMachine(work, 'q3');
  const newQ3 = new FolderMachine(work, 'q3');
  const spare = new FolderMachine(work, 'spare');
  const backup = `file://${work}/backup`;
  const voters = async (machine: FolderMachine): Promise<string[]> => {
    const { members } = JSON.parse((await machine.run('members', '-w', 'json')).out);
    return members.map(({ name, role, health }: Record<string, string>) => `${name} ${role !== 'learner'} ${health}`);
  };

  await q1.interrupted('init', ...q1.identity, '--backup-to', backup);
  await q1.ready();
  expect(statSync(join(q1.dir, 'ca.key')).mode & 0o777).toBe(0o600);
  expect(q1.read('quorate.yaml')).toContain('initial-cluster-state: existing');
  const writer = new TlsWriter(
    [q1, q2, q3, newQ3, spare].map(({ url }) => url),
    q1.credentials(),
  );
  onTestFinished(() => writer.stop());
  writer.start();

  const kept = await q1.invite(q2);
  expect((await q2.interrupted('join', kept)).error).toContain('two voters');
  expect(await q2.refused('can-stop')).toContain('a quorum needs 2 of 2 voters');
  await q3.run('join', await q2.invite(q3));
  expect(q3.read('pki/backup.key')).toBe(q1.read('pki/backup.key'));
  await q2.run('can-stop', '--wait');
  expect(await q1.refused('recover', '--apply', '--gone', 'q2,q3')).toContain('serves with a quorum');

  const replace = ['join', await q1.invite(newQ3), '--replace', 'q3'];
  expect(await newQ3.refused(...replace)).toContain('cannot replace q3: it responds');
  await q3.kill();
  expect(await q1.refused('can-stop')).toContain('q3 does not serve');
  expect(await q1.refused('leave', '--timeout', '1s')).toContain('q1 cannot leave');
  await newQ3.interrupted(...replace);
  // The replacement has the lost member's name, and is down when the command is repeated.
  await newQ3.kill();
  expect((await newQ3.run(...replace)).error).toContain('q3 is a voter already');
  expect(await voters(q1)).toEqual(['q1 true ok', 'q2 true ok', 'q3 true ok']);
  await writer.expectNoLoss();

  await Promise.all([q2.kill(), newQ3.kill()]);
  const plan = await vi.waitFor(() => q1.run('recover'), SOON);
  expect(plan.out).toContain('add --gone q2,q3');
  // The member now runs without a quorum, so its client port does not respond.
  const apply = ['recover', '--apply', '--command-timeout', '1s', '-w', 'json', '--gone'];
  expect(await q1.refused(...apply, 'q2')).toContain('add --gone q3');
  const lastOld = writer.revision;
  const recovered = JSON.parse((await q1.interrupted(...apply, 'q2,q3')).out);
  expect(recovered.gone).toEqual(['q2', 'q3']);
  expect(writer.forgive(recovered.revision, lastOld)).toBeLessThan(50);
  await writer.expectNoLoss();
  expect(writer.revision).toBeGreaterThan(1_000_000_000);
  expect(readdirSync(q1.dir).filter((name) => name.startsWith('data.before-'))).toHaveLength(1);

  // Two old members return together. They stop, and keep their data.
  await writer.stop();
  const expectStopped = async (...machines: FolderMachine[]): Promise<void> => {
    for (const machine of machines) machine.start();
    await vi.waitFor(() => expect(machines.filter(({ isRunning }) => isRunning)).toEqual([]), SOON);
    for (const { log, dir } of machines) {
      expect(log).toContain('has replaced the cluster');
      expect(log).not.toContain('ready to serve');
      expect(readdirSync(join(dir, 'data/member'))).toContain('wal');
    }
  };
  await expectStopped(q2, newQ3);

  // While the new cluster is down, they form the old one again, until it returns.
  await q1.kill();
  for (const machine of [q2, newQ3]) machine.start();
  await Promise.all([q2.ready(), newQ3.ready()]);
  await q1.restart();
  await vi.waitFor(() => expect([q2.isRunning, newQ3.isRunning]).toEqual([false, false]), SOON);
  const again = await q1.invite(q2);
  await q2.interrupted('join', again);
  writer.start();
  expect((await q1.interrupted('leave')).out).toContain('Voters: q2.');
  expect(q1.isRunning).toBe(false);
  await writer.expectNoLoss();
  // A member that has joined since knows them too.
  await expectStopped(newQ3);

  // The last member loses its disk, and starts no empty cluster.
  await q2.kill();
  const lastBeforeLoss = writer.revision;
  renameSync(join(q2.dir, 'data'), join(work, 'lost'));
  q2.start();
  await vi.waitFor(() => expect(q2.log).toContain('cannot join the cluster yet'), SOON);
  await q2.kill();
  rmSync(q2.dir, { recursive: true });
  expect(await q2.refused('init', ...q2.identity, '--backup-to', backup)).toContain('holds a backup');
  const restore = ['recover', '--invitation', kept, ...spare.identity, '--apply', '--gone', 'q1,q2', '-w', 'json'];
  // The old members may have backed up a write that the survivor lacked, and the backup then has two branches.
  const tag = String(JSON.parse(readFileSync(again, 'utf8')).clusterId).slice(-4);
  const generations = readdirSync(join(work, 'backup')).filter((name) => name.split('-')[1]?.startsWith(tag));
  expect(readdirSync(join(work, 'backup', String(generations[0])))).toContainEqual(expect.stringMatching(/^origin-/));
  const restored = JSON.parse((await spare.interrupted(...restore, `--generation=${generations.at(-1)}`)).out);
  expect(restored.source).toBe('backup');
  expect(restored.revision).toBeGreaterThan(1_000_000_000);
  writer.forgive(restored.revision, lastBeforeLoss);
  expect(await writer.expectNoLoss()).toBeGreaterThan(20);
});
