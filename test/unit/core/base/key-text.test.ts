import { describe, expect, test } from 'vitest';
import { keyOfText, keyText } from '#core/base/key-text.ts';
import * as fc from '../../../support/fast-check.ts';

const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);
const text = (value: string): Uint8Array => new TextEncoder().encode(value);

/** Excludes surrogates. */
const CODE_POINT = fc.integer({ min: 0, max: 0x10ffff }).filter((point) => point < 0xd800 || point > 0xdfff);

describe('escaped keys', () => {
  test.each([
    ['/registry/pods/a', text('/registry/pods/a')],
    ['schlüssel 鍵', text('schlüssel 鍵')],
    ['a\\\\b', text('a\\b')],
    ['\\x00\\xff', bytes(0, 0xff)],
    ['a\\x0ab', text('a\nb')],
    // Bidirectional controls and invisible characters are escaped.
    ['a\\xe2\\x80\\xaeb', text('a\u202eb')],
    ['a\\xe2\\x80\\x8bb', text('a\u200bb')],
    ['<b>', text('<b>')],
  ])('%s round-trips', (line, key) => {
    expect(keyText(key)).toBe(line);
    expect(keyOfText(line)).toEqual(key);
  });

  test('round-trip for any bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (key) => {
        expect(Buffer.from(keyOfText(keyText(key))).equals(key)).toBe(true);
      }),
    );
    await fc.assert(
      fc.property(fc.array(CODE_POINT, { maxLength: 20 }), (points) => {
        const key = text(String.fromCodePoint(...points));
        expect(Buffer.from(keyOfText(keyText(key))).equals(key)).toBe(true);
      }),
    );
  });

  test('treat an incomplete or unknown escape as literal text', () => {
    expect(keyOfText('a\\')).toEqual(text('a\\'));
    expect(keyOfText('\\x4')).toEqual(text('\\x4'));
    expect(keyOfText('\\n')).toEqual(text('\\n'));
    expect(keyOfText('')).toEqual(bytes());
  });
});
