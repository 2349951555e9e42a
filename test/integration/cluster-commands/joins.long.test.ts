/** Joins that fail or compete, and a cluster whose certificates expire or whose CA is rotated. */
import { globSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Authority, certificatesIn, hostsOf } from '#tools/cluster/authority.ts';
import { TlsWriter } from '../../support/tls-writer.ts';
import { FolderMachine, KILL_STRIDE, workDirectory } from './folder-machine.ts';

const [FAKETIME] = globSync('/usr/lib/*/faketime/libfaketimeMT.so.1');
if (FAKETIME === undefined) console.warn('no libfaketime: certificates are issued expired, and the clock stays');

test('concurrent joins, expired certificates and a rotation of the CA', { timeout: 1_200_000 }, async () => {
  const work = workDirectory();
  const all = ['q1', 'q2', 'q3'].map((name) => new FolderMachine(work, name));
  const [q1, q2, q3] = all as [FolderMachine, FolderMachine, FolderMachine];
  const onEach = (...words: string[]): Promise<unknown> => Promise.all(all.map((machine) => machine.run(...words)));
  await q1.run('init', ...q1.identity);
  await q1.ready();
  const [second, third] = await Promise.all([q1.invite(q2), q1.invite(q3)]);

  // A member that never starts: its learner is removed again.
  q2.obeys = false;
  expect(await q2.refused('join', second, '--timeout', '4s')).toContain('Removed the learner');
  expect(JSON.parse((await q1.run('members', '-w', 'json')).out).members).toHaveLength(1);
  q2.obeys = true;

  const [, piped] = await Promise.all([
    q2.run('join', second),
    q3.attempt(['join', '-'], {}, readFileSync(third, 'utf8')),
  ]);
  expect(piped.status, piped.error).toBe(0);
  expect((await q1.run('members')).out.match(/ (?:leader|voter) +ok /g)).toHaveLength(3);

  const ca = join(work, 'new-ca.pem');
  await q1.run('certs', 'new-ca', ca);
  // This phase has one step, which a wider stride would pass over.
  await q1[KILL_STRIDE === 1 ? 'interrupted' : 'run']('certs', 'rotate-ca', ca, '--phase', 'trust');
  const early = ['certs', 'rotate-ca', ca, '--timeout', '1s', '--phase'];
  expect(await q1.refused(...early, 'sign')).toContain('completed --phase trust');
  await onEach('certs', 'rotate-ca', ca, '--phase', 'trust');
  await q1.interrupted('certs', 'rotate-ca', ca, '--phase', 'sign');
  expect(await q1.refused(...early, 'finish')).toContain('completed --phase sign');
  await Promise.all([q2, q3].map((machine) => machine.run('certs', 'rotate-ca', ca, '--phase', 'sign')));
  await q1.interrupted('certs', 'rotate-ca', ca, '--phase', 'finish');
  await Promise.all([q2, q3].map((machine) => machine.run('certs', 'rotate-ca', ca, '--phase', 'finish')));
  expect(q3.read('pki/ca.crt')).toBe(certificatesIn(readFileSync(ca, 'utf8')).join(''));
  await q2.run('can-stop', '--wait');

  await Promise.all(all.map((machine) => machine.kill()));
  for (const machine of all) {
    await expire(machine);
    machine.start();
  }
  expect(await q1.refused('certs')).toContain('peer.crt is expired');
  renameSync(join(q1.dir, 'ca.key'), join(work, 'ca.key'));
  expect(await q1.refused('certs', 'renew')).toContain('nothing was renewed');
  renameSync(join(work, 'ca.key'), join(q1.dir, 'ca.key'));
  expect(all.filter(({ log }) => log.includes('ready to serve client requests'))).toEqual([]);
  const key = q1.read('pki/server.key');
  await Promise.all([q1.interrupted('certs', 'renew'), q2.run('certs', 'renew'), q3.run('certs', 'renew', '--if-due')]);
  await Promise.all(all.map((machine) => machine.ready()));
  expect(q1.read('pki/server.key')).toBe(key);

  // The renewed certificates are also valid under this process's clock.
  const writer = new TlsWriter([q3.url], q1.credentials());
  onTestFinished(() => writer.stop());
  writer.start();
  await writer.expectNoLoss();
});

async function expire(machine: FolderMachine): Promise<void> {
  if (FAKETIME !== undefined) {
    machine.env = { LD_PRELOAD: FAKETIME, FAKETIME: '+366d', FAKETIME_DONT_FAKE_MONOTONIC: '1' };
    return;
  }
  const authority = new Authority(machine.read('pki/ca.crt'), machine.read('ca.key'));
  for (const role of ['server', 'peer', 'client']) {
    const hosts = hostsOf(machine.read(`pki/${role}.crt`));
    const subject = { commonName: role, hosts, usages: ['server', 'client'] as const };
    const expired = await authority.issue(subject, machine.read(`pki/${role}.key`), -60_000);
    writeFileSync(join(machine.dir, `pki/${role}.crt`), expired);
  }
}
