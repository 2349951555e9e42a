import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { StreamWriter } from '#adapters/storage/stream-writer.ts';
import { MemoryFileSystem } from '../../../support/memory-file-system.ts';

test('chunks of any size are written completely and in order', async () => {
  const files = new MemoryFileSystem();
  const file = files.open('/file', 'create');
  const writer = new StreamWriter(file);
  const random = new SeededRandom(1);
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < 60; at++) {
    const bytes = at % 20 === 0 ? 1_200_000 : random.below(60_000);
    const chunk = new Uint8Array(bytes).fill(at);
    chunks.push(chunk.slice());
    await writer.write(chunk);
    // The caller may reuse the memory.
    chunk.fill(255);
  }
  await writer.end();
  expect(Buffer.compare(files.bytesOf('/file'), Buffer.concat(chunks))).toBe(0);
});

test('a disk error is reported by write() or end()', async () => {
  const files = new MemoryFileSystem();
  const writer = new StreamWriter(files.open('/file', 'create'));
  files.faults.write = { code: 'ENOSPC', afterBytes: 600_000 };
  const writeAll = async (): Promise<void> => {
    for (let at = 0; at < 20; at++) await writer.write(new Uint8Array(100_000));
    await writer.end();
  };
  await expect(writeAll()).rejects.toMatchObject({ code: 'ENOSPC' });
});
