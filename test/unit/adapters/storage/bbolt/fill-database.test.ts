/** An import builds the same index rows as the writes that produced the database. */
import { expect, test, vi } from 'vitest';
import { rangeOf } from '#core/apply/range-of.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { encodeKeyValue } from '#core/gen/mvccpb.ts';
import type { Reader, Table } from '#core/mvcc/backend.ts';
import { IndexBuilder } from '#core/mvcc/index-builder.ts';
import { POINTERS } from '#core/mvcc/key-index.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { fillDatabase } from '#adapters/storage/bbolt/fill-database.ts';
import { MemoryBackend } from '../../../../support/memory-backend.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';

function rowsOf(reader: Reader, table: Table): [Uint8Array, Uint8Array][] {
  const rows: [Uint8Array, Uint8Array][] = [];
  const cursor = reader.cursor(table);
  for (let isRow = cursor.seek(new Uint8Array(1)); isRow; isRow = cursor.next()) rows.push([cursor.key, cursor.value]);
  return rows;
}

async function imported(live: Reader, workingBytes?: number, backend = new MemoryBackend()): Promise<WriteBuffer> {
  const file = new MemoryFileSystem().open('/db', 'create');
  const writer = new DatabaseWriter(file);
  writer.beginBucket('key');
  for (const [key, value] of rowsOf(live, 'rev')) writer.add(key, value);
  writer.endBucket();
  writer.beginBucket('meta');
  writer.endBucket();
  writer.finish();
  await fillDatabase(new DatabaseReader(file), backend, undefined, workingBytes);
  return new WriteBuffer(backend);
}

test.each([0n, 7n])(
  "index rows hold the value's length after a put and after an import, with lease %i",
  async (lease) => {
    const lengths = [0, 1, 127, 128, 70_000];
    const keyOf = (length: number): Uint8Array => utf8Encode(`key ${length}`);
    const live = new WriteBuffer(new MemoryBackend());
    const store = new MvccStore(live);
    for (const extra of [3, 0]) {
      const txn = store.begin();
      for (const length of lengths) txn.put(keyOf(length), new Uint8Array(length + extra), lease);
      txn.put(utf8Encode('deleted'), utf8Encode('value'), lease);
      txn.deleteRange(utf8Encode('deleted'), EMPTY);
      txn.end();
    }
    const copy = await imported(live);
    for (const table of ['cur', 'hist'] as const) expect(rowsOf(copy, table)).toEqual(rowsOf(live, table));
    expect(lengths.map((length) => POINTERS.find(copy, keyOf(length))?.valueBytes)).toEqual(lengths);
    expect(lengths.map((length) => store.versionAt(keyOf(length), 2)?.valueBytes)).toEqual(
      lengths.map((length) => length + 3),
    );
  },
);

/** Writes, overwrites and deletes `keys` keys, most of them with a lease. */
function written(keys: number): { live: WriteBuffer; store: MvccStore } {
  const live = new WriteBuffer(new MemoryBackend());
  const store = new MvccStore(live);
  for (let write = 0; write < 2.5 * keys; write++) {
    const key = utf8Encode(`key ${(write * 7) % keys}`);
    const txn = store.begin();
    if (write % 11 === 0) txn.deleteRange(key, EMPTY);
    else txn.put(key, utf8Encode(`value ${write}`), BigInt(write % 7));
    txn.end();
  }
  return { live, store };
}

test.each([
  ['one run', undefined],
  ['several runs', 32 * 1024],
])('an import whose index takes %s has every key, version and lease', async (_, workingBytes) => {
  const { live, store } = written(1500);
  const copy = await imported(live, workingBytes);
  for (const table of ['rev', 'cur', 'hist', 'leaseKeys'] as const)
    expect(rowsOf(copy, table), table).toEqual(rowsOf(live, table));
  const all = rangeOf(Uint8Array.of(0), Uint8Array.of(0));
  const { kvs, count } = store.range(all);
  expect(new MvccStore(copy).range(all).kvs).toEqual(kvs);
  expect(new MvccStore(copy).range({ ...all, countOnly: true }).count).toBe(count);
});

test('an import bounds its commits and the runs of its index by the working memory', async () => {
  using runs = vi.spyOn(IndexBuilder.prototype, 'rows');
  const backend = new MemoryBackend();
  const commits = vi.spyOn(backend, 'commit');
  await imported(written(500).live, 32 * 1024, backend);
  expect(runs.mock.calls.length).toBeGreaterThan(2);
  // Table `rev` alone has over 80 kB, and a commit may take 2 kB.
  expect(commits.mock.calls.length).toBeGreaterThan(40);
});

test('an import fails if a commit does', async () => {
  const backend = new MemoryBackend();
  vi.spyOn(backend, 'commit').mockImplementationOnce((_, done) => done(new Error('the disk is full')));
  await expect(imported(written(10).live, undefined, backend)).rejects.toThrow('the disk is full');
});

test('an import fails at a revision beyond the limit', async () => {
  const { live } = written(10);
  const revision = 2 ** 53;
  const kv = encodeKeyValue({ key: utf8Encode('k'), createRevision: 2, modRevision: revision, version: 1 });
  live.put('rev', encodeRevision(revision, 0), kv);
  await expect(imported(live)).rejects.toThrow("above quorate's limit");
});
