import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { bytes, commit } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

test('free pages count once no reader pins them, for values that fit, and until they are used or the file is replaced', async () => {
  const dir = tempDir('quorate-free-runs-');
  const backend = openLmdbBackend({ path: join(dir, 'data.mdb'), noSync: true });
  onTestFinished(() => {
    backend.close();
  });
  const value = new Uint8Array(400_000);
  const keys = Array.from({ length: 20 }, (_, at) => bytes(`k${at}`));
  const put = (some: Uint8Array[]) => commit(backend, (batch) => some.forEach((key) => batch.put('rev', key, value)));
  const deleted = keys.filter((_, at) => at % 2 === 0);
  await put(keys);
  const reader = backend.view();
  await commit(backend, (batch) => deleted.forEach((key) => batch.delete('rev', key)));
  await commit(backend, (batch) => batch.put('meta', bytes('a'), bytes('b')));
  expect(backend.freePages()!.bytesFor(value.length)).toBe(0);

  reader.close();
  const pages = backend.freePages()!;
  const fitting = (): number => Math.floor(pages.bytesFor(value.length) / value.length);
  expect([fitting(), pages.bytesFor(2 * value.length)]).toEqual([10, 0]);
  const sizeBytes = backend.sizeBytes();
  await put(deleted.slice(0, 5));
  expect(backend.sizeBytes()).toBe(sizeBytes);
  expect([3, 4, 5]).toContain(fitting());

  await promisify((done: (error: Error | undefined) => void) => backend.defragment(done))();
  expect(fitting()).toBe(0);
});
