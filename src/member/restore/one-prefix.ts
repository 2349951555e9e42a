/**
 * Selects the rows for a restore of one prefix: the current version of each of its keys, and their leases. Other keys,
 * earlier versions, users, roles and alarms never reach the new database, not even its free pages.
 */
import { EMPTY, equalBytes, startsWithBytes } from '#core/base/bytes.ts';
import { keyText } from '#core/base/key-text.ts';
import { rangeOf } from '#core/apply/range-of.ts';
import { decodeLease } from '#core/gen/leasepb.ts';
import { steppedBy } from '#core/mvcc/backend.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import { BucketRows } from '#adapters/storage/bbolt/bucket-rows.ts';
import type { DatabaseReader, DatabaseRow } from '#adapters/storage/bbolt/database-reader.ts';
import type { FillProgress, SourceRows } from '#adapters/storage/bbolt/fill-database.ts';
import { withScratchStore } from '#adapters/storage/bbolt/scratch-store.ts';
import { VersionRow } from '#adapters/storage/bbolt/version-row.ts';

/** Must see the buckets in the order of their names, in which keys precede leases. */
export type RowFilter = (bucket: string, row: DatabaseRow) => boolean;

/** They describe the new cluster, and hold no client's data. */
const KEPT_BUCKETS: ReadonlySet<string> = new Set(['cluster', 'members', 'meta']);

/** `path`: for a temporary index of the prefix. Rejects if the prefix has no keys. */
export function withPrefixFilter(
  reader: DatabaseReader,
  prefix: Uint8Array,
  path: string,
  onProgress: FillProgress,
  body: (filter: RowFilter) => Promise<void>,
): Promise<void> {
  return withScratchStore(versionsUnder(reader, prefix), path, onProgress, (store) => {
    if (store.keyCount === 0)
      throw new Error(`the state to restore has no keys under ${keyText(prefix)}: check --prefix`);
    return body(currentRows(store, prefix));
  });
}

function versionsUnder(reader: DatabaseReader, prefix: Uint8Array): SourceRows {
  const rows = new BucketRows(reader);
  const version = new VersionRow();
  const next = (): boolean => {
    while (rows.next()) if (rows.table === 'rev' && startsWithBytes(userKey(version, rows), prefix)) return true;
    return false;
  };
  return Object.defineProperty(steppedBy(rows, next), 'doneShare', { get: () => rows.doneShare }) as SourceRows;
}

function currentRows(store: MvccStore, prefix: Uint8Array): RowFilter {
  const version = new VersionRow();
  const leases = new Set<bigint>();
  return (bucket, row) => {
    if (bucket === 'lease') return leases.has(decodeLease(row.value).ID);
    if (bucket !== 'key') return KEPT_BUCKETS.has(bucket);
    const key = userKey(version, row);
    if (!startsWithBytes(key, prefix)) return false;
    const [current] = store.range(rangeOf(key, EMPTY)).kvs;
    if (current === undefined || !equalBytes(current, row.value)) return false;
    leases.add(version.lease);
    return true;
  };
}

/** Leaves the row's fields in `version`. */
function userKey(version: VersionRow, { key, value }: DatabaseRow): Uint8Array {
  version.readRow(key, value);
  return value.subarray(version.keyStart, version.keyEnd);
}
