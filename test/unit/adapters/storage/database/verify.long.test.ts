/** A verification finds any change of a byte that matters, and outdated or misplaced pages, whose checksums are valid. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { WriteBatch, type Table } from '#core/mvcc/backend.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { runToEnd } from '#core/ports/job.ts';
import { commit } from '#adapters/storage/bbolt/fill-database.ts';
import { verifyFile } from '#adapters/storage/database/verify.ts';
import { openSmallDatabase } from '../../../../support/databases.ts';
import { PAGE_BYTES, flipBit, lmdbPages, overwrite, zeroBlock, type Page } from '../../../../support/file-damage.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

const dir = tempDir('verify-', afterAll);
const [intact, copy] = [join(dir, 'intact.mdb'), join(dir, 'copy.mdb')];
/** The file after each commit but the last. */
const earlier: Buffer[] = [];
let pages: Page[];

beforeAll(async () => {
  const random = new SeededRandom(1);
  const database = openSmallDatabase(intact, 20_000);
  const buffer = new WriteBuffer(database);
  const store = new MvccStore(buffer);
  for (let round = 0; round < 30; round++) {
    earlier.push(readFileSync(intact));
    for (let at = 0; at < 30; at++) {
      const txn = store.begin();
      const key = utf8Encode(`/key/${random.below(500)}`);
      if (at % 10 === 0) txn.deleteRange(key, new Uint8Array(0));
      else txn.put(key, new Uint8Array(random.below(1500)).fill(round + 1), BigInt(at % 3));
      txn.end();
    }
    buffer.put('lease', utf8Encode('lease'), Uint8Array.of(round));
    await commit(database, buffer.beginFlush() ?? new WriteBatch());
    buffer.endFlush();
  }
  buffer.close();
  database.close();
  pages = lmdbPages(intact);
});

function findingAfter(damage: (path: string) => void): unknown {
  copyFileSync(intact, copy);
  damage(copy);
  return runToEnd(verifyFile(copy));
}

/** Every 7th page, and one of each kind and table. */
const somePages = (): Page[] =>
  pages.filter(
    (page, at) => at % 7 === 0 || page === pages.find(({ table, kind }) => table === page.table && kind === page.kind),
  );

test('verification finds nothing in an intact file', () => {
  expect(pages.length).toBeGreaterThan(100);
  expect(findingAfter(() => {})).toBeUndefined();
});

test('verification finds a zeroed page, and reports the revisions as sound only if it is an index page', () => {
  for (const { offset, table, kind } of somePages()) {
    const isIndex = ['cur', 'hist', 'runs', 'leaseKeys'].includes(table);
    const expected = table === '' || table === 'journal' ? { file: 'database' } : { areRevisionsSound: isIndex };
    expect(
      findingAfter((path) => zeroBlock(path, offset)),
      `${kind} of ${table}`,
    ).toMatchObject(expected);
  }
});

test('verification finds a flipped bit in a block', () => {
  const random = new SeededRandom(2);
  for (const { offset, length, table } of somePages().filter(({ kind, table }) => kind === 'value' && table !== '')) {
    const at = offset + 24 + random.below(length - 24);
    expect(
      findingAfter((path) => flipBit(path, at, random.below(8))),
      `${table} at ${at}`,
    ).toBeDefined();
  }
});

test('no flipped bit in the structure makes the verification throw or hang', () => {
  const random = new SeededRandom(3);
  const structure = pages.filter(({ kind }) => kind !== 'value');
  const findings = Array.from({ length: 150 }, () => {
    const { offset } = structure[random.below(structure.length)] as Page;
    const at = offset + (random.below(2) === 0 ? random.below(60) : PAGE_BYTES - 1 - random.below(200));
    return findingAfter((path) => flipBit(path, at, random.below(8)));
  });
  // The other flips hit unused bytes.
  expect(findings.filter((finding) => finding !== undefined).length).toBeGreaterThan(50);
});

test('verification finds a write that never reached the disk', () => {
  let tried = 0;
  for (const { offset, length, bytes, table, kind } of pages.filter((page) => !page.kind.endsWith('meta'))) {
    const stale = earlier
      .map((file) => file.subarray(offset, offset + length))
      .findLast((old) => old.length === length && !old.equals(bytes));
    if (stale === undefined || stale.every((byte) => byte === 0)) continue;
    tried++;
    expect(
      findingAfter((path) => overwrite(path, offset, stale)),
      `${kind} of "${table}" at ${offset}`,
    ).toBeDefined();
  }
  expect(tried).toBeGreaterThan(20);
});

test('verification finds an older version of a block, even with the right bounds and page number', () => {
  const current = pages.find(({ table }) => table === 'lease') as Page;
  const older = lmdbPagesOf(earlier.at(-1) as Buffer).find(({ table }) => table === 'lease') as Page;
  expect(findingAfter((path) => overwrite(path, current.offset + 24, older.bytes.subarray(24)))).toMatchObject({
    fault: expect.stringContaining('table lease: a block is outdated') as unknown,
  });
});

function lmdbPagesOf(file: Buffer): Page[] {
  const path = join(dir, 'earlier.mdb');
  writeFileSync(path, file);
  return lmdbPages(path);
}

test('verification finds a page that was written at the wrong offset', () => {
  const random = new SeededRandom(4);
  for (const { offset, table, kind } of somePages()) {
    const other = pages.filter((page) => page.offset !== offset && !page.kind.endsWith('meta'));
    const { bytes } = other[random.below(other.length)] as Page;
    expect(
      findingAfter((path) => overwrite(path, offset, bytes.subarray(0, PAGE_BYTES))),
      `${kind} of ${table}`,
    ).toBeDefined();
  }
});

test.each<Table>(['cur', 'hist', 'runs', 'leaseKeys'])(
  'verification finds a wrong row in %s, although its checksums are valid',
  async (table) => {
    copyFileSync(intact, copy);
    const database = openSmallDatabase(copy);
    const [view, batch] = [database.view(), new WriteBatch()];
    batch.delete(table, view.last(table)?.key as Uint8Array);
    view.close();
    await commit(database, batch);
    database.close();
    expect(runToEnd(verifyFile(copy))).toMatchObject({
      fault: expect.stringContaining('does not match the revisions') as unknown,
      areRevisionsSound: true,
    });
  },
);
