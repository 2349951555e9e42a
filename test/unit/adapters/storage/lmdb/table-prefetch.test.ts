import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { prefetchTables } from '#adapters/storage/lmdb/table-prefetch.ts';
import { bytes, commit } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

const dir = tempDir('quorate-prefetch-', afterAll);
const path = join(dir, 'data.mdb');
const [INDEX_BYTES, VALUES_BYTES] = [500 * 4000, 100 * 200_000];

beforeAll(async () => {
  const backend = openLmdbBackend({ path, noSync: true });
  await commit(backend, (batch) => {
    for (let i = 0; i < 500; i++) batch.put('cur', bytes(`key ${i}`), new Uint8Array(4000));
    for (let i = 0; i < 100; i++) batch.put('rev', bytes(`key ${i}`), new Uint8Array(200_000));
  });
  backend.close();
});

test('reads the requested tables and values, and little else', async () => {
  const steps = [
    { tables: ['cur', 'hist'], withValues: true },
    { tables: ['rev'], withValues: false },
  ] as const;
  const read = await prefetchTables(path, steps, Infinity);
  expect(read).toBeGreaterThan(INDEX_BYTES);
  expect(read).toBeLessThan(2 * INDEX_BYTES);
  expect(await prefetchTables(path, [{ tables: ['rev'], withValues: true }], Infinity)).toBeGreaterThan(VALUES_BYTES);
});

test('stops at the byte limit', async () => {
  const read = await prefetchTables(path, [{ tables: ['rev'], withValues: true }], 1_000_000);
  expect(read / 1_000_000).toBeGreaterThan(0.9);
  expect(read / 1_000_000).toBeLessThan(1.3);
});

test('reads nothing, without an error, from a missing or foreign file', async () => {
  const steps = [{ tables: ['cur'], withValues: true }] as const;
  expect(await prefetchTables(join(dir, 'absent'), steps, Infinity)).toBe(0);
  writeFileSync(join(dir, 'foreign'), 'x'.repeat(10_000));
  expect(await prefetchTables(join(dir, 'foreign'), steps, Infinity)).toBe(0);
});
