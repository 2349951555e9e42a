/** Reads the applied index of a bbolt database. */
import { getUint64BE } from '../base/bytes.ts';
import { APPLIED } from '../mvcc/meta.ts';
import { DatabaseError, type DatabaseReader } from '../storage/bbolt/database-reader.ts';

/** Returns 0 if no entry has been applied. Throws DatabaseError. */
export function appliedIndexOf(reader: DatabaseReader): number {
  const meta = reader.buckets().get('meta');
  if (meta === undefined) throw new DatabaseError('not a database of etcd');
  for (const { key, value } of reader.rows(meta)) {
    if (Buffer.from(key).toString('latin1') !== APPLIED.index) continue;
    if (value.length === 8) return getUint64BE(value, 0);
    throw new DatabaseError(`an index of ${value.length} bytes`);
  }
  return 0;
}
