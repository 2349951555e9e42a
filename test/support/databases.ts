/** Databases of format 2 whose journal is so small that a few rows fill a generation and checkpoint it. */
import type { StoredBackend } from '#core/mvcc/backend.ts';
import { Database } from '#adapters/storage/database/database.ts';
import { LmdbBackend, openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';

export function withSmallJournal(file: StoredBackend, generationBytes = 30_000, pageBytes = 4096): Database {
  return new Database(file, { pageBytes, journalLimits: () => ({ generationBytes, checkpointRowsMin: 3 }) });
}

export function openSmallDatabase(path: string, generationBytes?: number): Database {
  return withSmallJournal(openLmdbBackend({ path, noSync: true }), generationBytes);
}

export function lmdbOf({ file }: Database): LmdbBackend {
  if (!(file instanceof LmdbBackend)) throw new Error('the database is not stored in LMDB');
  return file;
}
