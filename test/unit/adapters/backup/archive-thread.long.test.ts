/** The archive in a worker thread behaves like the one on the main thread, and its errors reach the caller. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { objectText, type GenerationName } from '#adapters/backup/names.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { readObject } from '#adapters/backup/read-chain.ts';
import { ArchiveThread } from '#adapters/workers/archive-thread.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const generation: GenerationName = { number: 1, tag: '0badcafe', key: 'plain' };
const name = (index: number): string =>
  objectText({
    kind: 'snapshot',
    generation,
    end: { index, term: 1, revision: index, timeMs: 1000 * index, mark: undefined },
  });
const never = new AbortController().signal;
/** More chunks than are sent ahead of the reader. */
const LARGE_CHUNKS = 300;

let dir: string;
let url: string;
let archive: ArchiveThread | undefined;

beforeEach(async () => {
  dir = tempDir('archive-thread-');
  url = pathToFileURL(join(dir, 'backup')).href;
});

afterEach(async () => {
  await archive?.close();
  archive = undefined;
});

function chunk(at: number): Uint8Array {
  return new Uint8Array(64 * 1024).fill(at);
}

async function contentOf(index: number): Promise<Buffer> {
  const source = { store: await openObjectStore(url), key: undefined, signal: never };
  const chunks = [];
  for await (const part of readObject(source, name(index))) chunks.push(part);
  return Buffer.concat(chunks);
}

test('writes objects from both an array and an async stream of chunks', async () => {
  archive = await ArchiveThread.open({ url, key: undefined });
  const sizes = [await archive.write(name(1), [Uint8Array.of(97, 98), Uint8Array.of(99)], never)];
  let isEnded = false;
  const chunks = async function* (): AsyncGenerator<Uint8Array> {
    try {
      for (let at = 0; at < LARGE_CHUNKS; at++) yield await Promise.resolve(chunk(at));
    } finally {
      isEnded = true;
    }
  };
  sizes.push(await archive.write(name(2), chunks(), never));
  expect(isEnded).toBe(true);

  expect((await contentOf(1)).toString()).toBe('abc');
  const large = Buffer.concat(Array.from({ length: LARGE_CHUNKS }, (_, at) => chunk(at)));
  expect((await contentOf(2)).equals(large)).toBe(true);
  const [found] = await archive.list(never);
  expect(found?.snapshots.map(({ bytes }) => bytes)).toEqual(sizes);
});

test('creates no object if the source fails', async () => {
  archive = await ArchiveThread.open({ url, key: undefined });
  const failing = async function* (): AsyncGenerator<Uint8Array> {
    yield await Promise.resolve(chunk(1));
    throw new Error('the database is gone');
  };
  await expect(archive.write(name(1), failing(), never)).rejects.toThrow('the database is gone');
  expect(await archive.list(never)).toEqual([]);
  expect(await archive.write(name(1), [chunk(1)], never)).toBeGreaterThan(0);
});

test('rejects immediately on abort, and closes the source', async () => {
  archive = await ArchiveThread.open({ url, key: undefined });
  const abort = new AbortController();
  let release = (): void => {};
  const hasResumed = new Promise<void>((resolve) => (release = resolve));
  const slow = async function* (): AsyncGenerator<Uint8Array> {
    try {
      yield chunk(1);
      abort.abort(new Error('the server stops'));
      for (;;) yield await new Promise<Uint8Array>((resolve) => setTimeout(() => resolve(chunk(2)), 5));
    } finally {
      release();
    }
  };
  await expect(archive.write(name(1), slow(), abort.signal)).rejects.toThrow('the server stops');
  await hasResumed;
  expect(await archive.list(never)).toEqual([]);
  await expect(archive.list(abort.signal)).rejects.toThrow('the server stops');
});

test('starts a new worker thread after one exits', async () => {
  const started = new Promise<Worker>((resolve) => process.once('worker', resolve));
  archive = await ArchiveThread.open({ url, key: undefined });
  const endless = async function* (): AsyncGenerator<Uint8Array> {
    for (;;) yield await new Promise<Uint8Array>((resolve) => setTimeout(() => resolve(chunk(2)), 5));
  };
  const writing = archive.write(name(1), endless(), never);
  void started.then((worker) => worker.terminate());
  await expect(writing).rejects.toThrow('has ended');
  expect(await archive.write(name(2), [chunk(1)], never)).toBeGreaterThan(0);
  expect((await archive.list(never)).flatMap(({ snapshots }) => snapshots)).toHaveLength(1);
});

test('rejects an invalid URL or a missing folder with a descriptive error', async () => {
  await expect(ArchiveThread.open({ url: 'ftp://host/x', key: undefined })).rejects.toThrow(
    /"ftp:.*is not a backup URL/,
  );
  archive = await ArchiveThread.open({ url: pathToFileURL(join(dir, 'no', 'such')).href, key: undefined });
  await expect(archive.write(name(1), [chunk(1)], never)).rejects.toThrow(/there is no folder .*no$/);
  expect(await readdir(dir)).toEqual([]);
});
