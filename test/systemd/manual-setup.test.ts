/** The cluster commands on a cluster that was set up as docs/manual-setup.md describes. */
import { chmodSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { workDirectory } from '../integration/cluster-commands/folder-machine.ts';
import { parseSteps } from '../support/migration-guide.ts';
import { lacks } from '../support/needs.ts';
import { TlsWriter } from '../support/tls-writer.ts';
import { Container, SYSTEMD } from './container.ts';

const SOON = { timeout: 120_000, interval: 2000 };

function stepOf(page: string, name: string): string {
  const steps = parseSteps(readFileSync(join(import.meta.dirname, '../../docs', page), 'utf8'));
  return `${steps.get(name) ?? expect.fail(`${page} has no step ${name}`)}\n`;
}

/** The first machine is also the workstation, and the shared file system stands in for SSH. */
async function setUpByHand(members: readonly Container[]): Promise<void> {
  const step = (name: string): string => stepOf('manual-setup.md', name);
  const run = (machine: Container, name: string): Promise<string> =>
    machine.run(step('addresses') + step('name').replaceAll('1', machine.name.slice(1)) + step(name));
  await members[0]?.run(
    `mkdir /mnt/backup/workstation; cd /mnt/backup/workstation; scp() { :; }\n${step('addresses')}${step('certificates')}`,
  );
  await Promise.all(
    members.map(async (machine) => {
      await machine.run(`cp -r /mnt/backup/workstation/10.0.0.1${machine.name.slice(1)}/pki .`);
      for (const name of ['install', 'start', 'connect']) await run(machine, name);
    }),
  );
  for (const machine of members) await run(machine, 'backup');
}

test.skipIf(lacks(SYSTEMD))(
  'a cluster that was set up by hand grows, shrinks and recovers with the commands',
  { timeout: 3_600_000 },
  async () => {
    const work = workDirectory();
    chmodSync(work, 0o755);
    const machines = [1, 2, 3, 4].map((at) => new Container(work, `q${at}`, `10.0.0.1${at}`));
    const [q1, q2, q3, q4] = machines as [Container, Container, Container, Container];
    await Promise.all(machines.map((machine) => machine.boot()));
    await setUpByHand([q1, q2, q3]);
    const [ca = '', cert = '', key = ''] = ['ca.crt', 'client.crt', 'client.key'].map((name) =>
      q1.read(`/etc/quorate/pki/${name}`),
    );
    const writer = new TlsWriter(
      [1, 2, 3, 4].map((at) => `https://10.0.0.1${at}:2379`),
      { ca, cert, key },
    );
    onTestFinished(() => writer.stop());
    writer.start();

    expect((await q1.attempt('quorate invite')).output).toContain('copy it to /etc/quorate/ca.key');
    await q1.run('cp /mnt/backup/workstation/ca.key /etc/quorate; quorate invite --out /mnt/backup/invitation');
    await q4.run(stepOf('tutorial.md', 'install'));
    expect(await q4.run('quorate join /mnt/backup/invitation')).toContain('Voters: q1, q2, q3, q4.');
    await q4.run('cmp /etc/quorate/pki/backup.key /mnt/backup/workstation/backup.key');
    expect(q4.read('/etc/quorate/quorate.yaml')).toContain('backup-to: file:///mnt/backup/quorate');

    // Machines that were set up by hand leave, and replace their own lost member.
    expect(await q2.run('quorate leave')).toContain('Voters: q1, q3, q4.');
    await q3.run('systemctl stop quorate; mv /var/lib/quorate/data /var/lib/quorate/lost');
    expect(await vi.waitFor(() => q3.run('quorate join /mnt/backup/invitation --replace q3'), SOON)).toContain(
      'Voters: q1, q3, q4.',
    );
    await writer.expectNoLoss();

    await Promise.all([q3.powerOff(), q4.powerOff()]);
    const last = writer.revision;
    const { revision } = JSON.parse(await q1.run('quorate recover --gone q3,q4 --apply -w json 2>/dev/null'));
    expect(writer.forgive(revision, last)).toBeLessThan(50);
    await writer.expectNoLoss();
  },
);
