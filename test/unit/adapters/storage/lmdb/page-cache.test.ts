/** A thread's cached pages serve later views of the same commit, and of no other. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type LmdbBackend, openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { ThreadPageCache } from '#adapters/storage/lmdb/reader/page-cache.ts';
import { PageView } from '#adapters/storage/lmdb/reader/page-view.ts';
import { PageFile } from '#adapters/storage/lmdb/reader/page-file.ts';
import { commit, defragment } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

const ROWS = 2000;
const keyOf = (row: number): Buffer => Buffer.from(`key ${row}`);

let dir: string;
let backend: LmdbBackend;
let cache: ThreadPageCache;
beforeEach(() => {
  dir = tempDir('quorate-page-cache-');
  backend = openLmdbBackend({ path: join(dir, 'data.mdb'), noSync: true });
  cache = new ThreadPageCache();
});
afterEach(() => {
  vi.restoreAllMocks();
  backend.close();
});

function fill(byte: number, into = backend): Promise<void> {
  return commit(into, (batch) => {
    for (let row = 0; row < ROWS; row++) batch.put('rev', keyOf(row), new Uint8Array(500).fill(byte));
  });
}

function open() {
  const shared = backend.sharePages()!;
  const view = new PageView(shared.pages, cache);
  return {
    txn: shared.pages.txn,
    /** The fill bytes of all rows, read in random order. */
    read: () => new Set(Array.from({ length: ROWS }, (_, i) => view.get('rev', keyOf((i * 797) % ROWS))?.[0])),
    close: () => {
      view.close();
      shared.close();
    },
  };
}

function readOnce() {
  const view = open();
  try {
    return { txn: view.txn, bytes: [...view.read()] };
  } finally {
    view.close();
  }
}

test('a second view of the same commit reads little from the file, until the cache is cleared', async () => {
  await fill(1);
  const reads = vi.spyOn(PageFile.prototype, 'readBytes');
  const countReads = (): number => {
    reads.mockClear();
    expect(readOnce().bytes).toEqual([1]);
    return reads.mock.calls.length;
  };
  const first = countReads();
  expect(countReads()).toBeLessThan(first / 5);
  cache.clear();
  expect(countReads()).toBe(first);
});

test('a view keeps its pages while newer commits are read, and while the cache is cleared', async () => {
  await fill(1);
  const old = open();
  old.read();
  for (const byte of [2, 3, 4]) {
    await fill(byte);
    expect(readOnce().bytes).toEqual([byte]);
    if (byte === 3) cache.clear();
    expect([...old.read()]).toEqual([1]);
  }
  old.close();
});

test('cached pages of a replaced file are not used for the same transaction ID in the new file', async () => {
  await fill(1);
  const before = readOnce();
  const path = join(dir, 'other.mdb');
  const other = openLmdbBackend({ path, noSync: true });
  await fill(2, other);
  other.close();
  expect(await new Promise((resolve) => backend.replaceBy(path, resolve))).toBeUndefined();
  expect(readOnce()).toEqual({ txn: before.txn, bytes: [2] });
});

test("a peer's file with larger pages is read, written and defragmented", async () => {
  await fill(1);
  readOnce();
  const path = join(dir, 'other.mdb');
  const pageSize = 2 * backend.pageBytes;
  const options = JSON.stringify({ path, pageSize, overlappingSync: false });
  execFileSync(process.execPath, ['--eval', `require('lmdb').open(${options}).openDB('rev')`]);
  const other = openLmdbBackend({ path, noSync: true });
  await fill(2, other);
  other.close();
  expect(await new Promise((resolve) => backend.replaceBy(path, resolve))).toBeUndefined();
  expect([backend.pageBytes, readOnce().bytes]).toEqual([pageSize, [2]]);
  await fill(3);
  await defragment(backend);
  expect(readOnce().bytes).toEqual([3]);
});

test('a cache with many misses is not kept for the next view', () => {
  const known = cache.open('commit');
  expect(cache.open('commit')).toBe(known);
  known.misses = 100_000;
  expect(cache.open('commit')).not.toBe(known);
});
