import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, open, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { objectStoreSuite } from './object-store-suite.ts';
import { tempDir } from '../../support/temp-dir.ts';

objectStoreSuite('local directory', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-store-'));
  return {
    open: () => openObjectStore(pathToFileURL(join(dir, 'prod')).href),
    remove: () => rm(dir, { recursive: true }),
  };
});

test('does not create a backup directory whose parent is missing, because the volume may be unmounted', async () => {
  await expect(openObjectStore('file:///nowhere/at/all')).rejects.toThrow('there is no folder /nowhere/at');
});

test('rejects a plain path, an unknown scheme and a file URL with a host', async () => {
  await expect(openObjectStore('/mnt/backup')).rejects.toThrow('is not a backup URL');
  await expect(openObjectStore('ftp://host/x')).rejects.toThrow('is not a backup URL');
  await expect(openObjectStore('file://mnt/backup')).rejects.toThrow('three slashes');
});

test("repeated reads of files that hang can each be aborted, and do not exhaust Node's I/O threads", async () => {
  const dir = tempDir('quorate-store-');
  await mkdir(join(dir, 'prod'));
  const paths = ['open', 'silent'].map((name) => join(dir, 'prod', name));
  // A FIFO hangs like a network mount whose server is down: open() blocks, or read() once there is a writer.
  for (const path of paths) execFileSync('mkfifo', [path]);
  const writer = await open(paths[1] ?? '', 'r+');
  const store = await openObjectStore(pathToFileURL(join(dir, 'prod')).href);
  const reading = async (name: string): Promise<unknown> => {
    for await (const chunk of store.read(name, { signal: AbortSignal.timeout(50) })) return chunk;
    return 'nothing';
  };
  try {
    for (let attempt = 0; attempt < 6; attempt++) await expect(reading('silent')).rejects.toThrow('timeout');
    await writer.close();
    for (let attempt = 0; attempt < 6; attempt++) await expect(reading('open')).rejects.toThrow('timeout');
    // All file system calls of this process share four threads.
    expect((await stat(dir)).isDirectory()).toBe(true);
  } finally {
    await (await open(paths[0] ?? '', 'r+')).close();
  }
});
