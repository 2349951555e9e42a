/** Input that `quorate restore` and `quorate backups` refuse. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runQuorate } from '../../support/run-subcommand.ts';
import { newS3Url, startS3, type S3Server } from '../../support/s3-server.ts';
import { tempDir } from '../../support/temp-dir.ts';

const dir = tempDir('quorate-backup-input-', afterAll);
let server: S3Server;
beforeAll(async () => {
  server = await startS3();
  // No URL of this file may fall back to Amazon's endpoint.
  process.env['AWS_ENDPOINT_URL'] = `http://127.0.0.1:${server.port}`;
});
afterAll(async () => {
  delete process.env['AWS_ENDPOINT_URL'];
  await server.stop();
});

test.each([
  ['--at-time', ''],
  ['--at-time='],
  ['--at-time'],
  ['--at-time', '2026-02-30T00:00:00Z'],
  ['--at-revision', ''],
  ['--at-revision'],
])('`quorate restore` rejects an empty or invalid restore point, and creates no directory: %j %j', async (...flags) => {
  const dataDir = join(dir, 'restored');
  const { exitCode, error } = await runQuorate('restore', '--from', `file://${dir}`, '--data-dir', dataDir, ...flags);
  expect([exitCode, error]).toEqual([128, expect.stringContaining(`for ${flags[0]?.replace('=', '')}:`)]);
  expect(existsSync(dataDir)).toBe(false);
});

test('`quorate restore` rejects a time ago for several members, which would each get another state', async () => {
  const restore = (...flags: string[]): ReturnType<typeof runQuorate> =>
    runQuorate('restore', '--from', `file://${dir}`, '--data-dir', join(tempDir('restored-'), 'data'), ...flags);
  const cluster = '--initial-cluster=default=http://localhost:2380,b=http://localhost:2381';
  const refused = await restore(cluster, '--at-time=10m');
  expect([refused.exitCode, refused.error]).toEqual([128, expect.stringMatching(/give each .* --at-time=\d{4}-\S+Z/)]);
  for (const flags of [['--at-time=10m'], [cluster, '--at-time=2020-01-01T00:00:00Z']])
    expect((await restore(...flags)).error).toContain('no backup found');
});

test('`quorate backups` fails on a folder or a prefix that does not exist', async () => {
  for (const url of [`file://${dir}/typo`, newS3Url(server.port)]) {
    const { exitCode, error } = await runQuorate('backups', url);
    expect([exitCode, error]).toEqual([1, expect.stringContaining(`no backup found at ${url}`)]);
  }
});

test('`quorate backups` lists an empty folder, but fails on it with --check', async () => {
  expect(await runQuorate('backups', `file://${dir}`, '-w', 'json')).toMatchObject({ exitCode: 0, out: '[]' });
  expect(await runQuorate('backups', `file://${dir}`, '--check')).toMatchObject({ exitCode: 1 });
});

test.each([
  's3://id:hunter2@backups/p',
  's3://id:SEC/hunter2@backups/p',
  's3://id:/hunter2@backups/p',
  's3://backups/p?secret_key=hunter2',
  's3://backups/p?hunter2',
  's3://backups/50%?endpoint=http://id:hunter2@127.0.0.1:PORT',
  's3://backups/p?endpoint=id:hunter2@127.0.0.1:PORT',
  's3://backups/p?endpoint=http://id:hunter2@127.0.0.1:PORT',
  'sftp://id:hunter2@127.0.0.1:PORT/p',
  'file:///no/such/folder?key=hunter2',
])('no error message reveals the secret in %s', async (template) => {
  const url = template.replace('PORT', String(server.port));
  for (const args of [
    ['backups', url],
    ['backups', `file://${dir}`, url],
    ['restore', '--from', url, '--data-dir', join(dir, 'r')],
  ]) {
    const { exitCode, out, error } = await runQuorate(...args);
    expect([exitCode, out + error]).toEqual([1, expect.not.stringContaining('hunter2')]);
  }
});
