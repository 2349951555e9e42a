import { constants, deflateRawSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { inflate } from '#core/base/inflate.ts';
import { SeededRandom } from '#core/base/random.ts';
import { WireError } from '#core/base/wire.ts';

/** Literals of uneven frequency, and repeats of every length and distance. */
function sample(sizeBytes: number): Buffer {
  const random = new SeededRandom(sizeBytes);
  const bytes = Buffer.alloc(sizeBytes);
  for (let at = 0; at < sizeBytes;) {
    bytes[at++] = random.below(1 + random.below(256));
    if (random.below(16) > 0) continue;
    const distance = 1 + random.below(Math.min(at, 2 << random.below(15)));
    for (const end = at + random.below(2 << random.below(9)); at < end; at++) bytes[at] = bytes[at - distance] ?? 0;
  }
  return bytes;
}

test.each([{ level: 0 }, { level: 1 }, { level: 9 }, { strategy: constants.Z_FIXED }])(
  'inflates what zlib deflates with %j',
  (options) => {
    for (const plain of [0, 1, 300, 150_000].map(sample)) {
      expect(plain.equals(inflate(deflateRawSync(plain, options), plain.length))).toBe(true);
    }
  },
);

test('rejects a truncated stream, another size than declared, and endless empty blocks', () => {
  const stream = deflateRawSync(sample(600));
  for (let end = 0; end < stream.length; end++) expect(() => inflate(stream.subarray(0, end), 600)).toThrow(WireError);
  expect(() => inflate(stream, 599)).toThrow('more bytes');
  expect(() => inflate(stream, 601)).toThrow('fewer bytes');
  expect(() => inflate(Buffer.from('000000ffff'.repeat(100), 'hex'), 600)).toThrow('too many blocks');
});

test('a flipped bit causes no other error than WireError', () => {
  const stream = deflateRawSync(sample(3000));
  const errors = new Set<unknown>();
  for (let bit = 0; bit < 800; bit++) {
    try {
      inflate(
        stream.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte)),
        3000,
      );
    } catch (error) {
      errors.add((error as Error).constructor);
    }
  }
  expect([...errors]).toEqual([WireError]);
});
