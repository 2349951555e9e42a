/** `hashkv`: computes, from a database file, the hash that the HashKV RPC would return. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fillDatabase } from '../../storage/bbolt/fill-database.ts';
import { MvccStore } from '../../mvcc/store.ts';
import { WriteBuffer } from '../../mvcc/write-buffer.ts';
import { openDatabase } from '../../storage/database/open.ts';
import { startProgress } from '../progress.ts';
import type { Fact } from '../write-out.ts';
import { withDatabase } from './snapshot-file.ts';

/** Rows hashed per step. */
const UNITS = 10_000;

export interface OfflineHashKv {
  readonly hash: number;
  readonly hashRevision: number;
  readonly compactRevision: number;
}

/**
 * `revision` 0 means the current one. The hash depends on which versions of a key are the newest, so the database is
 * first converted to LMDB in a temporary directory. Memory use thus does not grow with the number of keys.
 */
export async function offlineHashKv(path: string, revision: number): Promise<OfflineHashKv> {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-hashkv-'));
  const progress = await startProgress('Hashing');
  try {
    return await withDatabase(path, async (reader) => {
      const copy = openDatabase({ path: join(dir, 'copy.mdb'), noSync: true, noJournal: true });
      try {
        await fillDatabase(reader, copy, (share) => progress.update(share));
        return hashOf(new WriteBuffer(copy), revision);
      } finally {
        copy.close();
      }
    });
  } finally {
    progress.stop();
    rmSync(dir, { recursive: true, force: true });
  }
}

function hashOf(buffer: WriteBuffer, revision: number): OfflineHashKv {
  const job = new MvccStore(buffer).hashKvJob(revision);
  try {
    while (!job.step(UNITS));
    const { hash, hashRevision, compactRevision } = job.result();
    return { hash, hashRevision, compactRevision };
  } finally {
    job.close();
    buffer.close();
  }
}

export function hashKvFacts({ hash, hashRevision, compactRevision }: OfflineHashKv): Fact[] {
  return [
    { json: 'hash', field: 'Hash', column: 'hash', value: hash },
    { json: 'hashRevision', field: 'Hash revision', column: 'hash revision', value: hashRevision },
    { json: 'compactRevision', field: 'Compact revision', column: 'compact revision', value: compactRevision },
  ];
}
