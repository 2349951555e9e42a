/** `quorate drill`. The tests share one member, and damage only copies of its backup. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statfsSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { DrillReport } from '#tools/cli/drill/report.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { contentsOf } from '../../support/directory-contents.ts';
import { freePort } from '../../support/free-port.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { Writer } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { BackupDestination } from '../backup/backup-destination.ts';
import { flipBit } from '../backup/sole-member.ts';

vi.setConfig({ testTimeout: 60_000 });
withBundleForFile();

const dir = tempDir('drill-test-', afterAll);
const [workDir, keyFile] = [join(dir, 'work'), join(dir, 'key')];
let backup: BackupDestination;
let server: ServerProcess;
let client: RawClient;

beforeAll(async () => {
  mkdirSync(workDir);
  writeFileSync(keyFile, randomBytes(32).toString('hex'));
  backup = await BackupDestination.make();
  server = await startQuorate({
    flags: [`--backup-to=${backup.url}`, '--backup-interval=100ms', `--backup-key-file=${keyFile}`],
  });
  client = new RawClient(server.endpoint);
  await backup.untilHolds(1);
  for (let i = 0; i < 3; i++) await put();
});

afterEach(() => expect(readdirSync(workDir)).toEqual([]));

afterAll(async () => {
  client.close();
  await server.stop();
  await backup.remove();
});

async function put(): Promise<bigint> {
  const { revision } = (await client.put({ key: 'k', value: 'v' })).header;
  await backup.untilHolds(revision);
  return revision;
}

function wordsFor({ url = backup.url, endpoint = server.endpoint, key = keyFile } = {}): string[] {
  return ['drill', url, `--endpoints=${endpoint}`, `--key-file=${key}`, `--work-dir=${workDir}`];
}

/** The exit code, the status and the evidence. */
async function drill(options?: Parameters<typeof wordsFor>[0], ...flags: string[]): Promise<string> {
  const { exitCode, out, error } = await runQuorate(...wordsFor(options), '-wjson', ...flags);
  expect(error).toBe('');
  const { status, evidence } = JSON.parse(out) as DrillReport;
  return `${exitCode} ${status}: ${evidence}`;
}

function copyBackup(): { url: string; snapshot: string; logs: string[] } {
  const copy = mkdtempSync(join(dir, 'copy-'));
  cpSync(join(backup.dir, 'backup'), copy, { recursive: true, filter: (path) => !/\/\.[^/]*$/.test(path) });
  const paths = readdirSync(copy, { recursive: true, encoding: 'utf8' })
    .sort()
    .map((name) => join(copy, name));
  const snapshot = paths.find((path) => path.includes('/snapshot-'))!;
  return { url: `file://${copy}`, snapshot, logs: paths.filter((path) => path.includes('/log-')) };
}

test('a restore drill passes on a good backup, and changes neither the backup nor the cluster', async () => {
  const { url } = copyBackup();
  const state = async (): Promise<unknown> => [contentsOf(new URL(url).pathname), (await client.status()).raftIndex];
  const before = await state();
  const { exitCode, out } = await runQuorate(...wordsFor({ url }));
  expect(out).toMatch(/^revision +4, of .*\nage +[\d.]+ s\nkeys +1\nrestore took +[\d.]+ s\n\nok: /m);
  expect([exitCode, await state()]).toEqual([0, before]);
});

test('a restore drill fails on a damaged snapshot, a damaged log, a gap and a fallback to an older snapshot', async () => {
  const [snapshot, log, gap, fallback] = [copyBackup(), copyBackup(), copyBackup(), copyBackup()];
  await flipBit(snapshot.snapshot);
  expect(await drill(snapshot)).toMatch(/^1 failure: cannot restore: .*snapshot-/);
  await flipBit(log.logs.at(-1)!);
  expect(await drill(log)).toMatch(/^1 failure: cannot restore: .*log-/);
  rmSync(gap.logs.at(-2)!);
  expect(await drill(gap)).toMatch(/^1 failure: .*a gap/);
  cpSync(snapshot.snapshot, fallback.logs.at(-1)!.replace(/\/log-\d+/, '/snapshot'));
  expect(await drill(fallback)).toMatch(/^1 failure: .*restored from .* instead/);
});

