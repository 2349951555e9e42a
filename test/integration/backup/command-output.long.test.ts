/** What `quorate restore` and `quorate backups` accept and report. The backup has a plain generation, and then an encrypted one. */
import { randomBytes } from 'node:crypto';
import { cp, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { clockRecordText } from '#adapters/backup/clock-records.ts';
import { objectText, parseObjectName, type ObjectName } from '#adapters/backup/names.ts';
import type { BackupLine } from '#tools/cli/data/list-backups.ts';
import { runQuorate, type CommandResult } from '../../support/run-subcommand.ts';
import { until } from '../../support/until.ts';
import { SoleMember, type Cleanups } from './sole-member.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

const cleanups: Cleanups = [];
let member: SoleMember;
let keyFlag: string;
let revision: number;
/** The last log object, which is in the encrypted generation. */
let lastLog: ObjectName;
let dirs = 0;

beforeAll(async () => {
  member = await SoleMember.start(cleanups);
  await member.putAndStop('plain');
  const keyFile = join(member.destination.dir, 'key');
  await writeFile(keyFile, randomBytes(32));
  keyFlag = `--key-file=${keyFile}`;
  await member.server.restart([`--backup-key-file=${keyFile}`]);
  await until('a second snapshot', async () => (await member.objects('snapshot')).length === 2, 60_000);
  await member.destination.untilHolds(await member.put('a'));
  revision = await member.put('b');
  await member.stop();
  const path = (await member.objects('log')).at(-1)!;
  lastLog = parseObjectName(`${basename(dirname(path))}/${basename(path)}`)!;
});

afterAll(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

function restore(url: string, ...flags: readonly string[]): Promise<CommandResult> {
  return runQuorate('restore', '--from', url, '--data-dir', join(member.destination.dir, `dir${dirs++}`), ...flags);
}

async function copyOfBackup(): Promise<string> {
  const copy = join(member.destination.dir, `dir${dirs++}`);
  await cp(join(member.destination.dir, 'backup'), copy, { recursive: true });
  return copy;
}

test('a future --at-time is refused', async () => {
  const { exitCode, error } = await restore(member.destination.url, keyFlag, '--at-time', '2999-01-01 05:30:00 +0530');
  expect([exitCode, error]).toEqual([
    1,
    expect.stringContaining('--at-time 2999-01-01T00:00:00.000Z is in the future'),
  ]);
});

test('with --key-file, `backups --check` and `restore` accept an unencrypted generation only if --key-file=none is added', async () => {
  const { url } = member.destination;
  const partial = await runQuorate('backups', url, '--check', keyFlag);
  expect([partial.exitCode, partial.out]).toEqual([1, expect.stringContaining('another key')]);
  const lines = await member.destination.lines('--check', keyFlag, '--key-file=none');
  expect(lines.map(({ state }) => state)).toEqual(['ok', 'ok']);
  expect(await restore(url, keyFlag, '--key-file=none')).toMatchObject({ exitCode: 0, error: '' });
  const refused = await restore(url, keyFlag, keyFlag, '--generation=g00000001');
  expect([refused.exitCode, refused.error]).toEqual([1, expect.stringContaining('add --key-file=none')]);
});

test("`restore` and `backups --check` fail if missing log objects make the backup's newest revisions unreachable", async () => {
  const copy = await copyOfBackup();
  for (const path of (await member.objects('log')).slice(0, -1)) {
    await rm(join(copy, basename(dirname(path)), basename(path)));
  }
  const error = expect.stringContaining(`up to revision ${revision}, but a gap`) as string;
  const list = ['backups', `file://${copy}`];
  expect(await runQuorate(...list)).toMatchObject({ exitCode: 0, error });
  expect(await runQuorate(...list, '--check', keyFlag, '--key-file=none')).toMatchObject({ exitCode: 1, error });
  expect(await restore(`file://${copy}`, keyFlag)).toMatchObject({ exitCode: 1, error });
});

test('`quorate backups` reports a clock jump', async () => {
  const copy = await copyOfBackup();
  const { generation, end } = lastLog;
  const [previousMs, timeMs] = [end.timeMs + 1000, end.timeMs + 3_600_000];
  const record = { ...end, kind: 'jump', sequence: 9, timeMs, previousMs, sinceMs: end.timeMs } as const;
  await writeFile(join(copy, clockRecordText(generation, record)), '');
  const [from, to] = [previousMs, timeMs].map((ms) => new Date(ms).toISOString());
  const table = await runQuorate('backups', `file://${copy}`);
  expect(table.out).toContain(
    `${dirname(objectText(lastLog))}: the clock jumped from ${from} to ${to} at revision ${revision}`,
  );
  const lines = JSON.parse((await runQuorate('backups', `file://${copy}`, '-w', 'json')).out) as BackupLine[];
  expect(lines.map(({ clockJumps }) => clockJumps)).toEqual([undefined, [{ revision, from, to }]]);
});
