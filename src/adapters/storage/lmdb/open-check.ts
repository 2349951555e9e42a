/**
 * Tries the file operations with which LMDB opens a database. LMDB's own errors do not name the file, and it would
 * leave its lock file sparse (ADR 2).
 */
import { closeSync, constants, fstatSync, ftruncateSync, openSync, rmSync } from 'node:fs';
import { isReadFailure } from '#core/base/read-failure.ts';
import { writeZerosSync } from './file-reserve.ts';
import { META_PAGES, PAGE_BYTES_MAX, readFully } from './page-format.ts';

export const FILE_MODE = 0o600;
/** Read transactions open at once, in all threads of the process. */
export const READERS_MAX = 1024;
/** The lock file has a slot per reader, after a small header. */
const LOCK_BYTES_MIN = READERS_MAX * 64;
const LOCK_HEADER_BYTES = 1024;
/** LMDB's first writes to a new file: the meta pages, and the list of tables. */
const NEW_FILE_BYTES = (META_PAGES + 1) * PAGE_BYTES_MAX;

/** LMDB's own rule for a file that is not in a directory of its own. */
export function lockPath(path: string): string {
  return `${path}-lock`;
}

/** Opens or creates a file as LMDB does. */
export function openReadWrite(path: string): number {
  return openSync(path, constants.O_RDWR | constants.O_CREAT, FILE_MODE);
}

/** Creates the data file and its lock file if they are missing. The calls nest because LMDB needs three descriptors. */
export function checkOpen(path: string): void {
  // The lock file holds no data, and the directory's lock keeps other processes out. So an unreadable one is replaced.
  try {
    openFiles(path);
  } catch (error) {
    if (!isReadFailure(error) || (error as NodeJS.ErrnoException).path !== lockPath(path)) throw error;
    rmSync(lockPath(path), { force: true });
    openFiles(path);
  }
}

function openFiles(path: string): void {
  withFile(lockPath(path), (lock) => {
    // LMDB would map a sparse file, and writing to that on a full disk raises SIGBUS.
    const bytes = readFully(lock, new Uint8Array(LOCK_BYTES_MIN), 0);
    if (bytes < LOCK_BYTES_MIN) writeZerosSync(lock, bytes, LOCK_BYTES_MIN + LOCK_HEADER_BYTES);
    withFile(path, () => withFile(path, checkNewFile));
  });
}

function checkNewFile(fd: number): void {
  if (fstatSync(fd).size > 0) return;
  try {
    writeZerosSync(fd, 0, NEW_FILE_BYTES);
  } finally {
    ftruncateSync(fd, 0);
  }
}

function withFile(path: string, use: (fd: number) => void): void {
  const fd = openReadWrite(path);
  try {
    use(fd);
  } catch (error) {
    throw withPath(error, path);
  } finally {
    closeSync(fd);
  }
}

/** Names the file in a system error. Node omits it for calls that take a descriptor. */
export function withPath(error: unknown, path: string): unknown {
  if (!(error instanceof Error) || !('syscall' in error) || 'path' in error) return error;
  return Object.assign(error, { path, message: `${error.message} '${path}'` });
}
