/** The commands reach the backup and the program as the service does. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ObjectMissing } from '#adapters/backup/object-store.ts';
import { FolderReader, type FolderReaderOptions } from '#adapters/workers/folder-reader.ts';
import { firstClosedTo } from '#tools/cluster/service-user.ts';
import { lacks, LINUX, optional, ROOT } from '../../../support/needs.ts';
import { Folder } from './folder.ts';

const CALL = { signal: new AbortController().signal };
const ACCOUNT = { uid: 2379, gid: 2379 };

function readerOf(dir: string, options: FolderReaderOptions = {}): FolderReader {
  const reader = new FolderReader(pathToFileURL(dir).href, options);
  onTestFinished(() => reader.close());
  return reader;
}

test('a folder is listed and read through a child process', async () => {
  const folder = new Folder();
  const content = randomBytes(2_500_000);
  folder.write('large', content);
  folder.write('empty', '');
  const reader = readerOf(folder.dir);
  const listed = [];
  for await (const object of reader.list('l', CALL)) listed.push(object);
  expect(listed).toEqual([{ name: 'large', bytes: content.length }]);
  expect(content.equals(await buffer(reader.read('large', CALL)))).toBe(true);
  expect(await buffer(reader.read('empty', CALL))).toHaveLength(0);
  await expect(buffer(reader.read('missing', CALL))).rejects.toThrow(ObjectMissing);
});

test('a call that hangs fails', async () => {
  const { dir } = new Folder();
  execFileSync('mkfifo', [join(dir, 'hangs')]);
  await expect(buffer(readerOf(dir, { idleMs: 1000 }).read('hangs', CALL))).rejects.toThrow('has not responded');
});

describe.skipIf(lacks(LINUX, optional(ROOT)))('as root', () => {
  test('a copy of a backup that only root can read is read too', async () => {
    const folder = new Folder();
    folder.write('object', 'content');
    expect(String(await buffer(readerOf(folder.dir, { account: ACCOUNT }).read('object', CALL)))).toBe('content');
  });

  test('the folder that the service cannot enter is found, and its groups count', () => {
    const { dir } = new Folder();
    const closed = join(dir, 'opt');
    mkdirSync(closed);
    chmodSync(dir, 0o755);
    chmodSync(closed, 0o750);
    expect(firstClosedTo(ACCOUNT, [join(closed, 'quorate')])).toBe(closed);
    expect(firstClosedTo({ ...ACCOUNT, groups: [0] }, [join(closed, 'quorate')])).toBeUndefined();
  });
});
