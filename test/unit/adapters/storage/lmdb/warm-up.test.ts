import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { PageFile } from '#adapters/storage/lmdb/reader/page-file.ts';
import { warmUp, type WarmUpOptions } from '#adapters/storage/lmdb/warm-up.ts';
import { bytes, commit } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

const MIB = 1024 ** 2;
const dir = tempDir('quorate-warm-', afterAll);
let cold: WarmUpOptions;

/** 10 MiB of values, with 10 MiB of free pages in their middle. */
beforeAll(async () => {
  const path = join(dir, 'data.mdb');
  const backend = openLmdbBackend({ path, noSync: true });
  await commit(backend, (batch) => {
    for (let i = 0; i < 20; i++) batch.put('rev', bytes(i), new Uint8Array(MIB));
  });
  await commit(backend, (batch) => {
    for (let i = 5; i < 15; i++) batch.delete('rev', bytes(i));
  });
  backend.close();
  let reads = 0;
  const { signal } = new AbortController();
  cold = { path, fd: openSync(path, 'r'), bytesMax: 15 * MIB, signal, diskReads: () => reads++ };
});
afterAll(() => {
  closeSync(cold.fd);
});

test('reads the used pages of a cold file, and skips the free ones', async () => {
  const readBytes = await warmUp(cold);
  expect(readBytes).toBeGreaterThan(10 * MIB);
  expect(readBytes).toBeLessThan(13 * MIB);
});

test.each<[string, Partial<WarmUpOptions>]>([
  ['is cached', { diskReads: () => 0 }],
  ['exceeds the memory', { bytesMax: 9 * MIB }],
  ['is no longer in use', { signal: AbortSignal.abort() }],
  ['cannot be opened', { path: '' }],
])('reads nothing of a file that %s', async (_, options) => {
  expect(await warmUp({ ...cold, ...options })).toBe(0);
});

test('only during the warm-up, a seek loads its value with plain reads, and ignores their errors', async () => {
  const backend = openLmdbBackend({ path: cold.path, availableMemoryBytes: () => Infinity });
  const view = backend.view();
  const cursor = view.cursor('rev');
  const reads = vi.spyOn(PageFile.prototype, 'readBytes');
  const mibReadBySeek = () => {
    reads.mockClear();
    expect([cursor.seek(bytes(5)), cursor.key[0], cursor.value.length]).toEqual([true, 15, MIB]);
    return Math.round(reads.mock.calls.reduce((sum, [, length]) => sum + length, 0) / MIB);
  };
  const warmed = new Promise((resolve) => backend.warmUp(resolve));
  expect(mibReadBySeek()).toBe(1);
  reads.mockImplementationOnce(() => {
    throw new Error('EIO');
  });
  expect(mibReadBySeek()).toBe(0);
  await warmed;
  expect(mibReadBySeek()).toBe(0);
  reads.mockRestore();
  view.close();
  backend.close();
});
