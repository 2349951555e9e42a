/**
 * A directory on which quorate refuses to start is left unchanged, byte for byte, so that it can still be recovered.
 */
import { spawnSync } from 'node:child_process';
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { alterDatabase } from '../../support/altered-database.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { contentsOf } from '../../support/directory-contents.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { tempDir } from '../../support/temp-dir.ts';

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 });

const dir = tempDir('refused-data-', afterAll);
/** Three directories: a member's own, another member's, and the first one's from some writes earlier. */
let own: string;
let others: string;
let earlier: string;

withBundleForFile();

beforeAll(async () => {
  [own, others, earlier] = [join(dir, 'own'), join(dir, 'others'), join(dir, 'earlier')];
  for (const dataDir of [own, others]) await written(await startQuorate({ dataDir }), 'SIGTERM');
  copy(own, earlier);
  await written(await startQuorate({ dataDir: own }), 'SIGTERM');
});

/** Makes some writes, and stops the server with the signal. */
async function written(server: ServerProcess, signal: NodeJS.Signals): Promise<void> {
  const client = new RawClient(server.endpoint);
  for (let i = 0; i < 20; i++) await client.put({ key: `key ${i}`, value: 'x'.repeat(100) });
  client.close();
  server.signal(signal);
  await server.exited();
}

function copy(from: string, to: string): void {
  const { status, stderr } = spawnSync('cp', ['-a', from, to], { encoding: 'utf8' });
  if (status !== 0) throw new Error(stderr);
}

const walOf = (dataDir: string): string => join(dataDir, 'member/wal');
const newestLog = (dataDir: string): string => join(walOf(dataDir), readdirSync(walOf(dataDir)).sort().at(-1) ?? '');

function flipByte(path: string, at: number): void {
  const byte = (readFileSync(path)[at] ?? 0) ^ 0x55;
  const fd = openSync(path, 'r+');
  writeSync(fd, new Uint8Array([byte]), 0, 1, at);
  closeSync(fd);
}

let copies = 0;

async function expectRefused(
  from: string,
  change: (dataDir: string) => void | Promise<void>,
  reason: string | RegExp,
  flags: readonly string[] = [],
): Promise<void> {
  const dataDir = join(dir, `copy ${copies++}`);
  copy(from, dataDir);
  await change(dataDir);
  const before = contentsOf(dataDir);
  const { file, args } = quorateCommand();
  const urls = ['client', 'peer'].map((kind) => `--listen-${kind}-urls=unix://${join(dir, `${kind}.sock`)}`);
  const all = [...args, `--data-dir=${dataDir}`, ...urls, '--advertise-client-urls=http://localhost:1', ...flags];
  const { status, stderr } = spawnSync(file, all, { encoding: 'utf8', timeout: 20_000 });
  expect([status, stderr.trim().split('\n').at(-1)]).toEqual([1, expect.stringMatching(reason)]);
  expect(contentsOf(dataDir)).toEqual(before);
  rmSync(dataDir, { recursive: true });
}

describe('a quorate data directory', () => {
  test.each<[string, (dataDir: string) => void | Promise<void>, RegExp]>([
    ['a cluster of a later version', (at) => alterDatabase(at, '3.7.0', '9.7.0'), /invalid downgrade/],
    ['a truncated log', (at) => truncateSync(newestLog(at), 2000), /is corrupt at offset/],
    ['no log', (at) => rmSync(walOf(at), { recursive: true }), /its WAL in .* is not/],
    [
      'the log of another member',
      (at) => {
        rmSync(walOf(at), { recursive: true });
        copy(walOf(others), walOf(at));
      },
      /before the stored state's index|is that of member/,
    ],
    [
      'a log that is older than the database',
      (at) => {
        rmSync(walOf(at), { recursive: true });
        copy(walOf(earlier), walOf(at));
      },
      /does not fit the database/,
    ],
    [
      'a damaged database that its damaged log cannot rebuild',
      (at) => {
        truncateSync(join(at, 'member/snap/quorate-2.mdb'), 10_000);
        flipByte(newestLog(at), 2000);
      },
      /quorate-2\.mdb/,
    ],
  ])('with %s is refused and left unchanged', async (_name, change, reason) => {
    // Remove the files that a backup tool's copy lacks, and the guard file that older releases did not write.
    for (const left of ['member/lock', 'member/snap/quorate-2.mdb-lock', 'member/snap/db']) {
      const bare = (at: string): void | Promise<void> => {
        rmSync(join(at, left), { force: true });
        return change(at);
      };
      await expectRefused(own, bare, reason);
    }
  });

  test('is left unchanged when contradictory flags are refused', () =>
    expectRefused(own, () => {}, /heartbeat/, ['--heartbeat-interval=1000', '--election-timeout=1000']));
});

test.each<[string, (dataDir: string) => void, object]>([
  ['a stopped member', () => {}, { step: 'reopen' }],
  ['no data', (at) => rmSync(join(at, 'member'), { recursive: true }), { step: 'bootstrap' }],
  ['no WAL', (at) => rmSync(walOf(at), { recursive: true }), { step: 'refuse' }],
  ['a diverged member', (at) => writeFileSync(join(at, 'member/diverged'), 'x'), { step: 'refuse' }],
  ['a pending repair', (at) => writeFileSync(join(at, 'member/repairs'), '{'), { step: 'repair' }],
  ['a truncated database', (at) => truncateSync(join(at, 'member/snap/quorate-2.mdb'), 10_000), { step: 'repair' }],
])('`inspect` predicts what the next start does for %s', async (_name, change, nextStart) => {
  const dataDir = join(dir, `copy ${copies++}`);
  copy(own, dataDir);
  change(dataDir);
  const before = contentsOf(dataDir);
  expect(JSON.parse((await runQuorate('inspect', dataDir, '-w', 'json')).out)).toMatchObject({
    directories: [{ nextStart }],
  });
  expect(contentsOf(dataDir)).toEqual(before);
});

test('`inspect` predicts what the next start does for a member with a separate WAL directory', async () => {
  const dataDir = join(dir, `copy ${copies++}`);
  copy(own, dataDir);
  copy(walOf(dataDir), `${dataDir} wal`);
  rmSync(walOf(dataDir), { recursive: true });
  expect((await runQuorate('inspect', dataDir, `--wal-dir=${dataDir} wal`)).out).toContain(`${dataDir}: reopen`);
});

describe.skipIf(lacks(ETCD))('an etcd data directory', () => {
  let etcds: string;

  beforeAll(async () => {
    etcds = join(dir, 'etcds');
    await written(await startEtcd({ dataDir: etcds }), 'SIGKILL');
  });

  test.each<[string, (dataDir: string) => void | Promise<void>, RegExp]>([
    ['a damaged log', (at) => flipByte(newestLog(at), 2000), /is corrupt at offset/],
    ['no log', (at) => rmSync(walOf(at), { recursive: true }), /its WAL in .* is not/],
    ['a damaged database', (at) => truncateSync(join(at, 'member/snap/db'), 10_000), /is damaged/],
    ['an empty database', (at) => truncateSync(join(at, 'member/snap/db'), 0), /is damaged/],
  ])('with %s is refused and left unchanged', (_name, change, reason) => expectRefused(etcds, change, reason));
});
