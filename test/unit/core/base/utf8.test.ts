import { expect, test } from 'vitest';
import { utf8Decode, utf8Encode } from '#core/base/utf8.ts';

test.each([
  ['', ''],
  ['\ufeffa', 'efbbbf61'],
  ['\ufffd', 'efbfbd'],
  ['\0é\u{10ffff}', '00c3a9f48fbfbf'],
])('%j is stored as %s, and is read back unchanged, also from shared memory', (text, hex) => {
  const bytes = utf8Encode(text);
  expect(bytes.toHex()).toBe(hex);
  const shared = new Uint8Array(new SharedArrayBuffer(1 + bytes.length)).subarray(1);
  shared.set(bytes);
  expect([utf8Decode(bytes), utf8Decode(shared)]).toEqual([text, text]);
});

test('a lone surrogate is encoded as U+FFFD', () => {
  expect(utf8Encode('\udc00a\ud800').toHex()).toBe('efbfbd61efbfbd');
});

test.each(['80', 'c080', 'eda080', 'f4908080', '61e282', 'f09080', 'efbfbdff', 'fffe6100'])('%s is invalid', (hex) => {
  expect(utf8Decode(Uint8Array.fromHex(hex))).toBeUndefined();
});
