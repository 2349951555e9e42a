/** Reads the applied position of a bbolt database. */
import { getUint64BE } from '#core/base/bytes.ts';
import { APPLIED } from '#core/mvcc/meta.ts';
import { DatabaseError, type DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';

/** Returns 0 if no entry has been applied. Throws DatabaseError. */
export function appliedIndexOf(reader: DatabaseReader): number {
  return metaNumber(reader, APPLIED.index, 'an index');
}

/** Returns 0 if the database has no term, as up to etcd 3.4. Throws DatabaseError. */
export function appliedTermOf(reader: DatabaseReader): number {
  return metaNumber(reader, APPLIED.term, 'a term');
}

function metaNumber(reader: DatabaseReader, name: string, what: string): number {
  const meta = reader.buckets().get('meta');
  if (meta === undefined) throw new DatabaseError('not a database of etcd');
  for (const { key, value } of reader.rows(meta)) {
    if (Buffer.from(key).toString('latin1') !== name) continue;
    if (value.length === 8) return getUint64BE(value, 0);
    throw new DatabaseError(`${what} of ${value.length} bytes`);
  }
  return 0;
}
