/** Assertions stay on in production: an impossible state is a bug, and continuing from it could lose a write. */

/** Thrown when an invariant does not hold. The process is expected to end. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/** Throws AssertionError with `message` and the numbers that show why, unless `condition` holds. */
export function assert(condition: boolean, message: string, numbers?: Record<string, unknown>): asserts condition {
  if (!condition) throw new AssertionError(numbers === undefined ? message : `${message} ${describe(numbers)}`);
}

/** For the branch that no value can reach. */
export function unreachable(message: string, value?: unknown): never {
  throw new AssertionError(`unreachable: ${message} ${String(value)}`);
}

/** Unwraps a value that an invariant says is there. */
export function must<T>(value: T | undefined | null, message: string): T {
  if (value === undefined || value === null) throw new AssertionError(`missing: ${message}`);
  return value;
}

/** A bigint is a member, cluster or lease ID, which the log shows in hexadecimal. */
function describe(numbers: Record<string, unknown>): string {
  return Object.entries(numbers)
    .map(([key, value]) => `${key}=${typeof value === 'bigint' ? value.toString(16) : String(value)}`)
    .join(' ');
}
