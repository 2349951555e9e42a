import { describe, expect, test } from 'vitest';
import { headOf, hexDump, prettyJson } from '../../../src/ui/value-text.ts';
import * as fc from '../../support/fast-check.ts';

const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);
const text = (value: string): Uint8Array => new TextEncoder().encode(value);

describe('values', () => {
  test('are cut between characters', () => {
    const heads = [1, 2, 3, 4, 5, 6, 9].map((max) => Buffer.from(headOf(text('a😀b'), max)).toString());
    expect(heads).toEqual(['a', 'a', 'a', 'a', 'a😀', 'a😀b', 'a😀b']);
  });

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
