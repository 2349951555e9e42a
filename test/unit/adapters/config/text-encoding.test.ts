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
    ['UTF-16 without a byte-order mark', UTF16LE],
    ['UTF-16, big endian without a byte-order mark', UTF16BE],
    ['text with CRLF line endings', Buffer.from(TEXT.replaceAll('\n', '\r\n'))],
    ['text with CR line endings', Buffer.from(TEXT.replaceAll('\n', '\r'))],
  ])('%s', (_, bytes) => {
    expect(decodeText(bytes)).toBe(TEXT);
    const command = parseCommandLine(['--config-file=x'], {}, () => bytes);
    expect(command).toMatchObject({ kind: 'run', config: { name: 'první', dataDir: '/data' }, warnings: [] });
  });
});

test('a file in a legacy code page is rejected, with the line number', () => {
  const bytes = Buffer.from('data-dir: /data\rname: "jos\u00e9"\r', 'latin1');
  expect(parseCommandLine(['--config-file=x'], {}, () => bytes)).toEqual({
    kind: 'error',
    line: '--config-file x: line 2 is not UTF-8, but perhaps of a Windows code page; save the file as UTF-8',
    exitCode: 1,
  });
  expect(() => decodeText(Buffer.of(0xff, 0xfe, 0x00))).toThrow('not valid UTF-16LE');
  expect(decodeText(new Uint8Array(0))).toBe('');
});
