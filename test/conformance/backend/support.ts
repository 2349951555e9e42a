/** Helpers for the backend suite. */
import { must } from '#core/base/assert.ts';
import { compareBytes, successor } from '#core/base/bytes.ts';
import { WriteBatch } from '#core/mvcc/backend.ts';
import type { Backend, BackendView, Batch, Cursor, Table } from '#core/mvcc/backend.ts';
import { toHex } from '../../support/hex.ts';

/** Returns the backend of the current test. */
export type Subject = () => Backend;

export function bytes(...parts: (string | number | number[])[]): Uint8Array {
  return new Uint8Array(
    Buffer.concat(
      parts.map((part) => (typeof part === 'string' ? Buffer.from(part, 'latin1') : Buffer.from([part].flat()))),
    ),
  );
}

export function commit(backend: Backend, fill: (batch: WriteBatch) => void): Promise<void> {
  const batch = new WriteBatch();
  fill(batch);
  return commitBatch(backend, batch);
}

export function commitBatch(backend: Backend, batch: Batch): Promise<void> {
  return new Promise((resolve, reject) => {
    backend.commit(batch, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

export function defragment(backend: Backend): Promise<void> {
  return new Promise((resolve, reject) => {
    backend.defragment((error) => (error === undefined ? resolve() : reject(error)));
  });
}

export function withView<T>(backend: Backend, read: (view: BackendView) => T): T {
  const view = backend.view();
  try {
    return read(view);
  } finally {
    view.close();
  }
}

export type Rows = [key: string, value: string][];

/** Every row at or after `from`, as hex. */
export function scan(view: BackendView, table: Table, from: Uint8Array = new Uint8Array(1)): Rows {
  const rows: Rows = [];
  const cursor = view.cursor(table);
  for (let on = cursor.seek(from); on; on = cursor.next()) {
    const value = toHex(visitedValue(cursor));
    checkVisitedKey(cursor, from);
    rows.push([toHex(cursor.key), toHex(cursor.value)]);
    if (toHex(cursor.value) !== value)
      throw new Error(`row ${toHex(cursor.key)}: the zero-copy value ${value} differs from cursor.value`);
  }
  return rows;
}

/** Checks that zero-copy access to the key, and comparison with it, agree with `cursor.key`. */
function checkVisitedKey(cursor: Cursor, other: Uint8Array): void {
  let key: Uint8Array = other;
  cursor.visitKey({ take: (from, start, end) => (key = from.slice(start, end)) });
  const probes = [other, key, successor(key), key.subarray(0, -1)];
  const isOrdered = probes.every(
    (probe) => Math.sign(cursor.compareKey(probe)) === Math.sign(compareBytes(key, probe)),
  );
  if (!isOrdered || toHex(key) !== toHex(cursor.key))
    throw new Error(`row ${toHex(cursor.key)}: the zero-copy key is ${toHex(key)}`);
}

/** A copy of the current row's value, read through the zero-copy visitor. */
export function visitedValue(cursor: Cursor): Uint8Array {
  let value: Uint8Array | undefined;
  cursor.visitValue({ take: (from, start, end) => (value = from.slice(start, end)) });
  return must(value, 'visited value');
}

export function text(value: Uint8Array | undefined): string | undefined {
  return value === undefined ? undefined : Buffer.from(value).toString('latin1');
}

/** `length` equal bytes, then `last`. */
export function longKey(length: number, last: number, fill = 0x61): Uint8Array {
  const key = new Uint8Array(length + 1).fill(fill);
  key[length] = last;
  return key;
}
