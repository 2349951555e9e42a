/** An import builds the same index rows as the writes that produced the database. */
import { expect, test } from 'vitest';
import { rangeOf } from '#core/apply/range-of.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { Reader, Table } from '#core/mvcc/backend.ts';
import { POINTERS } from '#core/mvcc/key-index.ts';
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

async function imported(live: Reader, workingBytes?: number): Promise<WriteBuffer> {
  const file = new MemoryFileSystem().open('/db', 'create');
  const writer = new DatabaseWriter(file);
  writer.beginBucket('key');
  for (const [key, value] of rowsOf(live, 'rev')) writer.add(key, value);
  writer.endBucket();
  writer.beginBucket('meta');
  writer.endBucket();
  writer.finish();
  const backend = new MemoryBackend();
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

test.each([
  ['one run', undefined],
  ['several runs', 32 * 1024],
])('an import whose index takes %s has every key, version and lease', async (_, workingBytes) => {
  const live = new WriteBuffer(new MemoryBackend());
  const store = new MvccStore(live);
  const keys = 1500;
  for (let write = 0; write < 2.5 * keys; write++) {
    const key = utf8Encode(`key ${(write * 7) % keys}`);
    const txn = store.begin();
    if (write % 11 === 0) txn.deleteRange(key, EMPTY);
    else txn.put(key, utf8Encode(`value ${write}`), BigInt(write % 7));
    txn.end();
  }
  const copy = await imported(live, workingBytes);
  for (const table of ['rev', 'cur', 'hist', 'leaseKeys'] as const)
    expect(rowsOf(copy, table), table).toEqual(rowsOf(live, table));
  const all = rangeOf(Uint8Array.of(0), Uint8Array.of(0));
  const { kvs, count } = store.range(all);
  expect(new MvccStore(copy).range(all).kvs).toEqual(kvs);
  expect(new MvccStore(copy).range({ ...all, countOnly: true }).count).toBe(count);
});
