/** How openLmdbBackend handles the files that it finds on disk. */
import { chmodSync, readFileSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { WriteBatch } from '#core/mvcc/backend.ts';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import type { LmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { auditPages } from '#adapters/storage/lmdb/page-audit.ts';
import { commit, commitBatch, defragment, withView } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

let dir: string;
let path: string;
beforeEach(() => {
  dir = tempDir('quorate-open-');
  path = join(dir, 'data.mdb');
});

async function fill(backend: LmdbBackend, rows: number, valueBytes: number): Promise<void> {
  await commit(backend, (batch) => {
    for (let i = 0; i < rows; i++) batch.put('rev', Buffer.from(`key ${i}`), new Uint8Array(valueBytes).fill(i));
  });
}

describe('files', () => {
  test('the directory has mode 0700 and the files 0600, and commits create or delete no file', async () => {
    path = join(dir, 'member', 'snap', 'data.mdb');
    const backend = openLmdbBackend({ path });
    const names = ['data.mdb', 'data.mdb-lock'];
    expect(readdirSync(join(dir, 'member', 'snap')).sort()).toEqual(names);
    expect(statSync(join(dir, 'member', 'snap')).mode & 0o777).toBe(0o700);
    for (let round = 0; round < 3; round++) {
      await fill(backend, 100, 100);
      expect(readdirSync(join(dir, 'member', 'snap')).sort()).toEqual(names);
    }
    await defragment(backend);
    expect(readdirSync(join(dir, 'member', 'snap')).sort()).toEqual(names);
    for (const name of names) expect(statSync(join(dir, 'member', 'snap', name)).mode & 0o777).toBe(0o600);
    backend.close();
  });

  test('temporary files left by a crash are removed', async () => {
    const backend = openLmdbBackend({ path });
    await fill(backend, 10, 10);
    backend.close();
    writeFileSync(`${path}.tmp`, readFileSync(path));
    writeFileSync(`${path}.tmp-lock`, 'x');
    openLmdbBackend({ path }).close();
    expect(readdirSync(dir).sort()).toEqual(['data.mdb', 'data.mdb-lock']);
  });

  test('a crash before the first file was renamed leaves an empty store', () => {
    writeFileSync(`${path}.tmp`, new Uint8Array(5000));
    const backend = openLmdbBackend({ path });
    withView(backend, (view) => expect(view.last('rev')).toBeUndefined());
    backend.close();
  });
});

describe('a damaged or foreign file is rejected with its path in the error', () => {
  const cases: [name: string, damage: (bytes: Buffer) => Buffer, reason: RegExp][] = [
    ['empty', () => Buffer.alloc(0), /has fewer than 192 bytes/],
    ['half a meta page', (bytes) => bytes.subarray(0, 100), /has fewer than 192 bytes/],
    ['one meta page', (bytes) => bytes.subarray(0, 4096), /has fewer than 4288 bytes/],
    ['text', () => Buffer.from('not a database\n'.repeat(1000)), /not an LMDB file/],
    ['zeros', (bytes) => Buffer.alloc(bytes.length), /not an LMDB file/],
    ['second meta page overwritten', (bytes) => bytes.fill(0, 4096, 8192), /second meta page/],
    ['another format', (bytes) => bytes.fill(1, 28, 29), /version 1, not 2/],
    ['truncated', (bytes) => bytes.subarray(0, bytes.length >> 1), /of \d+ bytes/],
    ['last page missing', (bytes) => bytes.subarray(0, bytes.length - 4096), /of \d+ bytes/],
  ];
  test.each(cases)('%s', async (_name, damage, reason) => {
    const backend = openLmdbBackend({ path });
    await fill(backend, 500, 3000);
    backend.close();
    writeFileSync(path, damage(readFileSync(path)));
    expect(() => openLmdbBackend({ path })).toThrow(reason);
    expect(() => openLmdbBackend({ path })).toThrow(path);
  });

  test('a path whose parent directory is a regular file', () => {
    writeFileSync(join(dir, 'file'), '');
    expect(() => openLmdbBackend({ path: join(dir, 'file', 'data.mdb') })).toThrow(join(dir, 'file'));
  });
});

test('a file whose trailing free pages were truncated opens and accepts commits', async () => {
  const backend = openLmdbBackend({ path });
  await fill(backend, 500, 3000);
  await commit(backend, (batch) => {
    for (let i = 0; i < 500; i++) batch.delete('rev', Buffer.from(`key ${i}`));
  });
  // The pages that the newest commits use move to the front as those there become free.
  for (let round = 0; round < 5; round++) await fill(backend, 1, 1);
  backend.close();
  const { lastPage, pageBytes, free, leaked, faults } = auditPages(path);
  expect({ leaked, faults }).toEqual({ leaked: 0, faults: [] });
  expect(free).toBeGreaterThan(300);
  const usedEnd = lastUsedPage(path, lastPage, pageBytes);
  expect(usedEnd).toBeLessThan(lastPage);
  truncateSync(path, (usedEnd + 1) * pageBytes);
  const again = openLmdbBackend({ path });
  await fill(again, 800, 3000);
  withView(again, (view) => expect(view.get('rev', Buffer.from('key 799'))?.length).toBe(3000));
  again.close();
});

/** Finds it by truncating pages until the audit fails. */
function lastUsedPage(file: string, lastPage: number, pageBytes: number): number {
  const copy = `${file}.copy`;
  writeFileSync(copy, readFileSync(file));
  let last = lastPage;
  while (last > 0) {
    truncateSync(copy, last * pageBytes);
    if (auditPages(copy).faults.length > 0) break;
    last--;
  }
  rmSync(copy);
  return last;
}

test('open views are counted, and the backend refuses to close while one is open', () => {
  const backend = openLmdbBackend({ path });
  const [first, second] = [backend.view(), backend.view()];
  expect(backend.openViews()).toBe(2);
  first.close();
  expect(() => backend.close()).toThrow(/open views/);
  second.close();
  expect(backend.openViews()).toBe(0);
  backend.close();
});

test('a thousand views can be open at once', async () => {
  const backend = openLmdbBackend({ path });
  await fill(backend, 1, 1);
  const views = Array.from({ length: 1000 }, () => backend.view());
  for (const view of views) expect(view.get('rev', Buffer.from('key 0'))?.length).toBe(1);
  for (const view of views) view.close();
  backend.close();
});

test('a defragmentation that fails leaves the store as it was', async () => {
  const backend = openLmdbBackend({ path });
  await fill(backend, 500, 1000);
  if (process.getuid?.() === 0) writeFileSync(`${path}.tmp`, 'in the way');
  else chmodSync(dir, 0o500);
  await expect(defragment(backend)).rejects.toThrow(path);
  chmodSync(dir, 0o700);
  await fill(backend, 600, 1000);
  await defragment(backend);
  withView(backend, (view) => expect(view.get('rev', Buffer.from('key 599'))?.length).toBe(1000));
  backend.close();
});

test('an aborted defragmentation lets commits continue, and never replaces the file', async () => {
  const backend = openLmdbBackend({ path });
  for (let round = 0; round < 5; round++) await fill(backend, 5000, 1000);
  const { ino } = statSync(path);
  expect(backend.abortDefragment()).toBe(false);
  let isOver = false;
  const outcome = defragment(backend).then(
    () => 'done',
    (error: unknown) => {
      isOver = true;
      return String(error);
    },
  );
  expect(backend.abortDefragment()).toBe(true);
  let commits = 0;
  while (!isOver || commits < 2) {
    await commit(backend, (batch) => batch.put('cur', Buffer.from(`during ${commits}`), new Uint8Array(1000)));
    commits++;
  }
  expect(await outcome).toContain('the writes during the defragmentation exceeded the write buffer');
  expect(statSync(path).ino).toBe(ino);
  expect(readdirSync(dir).sort()).toEqual(['data.mdb', 'data.mdb-lock']);
  await defragment(backend);
  expect(statSync(path).ino).not.toBe(ino);
  backend.close();
  const again = openLmdbBackend({ path });
  withView(again, (view) => {
    for (let i = 0; i < commits; i++) expect(view.get('cur', Buffer.from(`during ${i}`))?.length).toBe(1000);
    expect(view.get('rev', Buffer.from('key 4999'))?.length).toBe(1000);
  });
  again.close();
});

test('an empty batch commits successfully', async () => {
  const backend = openLmdbBackend({ path });
  await fill(backend, 1, 1);
  await commitBatch(backend, new WriteBatch());
  withView(backend, (view) => expect(view.get('rev', Buffer.from('key 0'))?.length).toBe(1));
  backend.close();
});
