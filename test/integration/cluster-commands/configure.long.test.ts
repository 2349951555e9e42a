/** A cluster gets its backup later, and returns to a point in time. */
import { globSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { TlsWriter } from '../../support/tls-writer.ts';
import { FolderMachine, WAIT_MS, workDirectory } from './folder-machine.ts';

test('configure adds a backup, from which recover takes an earlier revision', { timeout: 1_200_000 }, async () => {
  const work = workDirectory();
  const [q1, q2] = [new FolderMachine(work, 'q1'), new FolderMachine(work, 'q2')];
  await q1.run('init', ...q1.identity);
  await q1.ready();
  const outdated = await q1.invite(q2);
  const change = ['--set', 'max-txn-ops=200', '--backup-to', `file://${work}/backup`, '--allow-downtime'];
  expect((await q1.run('configure', ...change)).out).toContain('q1 serves with the new settings');
  expect(await q2.refused('join', outdated)).toMatch(/max-txn-ops is 128 here, but 200 on q1; backup-to is unset/);
  await vi.waitFor(() => expect(q1.log).toContain('wrote a snapshot into the backup'), WAIT_MS);

  const writer = new TlsWriter([q1.url], q1.credentials());
  onTestFinished(() => writer.stop());
  writer.start();
  await vi.waitFor(() => expect(writer.revision).toBeGreaterThan(5), WAIT_MS);
  await writer.stop();
  await q2.run('join', await q1.invite(q2), `--wal-dir=${work}/wal`);
  await vi.waitFor(() => expect(globSync('backup/*/writer-*', { cwd: work })).not.toEqual([]), WAIT_MS);
  const isBackedUp = (name: string): boolean => Number(/log-\d+-\d+-\d+-(\d+)/.exec(name)?.[1]) > 5;
  await vi.waitFor(() => expect(globSync('backup/*/log-*', { cwd: work }).some(isBackedUp)).toBe(true), WAIT_MS);

  await Promise.all([q1.kill(), q2.kill()]);
  const { out } = await q2.run('recover', '--at-revision=3', '--apply', '--gone=q1');
  expect(out).toContain('up to revision 3 from backup');
  await q2.ready();
  expect(globSync('wal/**/*.wal', { cwd: work })).toHaveLength(2);
});
