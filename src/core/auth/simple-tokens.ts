/**
 * Simple tokens. Logins go through the log, so every member knows every token. Each member expires a token that was not
 * used on that member for its TTL. A token survives a restart only if its log entry is replayed.
 */
import { LRUCache } from 'lru-cache';

export interface SimpleTokensOptions {
  /** Measured from the last use. */
  readonly ttlMs: number;
  /** Above this count, the least recently used tokens expire early. */
  readonly tokensMax: number;
}

interface Holder {
  readonly username: string;
  deadlineMs: number;
}

export class SimpleTokens {
  readonly #options: SimpleTokensOptions;
  /** The order of last use is also the order of the deadlines. */
  readonly #holders: LRUCache<string, Holder>;

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
    // `max` would allocate every slot at once, and `ttl` would read the real clock.
    this.#holders = new LRUCache({ maxSize: options.tokensMax, sizeCalculation: () => 1 });
  }

  get size(): number {
    return this.#holders.size;
  }

  assign(token: string, username: string, nowMs: number): void {
    this.#dropExpired(nowMs);
    this.#holders.set(token, { username, deadlineMs: nowMs + this.#options.ttlMs });
  }

  /** Returns the token's user and renews its TTL. undefined for an unknown or expired token. */
  use(token: string, nowMs: number): string | undefined {
    const holder = this.#holders.get(token);
    if (holder === undefined) return undefined;
    if (holder.deadlineMs <= nowMs) {
      this.#holders.delete(token);
      return undefined;
    }
    holder.deadlineMs = nowMs + this.#options.ttlMs;
    return holder.username;
  }

  invalidateUser(username: string): void {
    for (const [token, holder] of this.#holders.entries())
      if (holder.username === username) this.#holders.delete(token);
  }

  clear(): void {
    this.#holders.clear();
  }

  #dropExpired(nowMs: number): void {
    for (const [token, { deadlineMs }] of this.#holders.rentries() as Iterable<[string, Holder]>) {
      if (deadlineMs > nowMs) return;
      this.#holders.delete(token);
    }
  }
}

/**
 * The token that every member derives from a login entry. As in etcd, its suffix is the index of the preceding entry.
 */
export function simpleToken(prefix: string, entryIndex: number): string {
  return `${prefix}.${entryIndex - 1}`;
}

/** The log index that a member must have applied to know the token. undefined if it is not a simple token. */
export function indexOfToken(token: string): number | undefined {
  const parts = /^[^.]*\.(\d{1,16})$/.exec(token);
  if (parts === null) return undefined;
  const index = Number(parts[1]);
  return Number.isSafeInteger(index) ? index + 1 : undefined;
}
