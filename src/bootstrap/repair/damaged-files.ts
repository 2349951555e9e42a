/** Replaces a stopped member's damaged files. The most recent damaged database and WAL are kept for inspection. */
import { join } from 'node:path';
import type { FileSystem } from '../../ports/file-system.ts';
import type { VolumeSpace } from '../../ports/volume.ts';
import { removeWithPrefix } from '../../storage/atomic-files.ts';
import { DAMAGED_FILE, DATABASE_FILE } from '../../storage/database-files.ts';
import { replaceWal, type LockedWal, type NewLog } from '../../storage/wal/replace.ts';

const WAL_SUFFIX = '.damaged';
/** A peer's state may arrive as a bbolt file, from which the database is then built. */
const COPIES_NEEDED = 2.2;

/** Durable on return. With `isKept` false, deletes the database and keeps an earlier damaged one. */
export function setDatabaseAside(files: FileSystem, dir: string, isKept: boolean): void {
  const path = join(dir, DATABASE_FILE);
  if (isKept && files.exists(path)) files.rename(path, join(dir, DAMAGED_FILE));
  removeWithPrefix(files, dir, DATABASE_FILE);
  files.syncDir(dir);
}

/** Deletes the damaged database if its replacement would not fit beside it. Call only once a healthy copy is on its way. */
export function makeSpaceForState(files: FileSystem, dir: string, volume: VolumeSpace | undefined): boolean {
  const path = join(dir, DAMAGED_FILE);
  if (volume === undefined || !files.exists(path) || volume.freeBytes >= COPIES_NEEDED * files.sizeOf(path))
    return false;
  // A descriptor of the file may have survived the restart, and would keep its blocks allocated.
  const file = files.open(path, 'write');
  file.truncate(0);
  file.close();
  files.remove(path);
  return true;
}

export function replaceDamagedWal(wal: LockedWal, log: NewLog): void {
  const { files, walDir } = wal;
  for (const name of files.list(walDir)) if (name.endsWith(WAL_SUFFIX)) files.remove(join(walDir, name));
  replaceWal(wal, log, WAL_SUFFIX);
}
