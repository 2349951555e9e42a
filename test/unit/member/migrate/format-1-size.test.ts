import { join } from 'node:path';
import { expect, test } from 'vitest';
import { must } from '#core/base/assert.ts';
import { format1BytesInUse } from '#member/migrate/format-1-file.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { tempDir } from '../../../support/temp-dir.ts';

test('the size in use of a format 1 file excludes its free pages', async () => {
  const dir = tempDir('format-1-');
  const path = join(dir, 'data.mdb');
  const backend = openLmdbBackend({ path, noSync: true });
  const buffer = new WriteBuffer(backend);
  const flush = async (): Promise<void> => {
    await new Promise((resolve) => backend.commit(must(buffer.beginFlush(), 'batch'), resolve));
    buffer.endFlush();
  };
  for (let at = 1; at <= 100; at++) buffer.put('rev', new Uint8Array([at]), new Uint8Array(100_000));
  await flush();
  for (let at = 11; at <= 100; at++) buffer.delete('rev', new Uint8Array([at]));
  await flush();
  const [sizeBytes, inUseBytes] = [backend.sizeBytes(), backend.sizeInUseBytes()];
  buffer.close();
  backend.close();
  expect(sizeBytes).toBeGreaterThan(5 * inUseBytes);
  expect(must(format1BytesInUse(path), 'size') / inUseBytes).toBeCloseTo(1, 1);
});
