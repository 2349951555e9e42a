import { describe, expect, test } from 'vitest';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { decodeText } from '#adapters/config/text-encoding.ts';

const TEXT = 'name: "první"\ndata-dir: /data\n';
const UTF16LE = Buffer.from(TEXT, 'utf16le');
const UTF16BE = Buffer.from(UTF16LE).swap16();

describe('a configuration file is decoded identically from', () => {
  test.each<[string, Uint8Array]>([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16', Buffer.concat([Buffer.of(0xff, 0xfe), UTF16LE])],
    ['UTF-16, big endian', Buffer.concat([Buffer.of(0xfe, 0xff), UTF16BE])],
    ['text with CRLF line endings', Buffer.from(TEXT.replaceAll('\n', '\r\n'))],
    ['text with CR line endings', Buffer.from(TEXT.replaceAll('\n', '\r'))],
  ])('%s', (_, bytes) => {
    expect(decodeText(bytes)).toBe(TEXT);
    const command = parseCommandLine(['--config-file=x'], {}, () => bytes);
    expect(command).toMatchObject({ kind: 'run', config: { name: 'první', dataDir: '/data' }, warnings: [] });
  });
});

test.each<[string, Uint8Array, string]>([
  ['a legacy code page', Buffer.from('name: "jos\u00e9"\n', 'latin1'), 'it is not valid UTF-8'],
  ['truncated UTF-16', Buffer.of(0xff, 0xfe, 0x61), 'it is not valid UTF-16LE'],
  ['UTF-16 without a byte-order mark', Buffer.from('name: a\n', 'utf16le'), 'it holds a NUL character'],
  ['UTF-32', Buffer.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0), 'it holds a NUL character'],
])('a file in %s is refused with the cause', (_, bytes, cause) => {
  expect(parseCommandLine(['--config-file=x'], {}, () => bytes)).toEqual({
    kind: 'error',
    line: expect.stringMatching(`^--config-file x: ${cause}.*; save the file as UTF-8$`),
    exitCode: 1,
  });
});

test('an empty file and a literal U+FFFD are valid', () => {
  expect(decodeText(new Uint8Array(0))).toBe('');
  expect(decodeText(Buffer.from('# \ufffd'))).toBe('# \ufffd');
});
