import { writeFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readBackupKey, parseEncryptionKey } from '#adapters/backup/key.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const dir = tempDir('quorate-key-', afterAll);

function keyFile(content: string): string {
  writeFileSync(join(dir, 'key'), content);
  return join(dir, 'key');
}

test('a key file of only line endings can decrypt an existing backup, but cannot encrypt', () => {
  const file = keyFile('\r\n'.repeat(16));
  expect(readBackupKey(file).bytes).toHaveLength(0);
  expect(() => parseEncryptionKey(file, readFileSync(file))).toThrow(`the key in ${file} is empty`);
});

test('a key whose 32nd byte is a newline can still encrypt', () => {
  const file = keyFile(`${'k'.repeat(31)}\n`);
  expect(parseEncryptionKey(file, readFileSync(file))).toEqual(readBackupKey(file));
});
