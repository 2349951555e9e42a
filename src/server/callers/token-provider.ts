/** Issues auth tokens after a successful login, and maps tokens to users. */
import type { AuthInfo } from '#core/auth/auth-info.ts';
import type { SimpleTokens } from '#core/auth/simple-tokens.ts';
import { indexOfToken } from '#core/auth/simple-tokens.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import type { Caller } from './caller.ts';

export interface TokenProvider {
  /** Returns the random prefix of a token that is replicated through the log. Empty for tokens that are not. */
  newPrefix(): string;
  /**
   * Returns the token for a login response. `logged` is the token from applying the login. Throws or rejects with
   * EtcdError.
   */
  issue(username: string, authRevision: number, logged: string): string | Promise<string>;
  /** Returns undefined for an invalid or expired token. `authRevision` is the auth store's current revision. */
  identify(token: string, authRevision: number, caller: Caller): Identity | Promise<Identity>;
}

export type Identity = AuthInfo | undefined;

export interface SimpleTokenDeps {
  readonly tokens: SimpleTokens;
  readonly monotonicMs: () => number;
  /** Returns cryptographically random letters. */
  readonly newPrefix: () => string;
  readonly appliedIndex: () => number;
  /** Waits between two polls of the applied index. */
  readonly pause: () => Promise<void>;
  /** How long a token may wait for its log entry. */
  readonly waitMs: number;
}

/** Limit on requests that wait for their token's log entry, so that forged tokens cannot exhaust memory. */
const WAITING_MAX = 65_536;

interface Waiter {
  readonly index: number;
  readonly caller: Caller;
  readonly untilMs: number;
  readonly resolve: () => void;
}

export class SimpleTokenProvider implements TokenProvider {
  readonly #deps: SimpleTokenDeps;
  /** One loop polls for all of them, and runs while there are any. */
  readonly #waiting = new Set<Waiter>();

  constructor(deps: SimpleTokenDeps) {
    this.#deps = deps;
  }

  newPrefix(): string {
    return this.#deps.newPrefix();
  }

  issue(_username: string, _authRevision: number, logged: string): string {
    return logged;
  }

  identify(token: string, authRevision: number, caller: Caller): Identity | Promise<Identity> {
    const index = indexOfToken(token);
    if (index === undefined) return undefined;
    if (index <= this.#deps.appliedIndex()) return this.#known(token, authRevision);
    return this.#whenApplied(index, token, authRevision, caller);
  }

  #known(token: string, revision: number): Identity {
    const username = this.#deps.tokens.use(token, this.#deps.monotonicMs());
    return username === undefined ? undefined : { username, revision };
  }

  /** The login may have been served by a member that is ahead of this one. */
  async #whenApplied(index: number, token: string, authRevision: number, caller: Caller): Promise<Identity> {
    const { appliedIndex, monotonicMs, waitMs } = this.#deps;
    if (this.#waiting.size >= WAITING_MAX) throw etcdError('TooManyRequests');
    await new Promise<void>((resolve) => {
      this.#waiting.add({ index, caller, untilMs: monotonicMs() + waitMs, resolve });
      if (this.#waiting.size === 1) void this.#poll();
    });
    return index <= appliedIndex() ? this.#known(token, authRevision) : undefined;
  }

  async #poll(): Promise<void> {
    const { appliedIndex, pause, monotonicMs } = this.#deps;
    while (this.#waiting.size > 0) {
      await pause();
      const [applied, nowMs] = [appliedIndex(), monotonicMs()];
      for (const waiter of this.#waiting) {
        if (waiter.index > applied && !waiter.caller.cancelled && nowMs <= waiter.untilMs) continue;
        this.#waiting.delete(waiter);
        waiter.resolve();
      }
    }
  }
}
