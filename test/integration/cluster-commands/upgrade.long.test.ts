/** The commands on a cluster that the previous release has set up, and that release on today's backups. */
import { execFile } from 'node:child_process';
import { globSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { lacks, need, optional } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { PREVIOUS, releaseCommit, releasedQuorate } from '../../support/released-quorate.ts';
import { IS_FULL_LENGTH } from '../../support/test-length.ts';
import { TlsWriter } from '../../support/tls-writer.ts';
import { FolderMachine, WAIT_MS, workDirectory } from './folder-machine.ts';

const SOON = { timeout: WAIT_MS, interval: 1000 };
const FULL_LENGTH = optional(need('TEST_LENGTH=full', () => IS_FULL_LENGTH));

/** Stops the writer, and waits until the backup has its last write. */
async function backedUp(work: string, writer: TlsWriter): Promise<void> {
  await writer.expectNoLoss();
  await writer.stop();
  const revisionOf = (name: string): number => Number(/(?:log-\d+|snapshot)-\d+-\d+-(\d+)/.exec(name)?.[1] ?? 0);
  const revisions = (): number[] => globSync('backup/*/*', { cwd: work }).map(revisionOf);
  await vi.waitFor(() => expect(Math.max(...revisions())).toBeGreaterThanOrEqual(writer.revision), SOON);
}

async function maintainCertificates(work: string, members: readonly [FolderMachine, ...FolderMachine[]]) {
  const [first] = members;
  const before = first.read('pki/server.crt');
  await first.run('certs', 'renew');
  expect(first.read('pki/server.crt')).not.toBe(before);
  const ca = join(work, 'ca.pem');
  await first.run('certs', 'new-ca', ca);
  for (const phase of ['trust', 'sign', 'finish'])
    for (const member of members) await member.run('certs', 'rotate-ca', ca, '--phase', phase);
  expect(readFileSync(ca, 'utf8')).toContain(first.read('pki/ca.crt').trim());
  expect((await first.run('certs', 'issue', 'app', '--out', work)).out).toContain(first.url);
  await first.run('certs', 'list');
}

test.skipIf(lacks(FULL_LENGTH, releaseCommit(PREVIOUS)))(
  'every command works on a cluster of the previous release, which restores the new backups',
  { timeout: 1_800_000 },
  async () => {
    const [work, released] = [workDirectory(), await releasedQuorate(PREVIOUS)];
    const machine = (name: string): FolderMachine => new FolderMachine(work, name);
    const [q1, q2, q3, q4, q5] = [machine('q1'), machine('q2'), machine('q3'), machine('q4'), machine('q5')];
    for (const each of [q1, q2, q3, q5]) each.command = released;
    const backup = `file://${work}/backup`;
    const init = ['init', ...q1.identity, '--backup-to', backup];
    await q1.run(...init);
    await q1.ready();
    const writer = new TlsWriter(
      [q1, q2, q3, q4, q5].map(({ url }) => url),
      q1.credentials(),
    );
    onTestFinished(() => writer.stop());
    writer.start();
    const invitations = [await q1.invite(q2), await q1.invite(q3), await q1.invite(q4)] as const;
    await q2.run('join', invitations[0]);
    await q3.run('join', invitations[1]);
    for (const each of [q1, q2, q3]) {
      each.command = quorateCommand();
      await each.run('can-stop', '--wait');
      await each.restart();
      if (each !== q1) continue;
      const { error } = await q4.run('join', invitations[2]);
      expect(error).toContain('q2, q3 cannot show');
      expect(error).toContain('cannot show tenant-quota, early-compaction:');
    }

    expect((await q1.run(...init)).error).toContain('exists already');
    expect((await q2.run('join', invitations[0])).error).toContain('is a voter already');
    expect((await q3.run('leave')).out).toContain('Voters: q1, q2, q4.');
    symlinkSync(q2.dir, join(work, '.quorate'));
    expect((await q2.attempt(['doctor'], { HOME: work })).out).toMatch(/^ok +quorum/m);
    expect((await q2.run('configure', '--set=max-txn-ops=200')).out).toContain('q1 still differs in max-txn-ops');
    await q4.kill();
    await q3.run('join', await q1.invite(q3), '--replace=q4');
    expect((await q1.run('members')).out.match(/ (?:leader|voter) +ok /g)).toHaveLength(3);
    await backedUp(work, writer);
    expect(globSync('backup/*/writer-*', { cwd: work })).not.toEqual([]);
    const restore = ['restore', `--from=${backup}`, `--key-file=${q1.dir}/pki/backup.key`, `--data-dir=${work}/copy`];
    const { stdout } = await promisify(execFile)(released.file, [...released.args, ...restore]);
    expect(Number(/^Revision (\d+)/.exec(stdout)?.[1])).toBeGreaterThanOrEqual(writer.revision);

    await Promise.all([q1, q2, q3].map((each) => each.kill()));
    await q1.run('recover', '--apply', '--gone=q2,q3', '--invitation', invitations[0]);
    writer.start();
    await vi.waitFor(() => expect(globSync('backup/*/origin-*', { cwd: work })).not.toEqual([]), SOON);
    await backedUp(work, writer);
    await q1.kill();
    await q5.run('recover', '--apply', '--gone=q1', '--invitation', invitations[0], ...q5.identity);
    writer.start();
    await backedUp(work, writer);
    expect(writer.revision).toBeGreaterThan(2e9);

    q5.command = quorateCommand();
    await q5.restart();
    await q2.run('join', await q5.invite(q2));
    await maintainCertificates(work, [q5, q2]);
    expect((await q2.run('members')).out.match(/ (?:leader|voter) +ok /g)).toHaveLength(2);
  },
);