test('a restore drill fails with a wrong key, without a backup and without disk space', async () => {
  const key = join(dir, 'other-key');
  writeFileSync(key, 'x'.repeat(32));
  expect(await drill({ key })).toMatch(/^1 failure: .*another key/);
  expect(await drill({ url: `file://${dir}/none` }, '--wait=1ms')).toMatch(/^1 failure: .*no backup found/);
  const [huge, { bavail, bsize }] = [copyBackup(), statfsSync(workDir)];
  // The file is sparse.
  truncateSync(huge.snapshot, Math.floor((bavail * bsize) / 2));
  expect(await drill(huge)).toMatch(/^1 failure: .*needs about .*--work-dir/);
  rmSync(huge.snapshot);
});

test("a restore drill fails on another cluster's backup, even if both have the same IDs", async () => {
  const member = {
    peerUrl: `http://127.0.0.1:${server.peerPort}`,
    listenPeerUrl: `http://127.0.0.1:${await freePort()}`,
  };
  const [other, twin] = await Promise.all([startQuorate(), startQuorate({ member })]);
  const twinClient = new RawClient(twin.endpoint);
  onTestFinished(async () => {
    twinClient.close();
    await Promise.all([other.stop(), twin.stop()]);
  });
  expect(await drill(other)).toMatch(/^1 failure: this is another cluster's backup/);
  expect(await drill(twin)).toMatch(/^1 failure: the cluster is only at revision 1/);
  for (let i = 0; i < 3; i++) await twinClient.put({ key: 'k', value: 'other' });
  expect(await drill(twin)).toMatch(/^1 failure: the data differs/);
});

test('a restore drill passes under writes, warns of a lagging backup, and reports unknown if the cluster is compacted past it or down', async () => {
  const revision = await put();
  const stale = copyBackup();
  await client.compact({ revision, physical: true });
  expect(await drill(stale)).toMatch(/^0 ok/);
  const later = await put();
  expect(await drill(stale, '--wait=1ms')).toMatch(/^2 warning: .*equals.*has not reached/);
  const compacted = copyBackup();
  await put();
  await client.compact({ revision: later + 1n, physical: true });
  expect(await drill(compacted, '--wait=1ms')).toMatch(/^3 unknown: .*has compacted/);
  const endpoint = `127.0.0.1:${await freePort()}`;
  expect(await drill({ endpoint }, '--dial-timeout=2s')).toMatch(/^3 unknown: the backup restores.*refused/);
  // Once writes continue, the cluster has no hash for the compacted revision itself.
  await put();
  const writer = new Writer('load/', () => [client]).start();
  expect(await drill().finally(() => void writer.stop())).toMatch(/^0 ok/);
});

test('an interrupted restore drill removes its restored copy', async () => {
  const { file, args } = quorateCommand();
  const child = spawn(file, [...args, ...wordsFor()], { stdio: 'ignore' });
  const exit = once(child, 'exit');
  await until('the copy', () => Promise.resolve(readdirSync(workDir, { recursive: true }).length > 3));
  child.kill('SIGINT');
  expect(await exit).toEqual([null, 'SIGINT']);
});

test('with auth enabled, a restore drill reports unknown for a non-root user, and passes for root', async () => {
  for (const name of ['root', 'app']) await client.unary('etcdserverpb.Auth', 'UserAdd', { name, password: 'secret' });
  await client.unary('etcdserverpb.Auth', 'UserGrantRole', { user: 'root', role: 'root' });
  await client.unary('etcdserverpb.Auth', 'AuthEnable', {});
  expect(await drill({}, '--user=app:secret')).toMatch(/^3 unknown: .*permission denied/);
  expect(await drill({}, '--user=root:secret')).toMatch(/^0 ok/);
});
