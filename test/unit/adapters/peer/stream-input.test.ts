import { expect, test } from 'vitest';
import { StreamInput } from '#adapters/peer/codec/stream-input.ts';

test.each([4096, 4097, 9_000_001])('a field of %i bytes outlives the chunks that it came in', (length) => {
  const sent = Buffer.alloc(length, 'abcdefg');
  const input = new StreamInput();
  const results = Array.from({ length: Math.ceil(length / 3000) }, (_, at) => {
    const chunk = Buffer.from(sent.subarray(3000 * at, 3000 * (at + 1)));
    input.push(chunk);
    const field = input.bytes(length);
    chunk.fill(0);
    return field;
  });
  expect(sent.equals(results.pop()!)).toBe(true);
  expect(new Set(results)).toEqual(new Set([undefined]));
});
