/** The checksum after a database image, for any chunk boundaries. */
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { CHECKSUM_BYTES, checked, withChecksum } from '#adapters/peer/codec/checksum.ts';

async function* inChunks(bytes: Uint8Array, random: SeededRandom): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length;) {
    const end = at + random.below(random.below(2) === 0 ? 4 : 100);
    yield await Promise.resolve(bytes.subarray(at, end));
    at = end;
  }
}

async function concat(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

describe('a database image with a checksum', () => {
  test('round-trips in chunks of any size', async () => {
    const random = new SeededRandom(5);
    for (let round = 0; round < 300; round++) {
      const image = Buffer.from(Array.from({ length: random.below(400) }, () => random.below(256)));
      const sent = await concat(withChecksum(inChunks(image, random)));
      expect(sent).toHaveLength(image.length + CHECKSUM_BYTES);
      expect(await concat(checked(inChunks(sent, random)))).toEqual(image);
    }
  });

  test('is rejected if it was modified or truncated', async () => {
    const random = new SeededRandom(6);
    for (let round = 0; round < 300; round++) {
      const sent = await concat(withChecksum(inChunks(Buffer.alloc(1 + random.below(300), 7), random)));
      const at = random.below(sent.length);
      const damaged = round % 2 === 0 ? sent.subarray(0, at) : Buffer.from(sent);
      if (round % 2 === 1) damaged[at] = (damaged[at] as number) ^ (1 << random.below(8));
      await expect(concat(checked(inChunks(damaged, random)))).rejects.toThrow('changed on its way');
    }
  });
});
