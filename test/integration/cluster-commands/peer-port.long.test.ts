/** In a cluster from `init`, the peer port admits the members, and no application. */
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Authority, newKey } from '#tools/cluster/authority.ts';
import { lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { releaseCommit, releasedQuorate } from '../../support/released-quorate.ts';
import { secureGet } from '../../support/secure-http.ts';
import { TlsWriter } from '../../support/tls-writer.ts';
import { FolderMachine, workDirectory } from './folder-machine.ts';

type Credentials = ReturnType<FolderMachine['credentials']>;

async function issueApplication(machine: FolderMachine, work: string): Promise<Credentials> {
  await machine.run('certs', 'issue', 'shop', '--out', work);
  const read = (name: string): string => readFileSync(join(work, name), 'utf8');
  return { ca: read('shop-ca.crt'), cert: read('shop.crt'), key: read('shop.key') };
}

function isPeerOf({ address, port }: FolderMachine, credentials: Credentials): Promise<boolean> {
  return secureGet(`https://${address}:${port + 1}/members`, credentials).then(
    ({ status }) => status === 200,
    () => false,
  );
}

/** Returns a function that runs doctor as on that machine. */
function doctorOn(machine: FolderMachine, work: string): () => Promise<string> {
  symlinkSync(machine.dir, join(work, '.quorate'));
  return async () => (await machine.attempt(['doctor'], { HOME: work })).out;
}

test.skipIf(lacks(releaseCommit('0.7.0')))(
  'a cluster of 0.7.0 upgrades under writes, keeps its members and clients, and then admits no application as a peer',
  { timeout: 600_000 },
  async () => {
    const [work, released] = [workDirectory(), await releasedQuorate('0.7.0')];
    const machine = (name: string): FolderMachine =>
      Object.assign(new FolderMachine(work, name), { command: released });
    const members = [machine('q1'), machine('q2'), machine('q3')] as const;
    const [q1, q2, q3] = members;
    await q1.run('init', ...q1.identity);
    await q1.ready();
    for (const each of [q2, q3]) await each.run('join', await q1.invite(each));
    const shop = await issueApplication(q1, work);
    const writer = new TlsWriter([q1.url, q2.url, q3.url], shop);
    onTestFinished(() => writer.stop());
    writer.start();

    for (const each of members) {
      expect(await isPeerOf(each, shop)).toBe(true);
      each.command = quorateCommand();
      await each.run('can-stop', '--wait');
      await each.restart();
      expect(await isPeerOf(each, shop)).toBe(false);
      await writer.expectNoLoss();
      // The commands of both releases work in the mix.
      expect((await q3.run('members')).out.match(/ (?:leader|voter) +ok /g)).toHaveLength(3);
    }

    await writer.stop();
    const ca = join(work, 'ca.pem');
    await q1.run('certs', 'new-ca', ca);
    for (const phase of ['trust', 'sign'])
      for (const each of members) await each.run('certs', 'rotate-ca', ca, '--phase', phase);
    const renewed = await issueApplication(q1, work);
    for (const each of members) await each.run('certs', 'rotate-ca', ca, '--phase', 'finish');
    expect(await isPeerOf(q2, renewed)).toBe(false);
    expect((await secureGet(`${q2.url}/version`, renewed)).status).toBe(200);

    // The first machine's record names no other member, so the command must ask a peer port for them.
    await q1.kill();
    expect((await q1.attempt(['members'])).out.match(/ (?:leader|voter) +ok /g)).toHaveLength(2);
  },
);

test("init protects the peer port under a given CA too, and doctor tries a client's certificate there", async () => {
  const work = workDirectory();
  const [key, keyFile, caFile] = [newKey(), join(work, 'given.key'), join(work, 'given.crt')];
  writeFileSync(keyFile, key);
  writeFileSync(caFile, (await Authority.create('given', key)).certificate.toString());
  const [passwordFile, settings] = [join(work, 'password'), join(work, 'settings.yaml')];
  writeFileSync(passwordFile, 'secret');
  writeFileSync(settings, `root-password-file: ${passwordFile}`);
  const q1 = new FolderMachine(work, 'q1');
  await q1.run('init', ...q1.identity, '--cacert', caFile, '--ca-key', keyFile, '--settings', settings);
  await q1.ready();
  const [shop, doctor] = [await issueApplication(q1, work), doctorOn(q1, work)];
  expect(await isPeerOf(q1, shop)).toBe(false);
  expect(await doctor()).toMatch(/^ok +authentication .*the peer port rejects a client's certificate/m);

  writeFileSync(join(q1.dir, 'quorate.yaml'), q1.read('quorate.yaml').replace(/^peer-cert-usage:.*\n/m, ''));
  await q1.restart();
  expect(await isPeerOf(q1, shop)).toBe(true);
  expect(await doctor()).toMatch(/^WARNING +authentication .*admits a client's certificate/im);
}, 180_000);
