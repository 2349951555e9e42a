/** `hashkv`: computes, from a database file, the hash that the HashKV RPC would return. */
import type { MvccStore } from '../../mvcc/store.ts';
import type { Fact } from '../write-out.ts';
import { withSnapshotStore } from './snapshot-store.ts';

/** Rows hashed per step. */
const UNITS = 10_000;

export interface OfflineHashKv {
  readonly hash: number;
  readonly hashRevision: number;
  readonly compactRevision: number;
}

/** `revision` 0 means the current one. */
export function offlineHashKv(path: string, revision: number): Promise<OfflineHashKv> {
  return withSnapshotStore(path, 'Hashing', (store) => hashOf(store, revision));
}

function hashOf(store: MvccStore, revision: number): OfflineHashKv {
  const job = store.hashKvJob(revision);
  try {
    while (!job.step(UNITS));
    const { hash, hashRevision, compactRevision } = job.result();
    return { hash, hashRevision, compactRevision };
  } finally {
    job.close();
  }
}

export function hashKvFacts({ hash, hashRevision, compactRevision }: OfflineHashKv): Fact[] {
  return [
    { json: 'hash', field: 'Hash', column: 'hash', value: hash },
    { json: 'hashRevision', field: 'Hash revision', column: 'hash revision', value: hashRevision },
    { json: 'compactRevision', field: 'Compact revision', column: 'compact revision', value: compactRevision },
  ];
}
