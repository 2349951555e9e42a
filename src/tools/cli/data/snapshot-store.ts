/**
 * Opens a snapshot file as an MVCC store. The file has no key index, so it is first converted to LMDB in a temporary
 * directory. Memory use thus does not grow with the number of keys.
 */
import { join } from 'node:path';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { fillDatabase } from '#adapters/storage/bbolt/fill-database.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { startProgress } from '#adapters/platform/progress.ts';
import { withTemporaryDirectory } from '../temporary-files.ts';
import { withDatabase } from '#member/restore/snapshot-file.ts';

/** `activity` labels the progress bar. `workDir` replaces TMPDIR. */
export async function withSnapshotStore<T>(
  path: string,
  activity: string,
  read: (store: MvccStore) => T | Promise<T>,
  workDir?: string,
): Promise<T> {
  const progress = await startProgress(activity);
  try {
    return await withTemporaryDirectory(
      'snapshot',
      (dir) =>
        withDatabase(path, async (reader) => {
          const copy = openDatabase({ path: join(dir, 'copy.mdb'), noSync: true, noJournal: true });
          let buffer: WriteBuffer | undefined;
          try {
            await fillDatabase(reader, copy, (share) => progress.update(share));
            progress.stop();
            buffer = new WriteBuffer(copy);
            return await read(new MvccStore(buffer));
          } finally {
            buffer?.close();
            copy.close();
          }
        }),
      workDir,
    );
  } finally {
    progress.stop();
  }
}
