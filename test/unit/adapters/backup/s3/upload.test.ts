import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { inParts, PART_BYTES } from '#adapters/backup/s3/upload.ts';

const { signal } = new AbortController();

async function partsOf(...chunks: readonly Uint8Array[]): Promise<Uint8Array[]> {
  const parts: Uint8Array[] = [];
  const source = async function* (): AsyncGenerator<Uint8Array> {
    for (const chunk of chunks) {
      const own = Uint8Array.from(chunk);
      yield await Promise.resolve(own);
      // The producer reuses the memory of a chunk for the next one.
      own.fill(0);
    }
  };
  for await (const part of inParts(source(), signal)) parts.push(part);
  return parts;
}

test('chunks of any size are regrouped into fixed-size upload parts and a remainder', async () => {
  const bytes = randomBytes(2 * PART_BYTES + 5);
  const cuts = [0, 1, 100_000, PART_BYTES - 1, PART_BYTES + 1, bytes.length];
  const parts = await partsOf(...cuts.slice(1).map((end, i) => bytes.subarray(cuts[i], end)));
  expect(parts.map((part) => part.length)).toEqual([PART_BYTES, PART_BYTES, 5]);
  expect(bytes.equals(Buffer.concat(parts))).toBe(true);
});

test('the last part may be empty', async () => {
  expect((await partsOf()).map((part) => part.length)).toEqual([0]);
  expect((await partsOf(new Uint8Array(PART_BYTES))).map((part) => part.length)).toEqual([PART_BYTES, 0]);
});
