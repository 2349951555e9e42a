/**
 * Counts what each user reads from this member. Only users of the auth store have an account, so a client cannot add
 * one with a certificate or an old token.
 */
import type { AuthStore } from '#core/auth/auth-store.ts';
import type { UserUsage } from '#core/ports/usage-report.ts';

interface Counts {
  readonly reads: number;
  readonly sentBytes: number;
}

const NONE: Counts = { reads: 0, sentBytes: 0 };

export class UserAccount implements Counts {
  readonly name: string;
  /** Permitted ranges and read-only txns. */
  reads = 0;
  /** Of all responses and events, without framing. */
  sentBytes = 0;
  /** The open Watch streams. `size` is the number of their watchers. */
  readonly watchStreams = new Set<{ readonly size: number }>();
  /** The counts when the previous and the current window began. */
  windows: readonly [Counts, Counts] = [NONE, NONE];

  constructor(name: string) {
    this.name = name;
  }
}

export class UserTraffic {
  readonly #store: Pick<AuthStore, 'hasUser'>;
  readonly #accounts = new Map<string, UserAccount>();

  constructor(store: Pick<AuthStore, 'hasUser'>) {
    this.#store = store;
  }

  /** The account of an unknown user is not kept. */
  accountOf(name: string): UserAccount {
    const known = this.#accounts.get(name);
    if (known !== undefined) return known;
    const account = new UserAccount(name);
    if (this.#store.hasUser(name)) this.#accounts.set(name, account);
    return account;
  }

  /** Begins a window for the rates. A deleted user's account ends with its last watch, because a watch outlives its user. */
  nextWindow(): void {
    for (const account of this.#accounts.values()) {
      const { name, reads, sentBytes, windows, watchStreams } = account;
      account.windows = [windows[1], { reads, sentBytes }];
      if (watchStreams.size === 0 && !this.#store.hasUser(name)) this.#accounts.delete(name);
    }
  }

  /** The rates begin now. */
  resetWindows(): void {
    this.nextWindow();
    this.nextWindow();
  }

  /** The busiest user comes first. `seconds` is the time since the previous window began. */
  report(seconds: number): UserUsage[] {
    const rate = (count: number): number => Math.round((100 * count) / seconds) / 100;
    return Array.from(this.#accounts.values(), ({ name, reads, sentBytes, windows: [before], watchStreams }) => ({
      user: name,
      reads,
      sentBytes,
      readsPerSecond: rate(reads - before.reads),
      sentBytesPerSecond: rate(sentBytes - before.sentBytes),
      watches: watchStreams.values().reduce((sum, { size }) => sum + size, 0),
    })).sort((a, b) => b.sentBytesPerSecond - a.sentBytesPerSecond || b.sentBytes - a.sentBytes);
  }
}
