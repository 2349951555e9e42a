/**
 * The lock that protects the name `member`. A restore creates or replaces that directory, so no lock inside it can.
 *
 * Linux grants an exclusive F_OFD_SETLK lock only on a descriptor that is open for writing, which rules out the data
 * directory itself. The lock is therefore a file that its holder removes, so that an empty directory stays empty.
 * A file that a killed holder leaves behind is not locked, and the next holder removes it.
 */
import { closeSync, constants, fstatSync, lstatSync, mkdirSync, openSync, rmdirSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { tryLockFile } from '#adapters/platform/file-lock.ts';
import { cannotLock, inUse } from '#adapters/storage/directory-lock.ts';
import { UnwritableDirectoryError } from './start-lock.ts';

export const OUTER_LOCK_FILE = 'start.lock';
const DIR_MODE = 0o700;
const FILE_MODE = 0o600;
const CANNOT_CREATE: ReadonlySet<unknown> = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'EDQUOT']);

/**
 * Creates `dataDir` if it is missing. Throws DirectoryInUseError if another process holds the lock. The returned
 * function releases it, and removes a directory that was created for it and is still empty.
 */
export function takeOuterLock(dataDir: string): () => void {
  const path = join(dataDir, OUTER_LOCK_FILE);
  const isNew = createIfMissing(dataDir);
  const fd = openLocked(path, dataDir);
  const release = (): void => {
    process.off('exit', release);
    try {
      // Before the close, because only the holder may remove the file.
      unlinkSync(path);
      if (isNew) rmdirSync(dataDir);
    } catch {
      // The directory has contents by now, or the file stays for the next holder.
    }
    closeSync(fd);
  };
  process.once('exit', release);
  return release;
}

function createIfMissing(dataDir: string): boolean {
  try {
    return mkdirSync(dataDir, { recursive: true, mode: DIR_MODE }) !== undefined;
  } catch (error) {
    throw CANNOT_CREATE.has(codeOf(error)) ? cannotWrite(dataDir, error) : error;
  }
}

function cannotWrite(dataDir: string, error: unknown): Error {
  return new UnwritableDirectoryError(`cannot write to data directory ${dataDir}: ${messageOf(error)}`);
}

function openLocked(path: string, dataDir: string): number {
  let fd: number | undefined;
  try {
    fd = openSync(path, constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW, FILE_MODE);
    // The previous holder may have removed the file since it was opened. Its lock then excludes no other process.
    if (tryLockFile(fd) && fstatSync(fd, { bigint: true }).ino === lstatSync(path, { bigint: true }).ino) return fd;
  } catch (error) {
    if (fd !== undefined) closeSync(fd);
    else if (CANNOT_CREATE.has(codeOf(error))) throw cannotWrite(dataDir, error);
    throw codeOf(error) === 'ENOENT' ? inUse(dataDir, '') : cannotLock(dataDir, error);
  }
  closeSync(fd);
  throw inUse(dataDir, '');
}
