/** A thrown value is usually an Error, but may be anything. */

export function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

/** Node has no name for EDQUOT. These are its numbers on Linux and on macOS. */
const QUOTA_ERRNOS: ReadonlySet<unknown> = new Set([-122, -69]);

/** What kind of error it was: ENOENT, for example, or the number of a gRPC status. */
export function codeOf(thrown: unknown): unknown {
  if (thrown instanceof Error && 'errno' in thrown && QUOTA_ERRNOS.has(thrown.errno)) return 'EDQUOT';
  return thrown instanceof Error && 'code' in thrown ? thrown.code : undefined;
}

export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}
