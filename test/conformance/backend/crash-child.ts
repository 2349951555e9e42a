/**
 * Commits batches to the given file until it is killed, and prints each batch's number after its commit.
 * Batch n writes n to meta/index and adds rows to every table. Batch n + KEPT deletes those rows.
 */
import { writeSync } from 'node:fs';
import { WriteBatch } from '#core/mvcc/backend.ts';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { withSmallJournal } from '../../support/databases.ts';
import { INDEX_KEY, KEPT, batchRowKey, batchRows, readIndex } from './crash-rows.ts';

const backend = withSmallJournal(openLmdbBackend({ path: process.argv[2]! }), 100_000);
const defragmentEvery = Number(process.argv[3]);

function step(n: number): void {
  if (n % defragmentEvery === 0) {
    backend.defragment((error) => {
      if (error !== undefined) throw error;
      writeSync(1, 'd\n');
      commit(n);
    });
  } else {
    commit(n);
  }
}

function commit(n: number): void {
  const batch = new WriteBatch();
  batch.put('meta', INDEX_KEY, Buffer.from(`${n}`));
  for (const table of ['cur', 'rev', 'hist'] as const) {
    for (let i = 0; i < batchRows(n); i++) {
      batch.put(table, batchRowKey(n, i), new Uint8Array((i * 37) % 3000).fill(n));
    }
    if (n > KEPT) for (let i = 0; i < batchRows(n - KEPT); i++) batch.delete(table, batchRowKey(n - KEPT, i));
  }
  backend.commit(batch, (error) => {
    if (error !== undefined) throw error;
    writeSync(1, `${n}\n`);
    step(n + 1);
  });
}

step(readIndex(backend) + 1);
