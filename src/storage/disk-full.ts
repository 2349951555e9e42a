/** Whether an error, or one that it was made of, says that the disk has no room. */
export function isDiskFull(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if ('code' in cause && cause.code === 'ENOSPC') return true;
  }
  return false;
}
