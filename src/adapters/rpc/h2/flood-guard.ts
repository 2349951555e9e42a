/**
 * Rate limits on frames that are cheap for the client but cost the server work: rapid stream resets, control frames and
 * empty header fragments. Any client may cancel many calls at once, so resets only slow the connection down. The other
 * floods close it; their rates are far above what etcd clients need.
 */

import { ConnectionError, ErrorCode } from './protocol.ts';

/** Refills at a fixed rate up to its capacity. Each event takes one token. */
export class TokenBucket {
  readonly #capacity: number;
  readonly #perMs: number;
  #tokens: number;
  #filledMs: number | undefined;

  constructor(capacity: number, perSecond: number) {
    this.#capacity = capacity;
    this.#perMs = perSecond / 1000;
    this.#tokens = capacity;
  }

  /** Takes a token. Returns false if none is available. */
  take(nowMs: number): boolean {
    const sinceMs = nowMs - (this.#filledMs ?? nowMs);
    this.#filledMs = nowMs;
    this.#tokens = Math.min(this.#capacity, this.#tokens + sinceMs * this.#perMs);
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }
}

/** Limit on the accumulated allowance for resets of completed streams. */
const RESPONDED_MAX = 100_000;

/** How long a connection is not read after it has exceeded the rate of resets. */
const RESET_PAUSE_MS = 20;

export class FloodGuard {
  readonly #pauseReading: (ms: number) => void;
  readonly #resets = new TokenBucket(20_000, 5000);
  readonly #provokedResets = new TokenBucket(2000, 500);
  readonly #idleFrames = new TokenBucket(5000, 2000);
  /** Number of streams that ended with a response and that the client has not reset since. */
  #responded = 0;

  constructor(pauseReading: (ms: number) => void) {
    this.#pauseReading = pauseReading;
  }

  /** The client reset a stream before it received any response. */
  onReset(nowMs: number): void {
    if (!this.#resets.take(nowMs)) this.#pauseReading(RESET_PAUSE_MS);
  }

  /** The server reset a stream because the client violated the protocol. */
  onProvokedReset(nowMs: number): void {
    if (!this.#provokedResets.take(nowMs)) throw calm('too many streams reset');
  }

  onResponded(): void {
    this.#responded = Math.min(this.#responded + 1, RESPONDED_MAX);
  }

  /** The client reset a closed stream. That is normal after a response: clientv3 does it on every KeepAliveOnce. */
  onLateReset(nowMs: number): void {
    if (this.#responded > 0) this.#responded--;
    else this.onReset(nowMs);
  }

  /**
   * Counts a frame that advances no call: SETTINGS, PING, PRIORITY, empty DATA, unknown types, frames for closed
   * streams.
   */
  onIdleFrame(nowMs: number): void {
    if (!this.#idleFrames.take(nowMs)) throw calm('too many frames without use');
  }
}

export function calm(message: string): ConnectionError {
  return new ConnectionError(ErrorCode.EnhanceYourCalm, message);
}
