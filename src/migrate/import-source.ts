/** Fills a new database from either kind of source file. */
import type { Backend } from '../mvcc/backend.ts';
import type { FileSystem } from '../ports/file-system.ts';
import { DatabaseReader } from '../storage/bbolt/database-reader.ts';
import { fillDatabase, fillTables, type FillProgress } from '../storage/bbolt/fill-database.ts';
import { Format1Rows } from './format-1-file.ts';

export interface ImportSource {
  /** Path of the database to convert. It must not change during the import. */
  readonly source: string;
  /** The source is quorate's database in storage format 1. Default: it is a bbolt database. */
  readonly isFormat1?: boolean | undefined;
}

export async function fillFromSource(
  files: FileSystem,
  { source, isFormat1 }: ImportSource,
  backend: Backend,
  onProgress: FillProgress,
): Promise<void> {
  const opened = isFormat1 === true ? new Format1Rows(source) : files.open(source, 'read');
  try {
    if (opened instanceof Format1Rows) await fillTables(opened, backend, onProgress);
    else await fillDatabase(new DatabaseReader(opened), backend, onProgress);
  } finally {
    opened.close();
  }
}
