import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, rmSync, writeFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parseEncryptionKey } from '#adapters/backup/key.ts';
import { parseCommandLine, type CommandLine } from '#adapters/config/command-line.ts';
import { StartCheck } from '#member/wiring/start-check.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { CertificateFolder } from '../../../support/certificates.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

async function prepare() {
  const folder = new CertificateFolder();
  onTestFinished(() => folder.remove());
  const ca = await folder.authority('ca');
  const [server, peer, other] = await Promise.all([ca.issue('server'), ca.issue('peer'), ca.issue('other')]);
  for (const name of ['wal', 'snap']) mkdirSync(join(folder.dir, 'member', name), { recursive: true });
  const files = {
    wal: folder.write('member/wal/0-0.wal', ''),
    database: folder.write(`member/snap/${DATABASE_FILE}`, ''),
    backupKey: folder.write('backup.key', 'k'.repeat(32)),
    jwt: folder.write('jwt.key', other.key),
  };
  const text = JSON.stringify({
    'data-dir': folder.dir,
    'backup-to': 'file:///mnt/backup',
    'backup-key-file': files.backupKey,
    'auth-token': `jwt,priv-key=${files.jwt},sign-method=ES256`,
    'listen-client-urls': 'https://127.0.0.1:2379',
    'advertise-client-urls': 'https://127.0.0.1:2379',
    'client-transport-security': { 'cert-file': server.certFile, 'key-file': server.keyFile },
    'peer-transport-security': { 'cert-file': peer.certFile, 'key-file': peer.keyFile, 'trusted-ca-file': ca.caFile },
  });
  const path = folder.write('config.yaml', text);
  const parse = (content: Uint8Array): CommandLine => parseCommandLine([`--config-file=${path}`], {}, () => content);
  const command = parse(Buffer.from(text));
  if (command.kind !== 'run') throw new Error(JSON.stringify(command));
  const check = new StartCheck({
    config: command.config,
    configFile: { path, parse },
    backupKeyId: parseEncryptionKey(files.backupKey, readFileSync(files.backupKey)).id,
    clock: new ManualClock(),
    checkPeerHandshakes: () => Promise.resolve(),
  });
  const problems = async (): Promise<string[]> =>
    (await check.run(new AbortController().signal)).map(({ name }) => name);
  return { ...files, ca, server, peer, other, path, text, problems };
}

type Prepared = Awaited<ReturnType<typeof prepare>>;

test.for<[string, string, (member: Prepared) => void]>([
  ['client-tls', 'a certificate without its key', (m) => copyFileSync(m.other.certFile, m.server.certFile)],
  ['client-tls', 'a new path to no file', (m) => writeFileSync(m.path, m.text.replace('server.pem', 'new.pem'))],
  ['peer-tls', 'an empty CA file', (m) => writeFileSync(m.ca.caFile, '')],
  ['peer-tls', 'a missing key', (m) => rmSync(m.peer.keyFile)],
  ['config-file', 'invalid YAML', (m) => writeFileSync(m.path, 'name: [')],
  ['jwt-key', 'a truncated key', (m) => writeFileSync(m.jwt, '-----')],
  ['backup-key', 'a missing key', (m) => rmSync(m.backupKey)],
  ['backup-key-changed', 'a new key', (m) => writeFileSync(m.backupKey, 'n'.repeat(32))],
  ['data-dir', 'a deleted WAL', (m) => rmSync(m.wal)],
  ['data-dir', 'a deleted database', (m) => rmSync(m.database)],
])('the check whether a running member could start again reports %s for %s', async ([problem, , change]) => {
  const member = await prepare();
  expect(await member.problems()).toEqual([]);
  change(member);
  expect(await member.problems()).toEqual([problem]);
});

test('the start check does not open configured files that are named pipes', async () => {
  const { path, backupKey, jwt, server, problems } = await prepare();
  for (const file of [path, backupKey, jwt, server.keyFile]) {
    rmSync(file);
    execFileSync('mkfifo', [file]);
  }
  expect(await problems()).toEqual([]);
});
