/** After a defragmentation the first reads must not wait for the disk, one page at a time, on the main thread. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { WarmUp, warmUpEnds } from '#adapters/storage/lmdb/warm-up.ts';
import { commit, defragment } from '../../../../conformance/backend/support.ts';
import { lacks, program } from '../../../../support/needs.ts';

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-warm-'));
});
afterEach(() => rmSync(dir, { recursive: true }));

function warmed(path: string, bytesMax: number): Promise<number> {
  return new Promise((resolve) => void new WarmUp(path, bytesMax, resolve));
}

function warmedEnds(path: string): Promise<number> {
  return new Promise((resolve) => warmUpEnds(path, resolve));
}

test('the warm-up reads all of a file that fits the limit, and only the end of a larger one', async () => {
  const path = join(dir, 'file');
  writeFileSync(path, new Uint8Array(3_000_001));
  expect(await warmed(path, 1e9)).toBe(3_000_001);
  expect(await warmed(path, 3_000_001)).toBe(3_000_001);
  expect(await warmed(path, 1_500_000)).toBe(1_500_000);
});

test("warmUpEnds reads a file's header and end, which may overlap", async () => {
  const path = join(dir, 'file');
  writeFileSync(path, new Uint8Array(3_000_000));
  expect(await warmedEnds(path)).toBe(65_536 + 2 ** 20);
  writeFileSync(path, new Uint8Array(2 ** 20 + 1000));
  expect(await warmedEnds(path)).toBe(2 ** 20 + 1000);
  writeFileSync(path, '');
  expect(await warmedEnds(path)).toBe(0);
});

test('the warm-up ends immediately for a missing file, and promptly after stop()', async () => {
  expect(await warmed(join(dir, 'none'), 1e9)).toBe(0);
  expect(await warmedEnds(join(dir, 'none'))).toBe(0);
  const path = join(dir, 'file');
  writeFileSync(path, new Uint8Array(10_000_000));
  const bytes = await new Promise<number>((resolve) => new WarmUp(path, 1e9, resolve).stop());
  expect(bytes).toBeLessThan(1_000_000);
});

test('a defragmented file is loaded into the page cache automatically', async (context) => {
  const path = join(dir, 'data.mdb');
  const backend = openLmdbBackend({ path });
  for (let part = 0; part < 4; part++) {
    await commit(backend, (batch) => {
      for (let i = 0; i < 2000; i++) batch.put('rev', Buffer.from(`${part} ${i}`), new Uint8Array(3000).fill(i));
    });
  }
  await defragment(backend);
  const fincore = ['--bytes', '--noheadings', '--raw', '--output', 'RES', path];
  context.skip(lacks(program('fincore')));
  const cachedBytes = (): number => Number(spawnSync('fincore', fincore, { encoding: 'utf8' }).stdout);
  // Not all of it: under memory pressure the kernel may evict a page at any time.
  const wanted = 0.9 * statSync(path).size;
  await vi.waitFor(() => expect(cachedBytes()).toBeGreaterThan(wanted), { timeout: 20_000 });
  backend.close();
});

test('the warm-up after a defragmentation asks the caller for the available memory', async () => {
  const availableMemoryBytes = vi.fn<() => number>(() => 0);
  const backend = openLmdbBackend({ path: join(dir, 'data.mdb'), availableMemoryBytes });
  await defragment(backend);
  backend.close();
  expect(availableMemoryBytes).toHaveBeenCalledOnce();
});
