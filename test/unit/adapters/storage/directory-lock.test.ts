import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { flockHolder } from '#adapters/platform/flock-holder.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { DirectoryInUseError, DirectoryLock, LOCK_FILE } from '#adapters/storage/directory-lock.ts';
import { createWal, openWal } from '#adapters/storage/wal/open.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { MemoryFileSystem } from '../../../support/memory-file-system.ts';
import { lacks, LINUX, program } from '../../../support/needs.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const SRC = new URL('../../../../src/adapters/', import.meta.url).href;
const HOLDER = `
  const [src, memberDir] = process.argv.slice(1);
  const { DirectoryLock } = await import(src + 'storage/directory-lock.ts');
  const { NodeFileSystem } = await import(src + 'platform/node-file-system.ts');
  globalThis.lock = new DirectoryLock({ files: new NodeFileSystem(), memberDir, walDir: memberDir + '/wal' });
  console.log('locked');
  setInterval(() => {}, 1000);
`;
/** Takes the lock as the first release did. */
const FIRST_RELEASE = `
  const { DatabaseSync } = await import('node:sqlite');
  globalThis.database = new DatabaseSync(process.argv[2] + '/lock');
  database.exec('PRAGMA journal_mode = MEMORY; PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE');
  console.log('locked');
  setInterval(() => {}, 1000);
`;

let dir: string;
const holders: ChildProcess[] = [];

beforeEach(() => {
  dir = tempDir('quorate-lock-');
});
afterEach(() => {
  for (const holder of holders.splice(0)) holder.kill('SIGKILL');
});

function lockDirectory(memberDir: string, files: FileSystem = new NodeFileSystem()): DirectoryLock {
  return new DirectoryLock({ files, memberDir, walDir: `${memberDir}/wal`, flockHolder });
}

async function startHolder(program = HOLDER): Promise<ChildProcess> {
  const args = ['--disable-warning=ExperimentalWarning', '--input-type=module', '-e', program, SRC, dir];
  const holder = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  holders.push(holder);
  const [chunk] = (await once(holder.stdout, 'data')) as [Buffer];
  expect(chunk.toString()).toBe('locked\n');
  return holder;
}

test('a directory held by another process is refused, until that process is killed', async () => {
  const holder = await startHolder();
  expect(() => lockDirectory(dir)).toThrow(DirectoryInUseError);
  expect(() => lockDirectory(dir)).toThrow(`data directory ${dir} is in use by another process`);
  const exited = once(holder, 'exit');
  holder.kill('SIGKILL');
  await exited;
  lockDirectory(dir).release();
});

test('the same process cannot hold a directory twice, and can again after a release', () => {
  const lock = lockDirectory(dir);
  expect(() => lockDirectory(dir)).toThrow(DirectoryInUseError);
  lock.release();
  lock.release();
  lockDirectory(dir).release();
});

test('locking creates only the lock file, which stays empty', () => {
  const lock = lockDirectory(dir);
  expect(readdirSync(dir)).toEqual([LOCK_FILE]);
  expect(statSync(join(dir, LOCK_FILE)).size).toBe(0);
  lock.release();
  expect(readdirSync(dir)).toEqual([LOCK_FILE]);
});

test.skipIf(lacks(LINUX, program('flock')))(
  'a directory whose database is locked by etcd is refused until that process exits',
  async () => {
    const snap = join(dir, 'snap');
    mkdirSync(snap, { recursive: true });
    writeFileSync(join(snap, 'db'), '');
    const holder = spawn('flock', [join(snap, 'db'), 'sh', '-c', 'echo locked; exec sleep 60'], {
      stdio: ['ignore', 'pipe', 'inherit'],
      detached: true,
    });
    const group = -(holder.pid ?? 0);
    try {
      await once(holder.stdout, 'data');
      expect(() => lockDirectory(dir)).toThrow(/^data directory .* is in use by another process \(etcd, pid \d+\)$/);
    } finally {
      const exited = once(holder, 'exit');
      process.kill(group, 'SIGKILL');
      await exited;
    }
    // Its child, which shares the lock, is killed with it but may take a moment longer to be gone.
    await expect.poll(() => flockHolder(join(snap, 'db')), { interval: 5 }).toBeUndefined();
    lockDirectory(dir).release();
  },
);

