/** The temporary directories of a restore. They are inside the data directory, which may be a mount point. */
import { lstatSync, rmSync } from 'node:fs';
import { join } from 'node:path';

/** Holds the new `member` directory until it is complete. */
export const UNFINISHED = 'restore.tmp';
/** Holds the downloaded snapshot while the backup's log is applied to it. */
export const BACKUP_WORK = 'backup.tmp';

/** A restore that is killed leaves these behind, even after its final rename. */
export function removeRestoreWork(dataDir: string): void {
  for (const path of [join(dataDir, UNFINISHED), join(dataDir, BACKUP_WORK)]) {
    // A plain file of that name is the operator's.
    if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true) rmSync(path, { recursive: true });
  }
}
