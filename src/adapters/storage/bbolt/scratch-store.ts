/** Gives rows in etcd's format a key index. It is on disk, so memory use does not grow with the number of keys. */
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { openDatabase } from '../database/open.ts';
import { fillTables, type FillProgress, type SourceRows } from './fill-database.ts';

/** The caller removes the files at `path`. */
export async function withScratchStore<T>(
  rows: SourceRows,
  path: string,
  onProgress: FillProgress,
  read: (store: MvccStore) => T | Promise<T>,
): Promise<T> {
  const copy = openDatabase({ path, noSync: true, noJournal: true });
  let buffer: WriteBuffer | undefined;
  try {
    await fillTables(rows, copy, onProgress);
    buffer = new WriteBuffer(copy);
    return await read(new MvccStore(buffer));
  } finally {
    buffer?.close();
    copy.close();
  }
}
