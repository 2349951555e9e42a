/** Table `leaseKeys`: which keys are attached to which lease. Rows are 8-byte lease id + key, without a value. */
import { must } from '../base/assert.ts';
import { EMPTY, prefixEnd, startsWithBytes, successor } from '../base/bytes.ts';
import type { Work } from '../ports/job.ts';
import { putLeaseId } from './key-index.ts';
import type { ScanReader } from './overlay.ts';
import { ROWS } from './row-bytes.ts';
import type { Snapshot } from './snapshot.ts';

const LEASE_ID_BYTES = 8;
/** Keys read between two yields. */
const KEYS_PER_STEP = 64;

export function leaseKeyRow(lease: bigint, key: Uint8Array): Uint8Array {
  const out = ROWS.take(LEASE_ID_BYTES + key.length);
  putLeaseId(out, 0, lease);
  out.set(key, LEASE_ID_BYTES);
  return out;
}

/** The keys attached to `lease`, in key order: the first `keysMax` that sort after `after`. */
export function leaseKeysFrom(
  reader: ScanReader,
  lease: bigint,
  after: Uint8Array | undefined,
  keysMax: number,
): Uint8Array[] {
  const prefix = leaseKeyRow(lease, EMPTY);
  const keys: Uint8Array[] = [];
  const cursor = reader.cursor('leaseKeys');
  let found = cursor.seek(after === undefined ? prefix : successor(leaseKeyRow(lease, after)));
  for (; found && keys.length < keysMax && startsWithBytes(cursor.key, prefix); found = cursor.next()) {
    // subarray() of an array of up to 64 bytes moves it out of V8's heap, which takes longer than this copy.
    keys.push(ROWS.copyOf(cursor.key).subarray(LEASE_ID_BYTES));
  }
  cursor.close();
  return keys;
}

/** The smallest and the largest key attached to `lease`; undefined if there is none. */
export function leaseSpan(reader: ScanReader, lease: bigint): { first: Uint8Array; last: Uint8Array } | undefined {
  const [first] = leaseKeysFrom(reader, lease, undefined, 1);
  if (first === undefined) return undefined;
  const row = must(reader.last('leaseKeys', prefixEnd(leaseKeyRow(lease, EMPTY))), 'last key of a lease that has one');
  return { first, last: row.key.subarray(LEASE_ID_BYTES) };
}

/** All keys attached to `lease`, in the state that `pin` captures when the work begins. */
export function* leaseKeysWork(pin: () => Snapshot, lease: bigint): Work<Uint8Array[]> {
  const snapshot = pin();
  try {
    const keys: Uint8Array[] = [];
    for (let from: Uint8Array | undefined; ;) {
      const some = leaseKeysFrom(snapshot, lease, from, KEYS_PER_STEP);
      for (const key of some) keys.push(key);
      if (some.length < KEYS_PER_STEP) return keys;
      from = some.at(-1);
      yield some.length;
    }
  } finally {
    snapshot.release();
  }
}
