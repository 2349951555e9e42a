import { expect, test } from 'vitest';
import { crc32c, crc32cOfView, crc32cRange } from '#core/base/crc32c.ts';
import { SeededRandom } from '#core/base/random.ts';

/** Reference implementation: bit by bit from the polynomial. */
function referenceCrc(bytes: Uint8Array): number {
  let crc = ~0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

test('matches the test vectors of RFC 3720, B.4', () => {
  expect(crc32c(0, Buffer.from('123456789'))).toBe(0xe3069283);
  expect(crc32c(0, new Uint8Array(32))).toBe(0x8a9136aa);
  expect(crc32c(0, new Uint8Array(32).fill(0xff))).toBe(0x62a8ab43);
});

test('gives the same checksum for any alignment and any split of the input', () => {
  const random = new SeededRandom(11);
  const memory = Uint8Array.from({ length: 2000 }, () => random.below(256));
  for (let run = 0; run < 2000; run++) {
    const view = memory.subarray(random.below(20));
    const start = random.below(300);
    const end = start + random.below(run % 2 === 0 ? 40 : 1600);
    const cut = start + random.below(end - start + 1);
    const expected = referenceCrc(view.subarray(start, end));
    expect(crc32cRange(0, view, start, end)).toBe(expected);
    expect(crc32cOfView(0, new DataView(view.buffer, view.byteOffset), start, end)).toBe(expected);
    expect(crc32cRange(crc32cRange(0, view, start, cut), view, cut, end)).toBe(expected);
  }
});
