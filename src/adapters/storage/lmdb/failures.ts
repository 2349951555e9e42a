/** Classifies the errors of LMDB: a full disk, damage, or a failure that ends the process. */
import { DamagedDataError } from '#core/base/damage.ts';
import { codeOf } from '#core/base/thrown.ts';
import { NoSpaceError } from '#core/mvcc/backend.ts';
import { FULL_CODES } from './file-reserve.ts';

/**
 * LMDB's codes for a page that is not what the tree expects. The add-on continues after a failed instruction and
 * reports the last error, so most of them arrive as MDB_BAD_TXN. A repair verifies the file before it acts.
 */
const DAMAGE_CODES: ReadonlySet<unknown> = new Set([
  'MDB_BAD_TXN',
  'MDB_BAD_VALSIZE',
  'MDB_CORRUPTED',
  'MDB_CURSOR_FULL',
  'MDB_INCOMPATIBLE',
  'MDB_NOTFOUND',
  'MDB_PAGE_FULL',
  'MDB_PAGE_NOTFOUND',
  'MDB_PROBLEM',
]);

/** What mmap returns without shared mappings: the first on FUSE and virtiofs, the second on 9p. */
const MAPPING_CODES: ReadonlySet<unknown> = new Set(['ENODEV', 'EINVAL']);
/** LMDB's text for a failed page write. */
const PAGE_WRITE_TEXT = 'Attempting to write page';

/**
 * Only a NoSpaceError allows another commit. EIO counts as one: LMDB reports a short write as EIO, and so does the
 * kernel when a thin-provisioned volume runs out of blocks.
 */
export function commitFailure(path: string, error: Error): Error {
  if (error instanceof DamagedDataError) return error;
  const [code, options] = [codeOf(error), { cause: error }];
  const message = `commit to ${path} failed: ${error.message}`;
  if (FULL_CODES.has(code) || code === 'EIO') return new NoSpaceError(message, options);
  // A very large transaction writes pages early, so MDB_BAD_TXN may also follow a failed write.
  const isDamage = DAMAGE_CODES.has(code) && !error.message.includes(PAGE_WRITE_TEXT);
  return isDamage ? new DamagedDataError(undefined, error.message, options) : new Error(message, options);
}

/** For an error that LMDB returned while it opened the file or its tables. */
export function openFailure(path: string, error: Error): Error {
  const cause = DAMAGE_CODES.has(codeOf(error)) ? new DamagedDataError(undefined, error.message) : error;
  const hint = MAPPING_CODES.has(codeOf(error))
    ? '. Its file system may not support shared mappings: move the data directory to a local disk or a named volume'
    : '';
  return new Error(`cannot open the database file ${path}: ${error.message}${hint}`, { cause });
}
