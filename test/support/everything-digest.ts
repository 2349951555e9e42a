import { createHash } from 'node:crypto';
import type { Everything } from './rich-data.ts';

/** A compact digest of all client-visible state, to be stored and compared with later releases. */
export function digestOf({ revision, kvs, hash, history, leases, alarms, auth }: Everything): object {
  const text = JSON.stringify({ kvs, history, leases, auth }, (_name, value: unknown) =>
    typeof value === 'bigint' ? String(value) : value,
  );
  return {
    revision: Number(revision),
    hash: hash.hash,
    compactRevision: Number(hash.compact_revision),
    keys: (kvs as unknown[]).length,
    events: (history as unknown[]).length,
    leases: leases.length,
    alarms,
    sha256: createHash('sha256').update(text).digest('hex'),
  };
}
