/**
 * Checks a data file before LMDB maps it. LMDB checks only the first page, and reading a page beyond the end of a
 * truncated file would kill the process with a signal.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { DamagedDataError } from '#core/base/damage.ts';
import { readCheckedCommit, readNewestCommit } from './meta-pages.ts';
import { withPath } from './open-check.ts';
import { auditMetadata, auditPages } from './page-audit.ts';
import { META_PAGES } from './page-format.ts';

/**
 * Throws an Error that names the file and says what is wrong with it. Its cause is a DamagedDataError. A failed read
 * throws the system's error. To `write`, LMDB also relies on the free list, and would overwrite data if that were wrong.
 */
export function checkDataFile(path: string, access: 'read' | 'write' = 'read'): void {
  const fd = openSync(path, 'r');
  try {
    const commit = readNewestCommit(fd);
    const [bytes, expected] = [fstatSync(fd).size, (commit.lastPage + 1) * commit.pageBytes];
    // The last pages of a healthy file may be missing when they are free: they were never written.
    const [fault] = bytes < expected ? auditPages(path).faults : [];
    if (fault !== undefined) throw new DamagedDataError(undefined, `it has ${bytes} of ${expected} bytes; ${fault}`);
    readCheckedCommit(fd);
    const [inMetadata] = access === 'write' ? auditMetadata(fd, commit) : [];
    if (inMetadata !== undefined) throw new DamagedDataError(undefined, inMetadata);
  } catch (error) {
    if (!(error instanceof DamagedDataError)) throw withPath(error, path);
    throw new Error(`damaged or foreign database file ${path}: ${error.fault}`, { cause: error });
  } finally {
    closeSync(fd);
  }
}

/** Returns the meta pages of a healthy file, and its length according to them. */
export function readHead(fd: number): { readonly head: Uint8Array; readonly sizeBytes: number } {
  const { pageBytes, lastPage } = readNewestCommit(fd);
  const head = Buffer.alloc(META_PAGES * pageBytes);
  readSync(fd, head, 0, head.length, 0);
  return { head, sizeBytes: (lastPage + 1) * pageBytes };
}
