/** `snapshot restore` with a separate --wal-dir. */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { runQuorate, type CommandResult } from '../../../support/run-subcommand.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const LOG = '0000000000000000-0000000000000000.wal';

let dir: string;
let dataDir: string;
let walDir: string;

beforeEach(() => {
  dir = tempDir('restore-places-');
  dataDir = join(dir, 'data');
  walDir = join(dir, 'wal');
  const file = new NodeFileSystem().open(join(dir, 'db'), 'create');
  const writer = new DatabaseWriter(file);
  for (const name of ['key', 'meta']) {
    writer.beginBucket(name);
    if (name === 'meta') writer.add(utf8Encode('consistent_index'), new Uint8Array(8));
    writer.endBucket();
  }
  writer.finish();
  file.close();
});

function restore(...flags: readonly string[]): Promise<CommandResult> {
  const directories = ['--data-dir', dataDir, '--wal-dir', walDir];
  return runQuorate('snapshot', 'restore', join(dir, 'db'), '--skip-hash-check', ...directories, ...flags);
}

test('snapshot restore accepts a --wal-dir that contains only lost+found', async () => {
  mkdirSync(join(walDir, 'lost+found'), { recursive: true });
  expect(await restore()).toMatchObject({ exitCode: 0, error: '' });
  expect(readdirSync(walDir).sort()).toEqual([LOG, 'lost+found']);
  expect(readdirSync(dataDir)).toEqual(['member']);
});

test.each([LOG, 'notes.txt'])(
  'snapshot restore refuses a --wal-dir that holds %s, and leaves it unchanged',
  async (name) => {
    mkdirSync(walDir);
    writeFileSync(join(walDir, name), 'x');
    expect(await restore()).toMatchObject({ exitCode: 1, error: `Error: wal-dir "${walDir}" exists` });
    expect(readdirSync(walDir)).toEqual([name]);
    expect(existsSync(dataDir)).toBe(false);
  },
);

test('snapshot restore refuses a --wal-dir that is a file', async () => {
  writeFileSync(walDir, '');
  expect(await restore()).toMatchObject({ exitCode: 1, error: `Error: wal-dir "${walDir}" exists` });
});

test('an interrupted snapshot restore can be repeated if --wal-dir holds only its own partial WAL', async () => {
  const work = join(dataDir, 'restore.tmp');
  for (const made of [walDir, join(work, 'member')]) mkdirSync(made, { recursive: true });
  // The state after the WAL was renamed, and before the database is.
  writeFileSync(join(work, 'wal-dir'), walDir);
  writeFileSync(join(walDir, LOG), 'half of a log');
  writeFileSync(join(walDir, 'notes.txt'), 'x');
  expect(await restore()).toMatchObject({ exitCode: 1, error: `Error: wal-dir "${walDir}" exists` });
  rmSync(join(walDir, 'notes.txt'));
  expect(await restore()).toMatchObject({ exitCode: 0, error: '' });
  expect(readdirSync(dataDir)).toEqual(['member']);
});
