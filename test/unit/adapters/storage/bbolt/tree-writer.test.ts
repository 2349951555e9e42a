import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { crc32c } from '#core/base/crc32c.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { PAGE_BRANCH, PAGE_BYTES } from '#adapters/storage/bbolt/format.ts';
import { TreeWriter } from '#adapters/storage/bbolt/tree-writer.ts';
import { ETCD, lacks } from '../../../../support/needs.ts';
import { etcdToolPath } from '../../../../support/real-etcd.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

/** Long keys make branches of two children, so that few rows make a tall tree. */
const KEY_BYTES = 1500;
/** Not `key`, because etcdutl 3.7 parses that bucket's keys as revisions. */
const BUCKET = 'long-keys';

function keyOf(at: number): Uint8Array {
  return Buffer.from(String(at).padStart(KEY_BYTES, '0'));
}

/** The pages of a tree of that many rows, and its root. */
function writeTree(rows: number): { pages: Map<number, Uint8Array>; root: number | undefined } {
  const pages = new Map<number, Uint8Array>();
  let nextPage = 3;
  const sink = {
    get nextPage() {
      return nextPage;
    },
    write: (bytes: Uint8Array) => {
      pages.set(nextPage, bytes.slice());
      nextPage += bytes.length / PAGE_BYTES;
    },
  };
  const tree = new TreeWriter(sink);
  for (let at = 0; at < rows; at++) tree.add(keyOf(at), Buffer.from(`value ${at}`), 0);
  return { pages, root: tree.finish() };
}

/** How many pages are reached from `page`; fails for a branch with one child. */
function reachablePages(pages: Map<number, Uint8Array>, page: number): number {
  const bytes = pages.get(page) as Uint8Array;
  const view = new DataView(bytes.buffer);
  if (view.getUint16(8, true) !== PAGE_BRANCH) return 1;
  const children = view.getUint16(10, true);
  expect(children).toBeGreaterThan(1);
  let count = 1;
  for (let i = 0; i < children; i++) count += reachablePages(pages, Number(view.getBigUint64(16 + 16 * i + 8, true)));
  return count;
}

test('every page is part of the tree, and no branch has a single child, whatever the number of rows', () => {
  expect(writeTree(0)).toEqual({ pages: new Map(), root: undefined });
  for (let rows = 1; rows <= 70; rows++) {
    const { pages, root } = writeTree(rows);
    expect(reachablePages(pages, root as number)).toBe(pages.size);
  }
});

test.each([1, 2, 3, 5, 8, 33, 500])('a database of %i rows can be read back, also by etcdutl', (rows) => {
  const dir = tempDir('tree-writer-');
  const path = join(dir, 'db');
  const file = new NodeFileSystem().open(path, 'create');
  const writer = new DatabaseWriter(file);
  writer.beginBucket(BUCKET);
  for (let at = 0; at < rows; at++) writer.add(keyOf(at), Buffer.from(`value ${at}`));
  writer.endBucket();
  writer.beginBucket('meta');
  writer.endBucket();
  writer.finish();
  const reader = new DatabaseReader(file);
  const found = [...reader.rows(reader.buckets().get(BUCKET) as Uint8Array)];
  expect(found.map(({ value }) => Buffer.from(value).toString())).toEqual(
    Array.from({ length: rows }, (_, at) => `value ${at}`),
  );
  expect(found.every(({ key }, at) => Buffer.from(key).equals(keyOf(at)))).toBe(true);
  file.close();
  if (lacks(ETCD)) return;
  // Checks every page.
  const status = spawnSync(etcdToolPath('etcdutl'), ['snapshot', 'status', path, '-w', 'json'], { encoding: 'utf8' });
  expect([status.stderr, status.status]).toEqual(['', 0]);
  // etcdutl hashes each bucket's name and rows.
  const content = [Buffer.from(BUCKET), ...found.flatMap(({ key, value }) => [key, value]), Buffer.from('meta')];
  expect(JSON.parse(status.stdout)).toMatchObject({ hash: crc32c(0, Buffer.concat(content)) });
});

test.each([300, 1400, 2200, 4200, 5000, 10_000])(
  'values of %i bytes take less than 1.2 times their size in pages',
  (bytes) => {
    const sink = { nextPage: 0, write: (pages: Uint8Array) => void (sink.nextPage += pages.length / PAGE_BYTES) };
    const tree = new TreeWriter(sink);
    for (let at = 0; at < 1000; at++) tree.add(Buffer.from(String(at).padStart(4, '0')), new Uint8Array(bytes), 0);
    tree.finish();
    expect(sink.nextPage * PAGE_BYTES).toBeLessThan(1.2 * 1000 * bytes);
  },
);
