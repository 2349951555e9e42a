import { expect, test } from 'vitest';

test('toEqual does not iterate over equal byte arrays', () => {
  class Opaque extends Uint8Array {
    override [Symbol.iterator](): never {
      throw new Error('iterated');
    }
  }
  expect({ value: new Opaque(3) }).toEqual({ value: new Opaque(3) });
});

test.each([
  ['content', Uint8Array.of(1, 3)],
  ['length', Uint8Array.of(1, 2, 0)],
  ['class', Buffer.of(1, 2)],
])('byte arrays differ by their %s', (_, value) => {
  expect({ value }).not.toEqual({ value: Uint8Array.of(1, 2) });
});
