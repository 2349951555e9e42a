import { codeOf } from '#core/base/thrown.ts';

/** Whether the file system, or the user's quota on it, has no space left. */
export function isNoSpace(error: Error): boolean {
  const code = codeOf(error);
  return code === 'ENOSPC' || code === 'EDQUOT';
}

/** Whether the error, or one in its chain of causes, is such an error or a commit's NoSpaceError. */
export function isDiskFull(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    // An error from a worker thread keeps its name, but not its class.
    if (cause.name === 'NoSpaceError' || isNoSpace(cause)) return true;
  }
  return false;
}