test('locks on different directories are independent', () => {
  const other = join(dir, 'other');
  mkdirSync(other);
  const [one, two] = [lockDirectory(dir), lockDirectory(other)];
  one.release();
  expect(() => lockDirectory(other)).toThrow(DirectoryInUseError);
  two.release();
});

test('a directory that cannot hold a lock file is named in the error', () => {
  expect(() => lockDirectory(join(dir, 'none'))).toThrow(`cannot lock data directory ${join(dir, 'none')}`);
});

test('the locks of the first release and of this release exclude each other', async () => {
  const holder = await startHolder(FIRST_RELEASE);
  expect(() => lockDirectory(dir)).toThrow(DirectoryInUseError);
  const exited = once(holder, 'exit');
  holder.kill('SIGKILL');
  await exited;
  const lock = lockDirectory(dir);
  const args = ['--disable-warning=ExperimentalWarning', '--input-type=module', '-e', FIRST_RELEASE, SRC, dir];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 20_000 });
  expect([status, stderr]).toEqual([1, expect.stringContaining('database is locked')]);
  lock.release();
});

test('a file system without locks gets a one-line error with advice', () => {
  const files = new MemoryFileSystem();
  files.faults.lock = 'ENOLCK';
  expect(() => lockDirectory('/', files)).toThrow(
    /^cannot lock data directory \/: its file system has no file locks .* local disk$/,
  );
});

test.each([
  ['in memory', () => ({ files: new MemoryFileSystem(), at: '/' })],
  ['on disk', () => ({ files: new NodeFileSystem(), at: dir })],
])('the lock always covers the newest WAL segment, %s', async (_name, make) => {
  const { files, at } = make();
  const lock = lockDirectory(at, files);
  const walDir = `${at}/wal`;
  const options = { fs: files, dir: walDir, lock, clock: new ManualClock(), logger: silentLogger, segmentBytes: 4096 };
  const canLock = (name: string): boolean => {
    using file = files.open(`${walDir}/${name}`, 'write');
    return file.tryLock();
  };
  const newest = (): string[] =>
    files
      .list(walDir)
      .filter((name) => name.endsWith('.wal'))
      .sort();
  let wal = createWal(options, { nodeID: 1n, clusterID: 2n });
  for (let index = 1; index <= 40; index++) {
    const entry = { type: 0, term: 1, index, data: new Uint8Array(500) };
    await new Promise<void>((resolve, reject) => {
      wal.append({ term: 1, vote: 1n, commit: index - 1 }, [entry], 'sync', (error) =>
        error ? reject(error) : resolve(),
      );
    });
    const names = newest();
    expect(names.map(canLock), `after ${index}`).toEqual(names.map((name) => name !== names.at(-1)));
    if (index !== 20) continue;
    // The log is closed and opened again while the directory stays locked.
    await new Promise<void>((resolve) => wal.close(() => resolve()));
    expect(canLock(newest().at(-1) ?? '')).toBe(false);
    ({ wal } = openWal(options, 0));
  }
  expect(newest().length).toBeGreaterThan(4);
  await new Promise<void>((resolve) => wal.close(() => resolve()));
  lock.release();
  expect(canLock(newest().at(-1) ?? '')).toBe(true);
  // Another process that locks only the newest WAL segment, as etcd does.
  const etcds = files.open(`${walDir}/${newest().at(-1)}`, 'write');
  expect(etcds.tryLock()).toBe(true);
  expect(() => lockDirectory(at, files)).toThrow(DirectoryInUseError);
  etcds.close();
  lockDirectory(at, files).release();
});
