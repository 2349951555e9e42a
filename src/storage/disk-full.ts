/** Whether the error, or one in its chain of causes, is ENOSPC. */
export function isDiskFull(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if ('code' in cause && cause.code === 'ENOSPC') return true;
  }
  return false;
}
