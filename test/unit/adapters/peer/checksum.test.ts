/** The checksum behind an image of a database, however the connection cuts it. */
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { CHECKSUM_BYTES, checked, withChecksum } from '#adapters/peer/codec/checksum.ts';

async function* inPieces(bytes: Uint8Array, random: SeededRandom): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length;) {
    const end = at + random.below(random.below(2) === 0 ? 4 : 100);
    yield await Promise.resolve(bytes.subarray(at, end));
    at = end;
  }
}

async function whole(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

describe('an image', () => {
  test('comes out as it went in', async () => {
    const random = new SeededRandom(5);
    for (let round = 0; round < 300; round++) {
      const image = Buffer.from(Array.from({ length: random.below(400) }, () => random.below(256)));
      const sent = await whole(withChecksum(inPieces(image, random)));
      expect(sent).toHaveLength(image.length + CHECKSUM_BYTES);
      expect(await whole(checked(inPieces(sent, random)))).toEqual(image);
    }
  });

  test('that was changed or cut is noticed', async () => {
    const random = new SeededRandom(6);
    for (let round = 0; round < 300; round++) {
      const sent = await whole(withChecksum(inPieces(Buffer.alloc(1 + random.below(300), 7), random)));
      const at = random.below(sent.length);
      const damaged = round % 2 === 0 ? sent.subarray(0, at) : Buffer.from(sent);
      if (round % 2 === 1) damaged[at] = (damaged[at] as number) ^ (1 << random.below(8));
      await expect(whole(checked(inPieces(damaged, random)))).rejects.toThrow('changed on its way');
    }
  });
});
