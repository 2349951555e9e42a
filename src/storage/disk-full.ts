import { NoSpaceError } from '../mvcc/backend.ts';

/** Whether the error, or one in its chain of causes, is ENOSPC or a commit's NoSpaceError. */
export function isDiskFull(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof NoSpaceError || ('code' in cause && cause.code === 'ENOSPC')) return true;
  }
  return false;
}
