import { describe, expect, test } from 'vitest';
import {
  escaped,
  fromBase64,
  hexDump,
  prefixEnd,
  prettyJson,
  successor,
  toBase64,
  unescaped,
} from '../../../src/ui/bytes.ts';
import * as fc from '../../support/fast-check.ts';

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
    expect(escaped(key)).toBe(line);
    expect(unescaped(line)).toEqual(key);
  });

  test('round-trip for any bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (key) => {
        expect(Buffer.from(unescaped(escaped(key))).equals(key)).toBe(true);
      }),
    );
    await fc.assert(
      fc.property(fc.array(CODE_POINT, { maxLength: 20 }), (points) => {
        const key = text(String.fromCodePoint(...points));
        expect(Buffer.from(unescaped(escaped(key))).equals(key)).toBe(true);
      }),
    );
  });

  test('treat an incomplete or unknown escape as literal text', () => {
    expect(unescaped('a\\')).toEqual(text('a\\'));
    expect(unescaped('\\x4')).toEqual(text('\\x4'));
    expect(unescaped('\\n')).toEqual(text('\\n'));
    expect(unescaped('')).toEqual(bytes());
  });
});

describe('key helpers', () => {
  test('prefixEnd increments the last byte below 0xff', () => {
    expect(prefixEnd(text('ab'))).toEqual(text('ac'));
    expect(prefixEnd(bytes(1, 0xff, 0xff))).toEqual(bytes(2));
    expect(prefixEnd(bytes(0xff, 0xff))).toEqual(bytes(0));
    expect(prefixEnd(bytes())).toEqual(bytes(0));
  });

  test('successor appends a zero byte', () => {
    expect(successor(bytes(1, 2))).toEqual(bytes(1, 2, 0));
    expect(successor(bytes())).toEqual(bytes(0));
  });

  test('base64 round-trips', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (value) => {
        expect(toBase64(value)).toBe(Buffer.from(value).toString('base64'));
        expect(Buffer.from(fromBase64(toBase64(value))).equals(value)).toBe(true);
      }),
    );
  });
});

describe('values', () => {
  test('are shown as a hex dump', () => {
    expect(hexDump(text('0123456789abcdefXY\n'))).toBe(
      [
        '00000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 66  0123456789abcdef',
        '00000010  58 59 0a                                          XY.',
      ].join('\n'),
    );
    expect(hexDump(bytes())).toBe('');
  });

  test('are shown as indented JSON in which only whitespace changes', async () => {
    const json = '{"a":[1,2.50,{"b":"x, {y}: \\"z\\""}],"id":12345678901234567890,"e":{},"f":[],"g":null}';
    expect(prettyJson(json)).toBe(
      [
        '{',
        '  "a": [',
        '    1,',
        '    2.50,',
        '    {',
        '      "b": "x, {y}: \\"z\\""',
        '    }',
        '  ],',
        '  "id": 12345678901234567890,',
        '  "e": {},',
        '  "f": [],',
        '  "g": null',
        '}',
      ].join('\n'),
    );
    await fc.assert(
      fc.property(fc.object(), (value) => {
        const compact = JSON.stringify(value);
        expect(JSON.parse(prettyJson(compact) ?? '')).toEqual(JSON.parse(compact));
      }),
    );
  });

  test('are not formatted as JSON unless they are a valid object or array', () => {
    expect(prettyJson('{"a":')).toBeUndefined();
    expect(prettyJson('{a:1}')).toBeUndefined();
    expect(prettyJson('12')).toBeUndefined();
    expect(prettyJson('plain')).toBeUndefined();
  });
});
