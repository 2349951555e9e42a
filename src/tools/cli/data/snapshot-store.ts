/**
 * Opens a snapshot file as an MVCC store. The file has no key index, so it is first converted to LMDB in a temporary
 * directory. Memory use thus does not grow with the number of keys.
 */
import { join } from 'node:path';
import type { MvccStore } from '#core/mvcc/store.ts';
import { BucketRows } from '#adapters/storage/bbolt/bucket-rows.ts';
import { withScratchStore } from '#adapters/storage/bbolt/scratch-store.ts';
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
        withDatabase(path, (reader) =>
          withScratchStore(
            new BucketRows(reader),
            join(dir, 'copy.mdb'),
            (share) => progress.update(share),
            (store) => {
              progress.stop();
              return read(store);
            },
          ),
        ),
      workDir,
    );
  } finally {
    progress.stop();
  }
}
