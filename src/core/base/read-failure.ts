/** A failed read or open says nothing about the stored bytes. It is no damage, and it may pass. */
import { codeOf } from './thrown.ts';

const READING_CALLS: ReadonlySet<unknown> = new Set(['read', 'open', 'stat', 'fstat', 'lstat', 'scandir', 'access']);

/** These codes concern the path, the arguments, a write or a socket. A retry of the read would not change them. */
const OTHER_CAUSES: ReadonlySet<unknown> = new Set([
  'ENOENT',
  'EEXIST',
  'ENOTDIR',
  'EISDIR',
  'ELOOP',
  'ENAMETOOLONG',
  'EINVAL',
  'EOVERFLOW',
  'ENOSPC',
  'EDQUOT',
  'EROFS',
  'ECONNRESET',
]);

/** The log message that the runbook quotes. */
export const RETRYING_READ = 'cannot read the data; retrying';

/** Whether `error` or one of its causes is a system error of a call that reads or opens a file. */
export function isReadFailure(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  if ('syscall' in error && 'code' in error)
    return READING_CALLS.has(error.syscall) && !OTHER_CAUSES.has(codeOf(error));
  return isReadFailure(error.cause);
}

/** Returns undefined if `read` meets a read failure. */
export function ifReadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!isReadFailure(error)) throw error;
    return undefined;
  }
}
