/** `hashkv`: computes, from stored data, the hash that the HashKV RPC would return. */
import type { MvccStore } from '#core/mvcc/store.ts';
import { workOf, type Work } from '#core/ports/job.ts';
import type { Fact } from '../write-out.ts';

/** Rows hashed per step. */
const UNITS = 10_000;

/** `revision` 0 means the current one. */
export function* hashKvFacts(store: MvccStore, revision: number): Work<Fact[]> {
  const { hash, hashRevision, compactRevision } = yield* workOf(store.hashKvJob(revision), UNITS);
  return [
    { json: 'hash', field: 'Hash', column: 'hash', value: hash },
    { json: 'hashRevision', field: 'Hash revision', column: 'hash revision', value: hashRevision },
    { json: 'compactRevision', field: 'Compact revision', column: 'compact revision', value: compactRevision },
  ];
}
