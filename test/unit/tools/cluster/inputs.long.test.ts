/** A cluster command applies each input, or says that it does not. No member runs. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { parse } from 'yaml';
import { folderHost } from '#tools/cluster/folder-host.ts';
import { invite } from '#tools/cluster/invitation.ts';
import { mergeSettings } from '#tools/cluster/settings.ts';
import { Setup } from '#tools/cluster/setup.ts';
import type { ClusterApi } from '#tools/cluster/view.ts';
import { Folder } from './folder.ts';

vi.setConfig({ testTimeout: 120_000 });
vi.mock('#tools/cluster/preflight.ts');
vi.mock('#member/restore/list-within.ts', () => ({ listWithin: () => Promise.resolve([]) }));

const SILENT = { say: () => {}, note: () => {}, warn: () => {} };
const INIT = ['init', '--name', 'q1', '--address', '127.0.79.1'];
const KEY = 'k'.repeat(32);

function newFolder(): Folder {
  vi.spyOn(Setup.prototype, 'backupSteps').mockReturnValue([]);
  onTestFinished(() => void vi.unstubAllEnvs());
  return new Folder();
}

test('the key of the settings is used, and the settings of one machine are named', async () => {
  const folder = newFolder();
  const settings = {
    name: 'q1',
    'backup-to': 'file:///b',
    'backup-key-file': folder.write('vault', KEY),
    'data-dir': '/volume',
    'peer-transport-security': { 'client-cert-auth': false },
  };
  const { error } = await folder.run(...INIT, '--settings', folder.write('settings', JSON.stringify(settings)));
  expect(folder.read('pki/backup.key')).toBe(KEY);
  expect(error).toMatch(/^Warning: .*: data-dir, peer-transport-security.client-cert-auth$/m);
});

test.for([
  ['backup-to: file:///b\nbackup-key-file: /missing', /Error: .*backup-key-file of --settings/],
  ['max-txn-ops: many', /Error: .*max-txn-ops in --settings .*given/],
  ['a: [', /Error: --settings .*given/],
] as const)('the settings %j are refused', async ([text, message]) => {
  const folder = newFolder();
  expect((await folder.run(...INIT, '--settings', folder.write('given', text))).error).toMatch(message);
  expect(existsSync(join(folder.dir, 'ca.key'))).toBe(false);
});

test("a key without a backup and the server's own warnings are reported", async () => {
  const [first, second] = [newFolder(), newFolder()];
  expect((await first.run(...INIT, '--backup-key-file', first.write('key', KEY))).error).toContain('key is not used');
  const settings = second.write('settings', 'backup-to: file:///b\nbackup-keep: 30');
  expect((await second.run(...INIT, '--settings', settings)).error).toMatch(/Warning: .*nanoseconds/);
});

test('a second init fails if it was given something that is not in effect', async () => {
  const folder = newFolder();
  const first = [...INIT, '--san', 'lb.example,fd00::1', '--settings', folder.write('settings', 'max-txn-ops: 9')];
  await folder.run(...first);
  expect(await folder.run(...first)).toMatchObject({ exitCode: 0 });
  const { exitCode, error } = await folder.run(...first, '--backup-to', 'file:///b', '--san', 'new.example');
  expect([exitCode, error]).toEqual([1, expect.stringContaining('not in effect: backup-to, --san new.example')]);
  expect(parse(folder.read('quorate.yaml'))).not.toHaveProperty('backup-to');
});

test('an invitation passes on the further names of the certificate', async () => {
  const folder = newFolder();
  await folder.run(...INIT, '--san', 'lb.example');
  const api = { observe: () => Promise.resolve({ hasQuorum: true, members: [] }) } as unknown as ClusterApi;
  const context = { host: folderHost(folder.dir, [], SILENT), report: SILENT, timeoutMs: 0, connect: () => api };
  expect((await invite(context, { extraNames: ['own'] }, {})).machine.extraNames).toEqual(['own', 'lb.example']);
});

test('one key of a section does not displace the others', () => {
  const choices = [{ a: 1 }, { a: 2, b: 2 }].map((section) => ({ options: { section } }));
  expect(mergeSettings(...choices).options).toEqual({ section: { a: 1, b: 2 } });
});

test("the shell's credentials replace the stored ones only on request, and never silently", async () => {
  const folder = newFolder();
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'of-the-cluster');
  expect((await folder.run(...INIT, '--backup-to', 's3://b')).error).toMatch(/Warning: using .*AWS_SECRET/);
  const recover = async (...more: string[]): Promise<string> => {
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'personal').stubEnv('AWS_SESSION_TOKEN', 'personal');
    const { exitCode, error } = await folder.run('recover', '--apply', '--from', join(folder.dir, 'data'), ...more);
    expect([exitCode, error]).toEqual([0, expect.not.stringContaining('personal')]);
    return error;
  };
  expect(await recover()).toContain('add --store-credentials');
  expect(folder.read('backup.env')).not.toContain('personal');
  expect(await recover('--store-credentials')).toContain('Warning: using');
  expect(folder.read('backup.env')).not.toContain('of-the-cluster');
});

test('a rotation names the clients that it would lock out', async () => {
  const folder = newFolder();
  await folder.run(...INIT);
  await folder.run('certs', 'issue', 'app', '--out', join(folder.dir, 'out'));
  const ca = join(folder.dir, 'ca.pem');
  await folder.run('certs', 'new-ca', ca);
  const rotate = async (phase: string): Promise<string> =>
    (await folder.run('certs', 'rotate-ca', ca, '--timeout', '1ms', '--phase', phase)).error;
  expect(await rotate('trust')).toMatch(/Warning: .*app/);
  expect(await rotate('finish')).toContain('would lock out the clients app');
  rmSync(join(folder.dir, 'clients/app.crt'));
  expect(await rotate('finish')).toContain('every member must run');
});
