/** Failed requests, and the words in which the dashboard reports them. */
import type { LostQuorum } from './cluster-view.ts';

export class ApiError extends Error {
  override readonly name = 'ApiError';
  readonly lostQuorum: LostQuorum | undefined;

  constructor(message: string, lostQuorum?: LostQuorum) {
    super(message.replace(/^(rpc error: code = \w+ desc = )?(etcdserver: )?(mvcc: )?/, ''));
    this.lostQuorum = lostQuorum;
  }
}

// A canceled watch carries only the text of its error, so all errors are recognised by etcd's texts.
const says = (pattern: RegExp) => (error: unknown) => error instanceof ApiError && pattern.test(error.message);
export const isLoginNeeded = says(/^(user name is empty|invalid auth token)$/);
export const isDenied = says(/^permission denied/);
export const isCompacted = says(/has been compacted/);

const WORDS: readonly (readonly [(error: unknown) => boolean, string])[] = [
  [isDenied, 'This user has no permission to read these keys.'],
  [isCompacted, 'This revision has been compacted. Enter a later one, or none for the current state.'],
  [says(/is a future revision/), 'The store has not reached this revision yet.'],
  [says(/^authentication failed/), 'The user name or the password is wrong.'],
  [says(/^revision of auth store is old/), 'Users or roles have changed. Try again, or log in again.'],
  [says(/^(no leader|request timed out)/), 'The cluster did not respond. It may have no leader, or no quorum.'],
  [(error) => error instanceof DOMException && error.name === 'TimeoutError', 'The server did not respond in time.'],
  [(error) => error instanceof TypeError, 'The server cannot be reached.'],
];

/** One or two sentences for the user. */
export function explain(error: unknown): string {
  const [, words] = WORDS.find(([matches]) => matches(error)) ?? [];
  const text = error instanceof Error ? error.message : String(error);
  return words ?? `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** Why the serving member got no status from another member, without the terms of its HTTP/2 client. */
export function explainMember(error: string): string {
  if (error.includes('ECONNREFUSED')) return 'its client URL refuses connections';
  const [, cause = error] = /\(caused by: (.*)\)$/s.exec(error) ?? [];
  return /pending stream|session|NGHTTP2|ECONNRESET|EPIPE/i.test(cause) ? 'the connection to it broke' : cause;
}
