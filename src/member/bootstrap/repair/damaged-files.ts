/**
 * Replaces a member's damaged files, and keeps them. The next repair overwrites the files that the last one has kept,
 * except for a database that may hold data that no other member has. Each change is durable on return.
 */
import { join } from 'node:path';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { VolumeSpace } from '#core/ports/volume.ts';
import { removeCompanions, removeDatabaseFiles } from '#adapters/storage/atomic-files.ts';
import {
  BUILT_SNAPSHOT_FILE,
  DAMAGED_FILE,
  DATABASE_FILE,
  REPLACED_FILE,
  keptFile,
} from '#adapters/storage/database-files.ts';
import { parseSegmentName } from '#adapters/storage/wal/format.ts';
import { replaceWal, type LockedWal, type NewLog } from '#adapters/storage/wal/replace.ts';

const WAL_SUFFIX = '.damaged';
/** A peer's state may arrive as a bbolt file, from which the database is then built. */
const COPIES_NEEDED = 2.2;

interface DatabaseFolder {
  readonly files: FileSystem;
  readonly databaseDir: string;
}

/** With `isKept` false, deletes the database and keeps an earlier damaged one. */
export function setDatabaseAside({ files, databaseDir: dir }: DatabaseFolder, isKept: boolean): void {
  const path = join(dir, DATABASE_FILE);
  if (isKept && files.exists(path)) files.rename(path, join(dir, DAMAGED_FILE));
  removeDatabaseFiles(files, dir, DATABASE_FILE);
  files.syncDir(dir);
}

/** Reverses setDatabaseAside. The database in place must be empty. */
export function putDatabaseBack({ files, databaseDir: dir }: DatabaseFolder): void {
  removeCompanions(files, dir, DATABASE_FILE);
  files.rename(join(dir, DAMAGED_FILE), join(dir, DATABASE_FILE));
  files.syncDir(dir);
}

/** Gives the database `name` a unique name, under which only an operator deletes it. Returns its new path. */
export function keepDatabase({ files, databaseDir: dir }: DatabaseFolder, name = DAMAGED_FILE): string | undefined {
  if (!files.exists(join(dir, name))) return undefined;
  const path = unusedKeptPath(files, dir);
  files.rename(join(dir, name), path);
  files.syncDir(dir);
  return path;
}

/** Like keepDatabase, for the open database, which stays in place until a snapshot replaces it. */
export function keepOpenDatabase({ files, databaseDir: dir }: DatabaseFolder): string {
  const path = unusedKeptPath(files, dir);
  files.link(join(dir, DATABASE_FILE), path);
  files.syncDir(dir);
  return path;
}

function unusedKeptPath(files: FileSystem, dir: string): string {
  let number = 1;
  while (files.exists(join(dir, keptFile(number)))) number++;
  return join(dir, keptFile(number));
}

/** Puts the file that `build` writes in the place of the database. A failed build leaves nothing behind. */
export async function replaceDatabase(
  folder: DatabaseFolder,
  isKept: boolean,
  build: (target: string) => Promise<void>,
): Promise<void> {
  const { files, databaseDir: dir } = folder;
  const [path, target] = [join(dir, DATABASE_FILE), join(dir, BUILT_SNAPSHOT_FILE)];
  removeDatabaseFiles(files, dir, BUILT_SNAPSHOT_FILE);
  try {
    await build(target);
    removeCompanions(files, dir, DATABASE_FILE);
    // Renames keep the old database without hard links and without free space.
    if (isKept && files.exists(path)) {
      files.rename(path, join(dir, REPLACED_FILE));
      files.syncDir(dir);
    }
    files.rename(target, path);
    files.syncDir(dir);
  } finally {
    settleReplacement(folder);
    removeDatabaseFiles(files, dir, BUILT_SNAPSHOT_FILE);
  }
  files.syncDir(dir);
}

/** Ends replaceDatabase, also after a crash: the old database returns unless the new one is in place. */
export function settleReplacement({ files, databaseDir: dir }: DatabaseFolder): void {
  const [path, replaced] = [join(dir, DATABASE_FILE), join(dir, REPLACED_FILE)];
  if (!files.exists(replaced)) return;
  // The new database must be durable under its name before the old one gives way.
  files.syncDir(dir);
  files.rename(replaced, files.exists(path) ? join(dir, DAMAGED_FILE) : path);
  files.syncDir(dir);
}

/** Whether a peer's state may not fit beside the database that was set aside. */
export function lacksSpaceForState({ files, databaseDir }: DatabaseFolder, volume: VolumeSpace | undefined): boolean {
  const path = join(databaseDir, DAMAGED_FILE);
  return volume !== undefined && files.exists(path) && volume.freeBytes < COPIES_NEEDED * files.sizeOf(path);
}

/** Call only once a healthy copy is on its way. */
export function deleteDamagedDatabase({ files, databaseDir }: DatabaseFolder): void {
  const path = join(databaseDir, DAMAGED_FILE);
  // A descriptor of the file may have survived the restart, and would keep its blocks allocated.
  const file = files.open(path, 'write');
  file.truncate(0);
  file.close();
  files.remove(path);
}

/** With `keepsEarlier`, the segments that an earlier repair has replaced stay too. */
export function replaceDamagedWal(wal: LockedWal, log: NewLog, keepsEarlier: boolean): void {
  const { files, walDir } = wal;
  const isReplaced = (name: string): boolean =>
    name.endsWith(WAL_SUFFIX) && parseSegmentName(name.slice(0, -WAL_SUFFIX.length)) !== undefined;
  const outdated = keepsEarlier ? [] : files.list(walDir).filter(isReplaced);
  for (const name of outdated) files.remove(join(walDir, name));
  replaceWal(wal, log, WAL_SUFFIX);
}
