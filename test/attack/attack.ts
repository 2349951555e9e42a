/** An attack is hostile traffic that one process sends to a test server, while a well-behaved client keeps using it. */

export interface AttackTarget {
  readonly clientPort: number;
  readonly peerPort: number;
  /** In hexadecimal, as in the peer protocol's headers. */
  readonly clusterId: string;
  readonly memberId: string;
  readonly version: string;
}

/** The attacker's counters, printed next to the server's results. */
export class Tally {
  readonly counts: Record<string, number> = {};

  add(name: string, by = 1): void {
    this.counts[name] = (this.counts[name] ?? 0) + by;
  }
}

export interface AttackRun {
  readonly target: AttackTarget;
  readonly tally: Tally;
  /** Starts the attack's timer on the first call. */
  begin(): void;
  isOver(): boolean;
  /** Resolves when the attack's time is up. */
  readonly over: Promise<void>;
}

export interface Limits {
  /** The maximum growth of the server's anonymous memory, in MB. */
  readonly memoryMb: number;
  /** The maximum latency of a request of the well-behaved client. */
  readonly worstMs: number;
}

export interface Attack {
  readonly name: string;
  /** A one-line description for the report. */
  readonly what: string;
  readonly limits?: Partial<Limits>;
  /** The server has TLS on the client port. */
  readonly isTls?: boolean;
  /** Additional server flags. Attacks with the same flags share a server. */
  readonly flags?: readonly string[];
  /** The number of 1 MB keys to write beforehand. */
  readonly largeKeys?: number;
  /** Authentication is on, with user root and password `right`. */
  readonly isAuth?: boolean;
  /** Why the attack does not run against etcd. */
  readonly notOnEtcd?: string;
  /** Runs until `isOver` at the latest. */
  run(run: AttackRun): Promise<void>;
}

/**
 * The limits are generous, because the server may share two slow cores with the attacker and other tests, and Node
 * collects garbage lazily. Unbounded growth still exceeds the memory limit within two seconds.
 */
export const DEFAULT_LIMITS: Limits = { memoryMb: 600, worstMs: 8000 };
