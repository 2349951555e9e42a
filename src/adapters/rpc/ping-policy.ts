/**
 * Keepalive enforcement: decides when a client sends too many pings (etcd-behaviour §4).
 *
 * A ping is a strike if it follows the previous one sooner than the minimum interval, or within two hours if no stream
 * is open. Sending to the client earns it some pings, and an earned ping clears the strikes. This allows for clients
 * that ping to estimate bandwidth: they send up to one ping per received frame, and one write may contain many frames.
 */

import type { ResolvedTransportOptions } from './transport-options.ts';

const STRIKES_MAX = 2;
const IDLE_PING_INTERVAL_MS = 2 * 3_600_000;
/** Pings earned per send (which may be several frames), and the most that a client can accumulate. */
const PINGS_PER_SEND = 8;
const PINGS_EARNED_MAX = 512;
/** Earned pings expire after this time, because a client sends its bandwidth pings while it reads. */
const EARNED_FOR_MS = 5000;

export class PingPolicy {
  readonly #minIntervalMs: number | undefined;
  #strikes = 0;
  #lastPingMs = Number.NEGATIVE_INFINITY;
  #earned = 0;
  /** Arrival time of the first ping after the latest send. Earned pings expire EARNED_FOR_MS later. */
  #earnedSinceMs = 0;
  #hasSent = false;
  /** Whether the last ping was an earned one. With small responses, a client may send one such ping per response. */
  wasEarned = false;

  /** If `minIntervalMs` is undefined, clients may ping at any rate. */
  constructor(minIntervalMs: number | undefined) {
    this.#minIntervalMs = minIntervalMs;
  }

  /** Records that headers or data were sent to the client. */
  onSend(): void {
    this.#hasSent = true;
    this.#earned = Math.min(this.#earned + PINGS_PER_SEND, PINGS_EARNED_MAX);
  }

  /** Records a ping. Returns whether to close the connection with GOAWAY ENHANCE_YOUR_CALM and TOO_MANY_PINGS. */
  isTooMany(nowMs: number, openStreams: number): boolean {
    const sinceMs = nowMs - this.#lastPingMs;
    this.#lastPingMs = nowMs;
    this.wasEarned = this.#isEarned(nowMs);
    if (this.wasEarned) {
      this.#strikes = 0;
      return false;
    }
    if (this.#minIntervalMs === undefined) return false;
    if (sinceMs < (openStreams > 0 ? this.#minIntervalMs : IDLE_PING_INTERVAL_MS)) this.#strikes++;
    return this.#strikes > STRIKES_MAX;
  }

  #isEarned(nowMs: number): boolean {
    if (this.#hasSent) {
      this.#hasSent = false;
      this.#earnedSinceMs = nowMs;
    }
    if (nowMs - this.#earnedSinceMs > EARNED_FOR_MS) this.#earned = 0;
    if (this.#earned === 0) return false;
    this.#earned--;
    return true;
  }
}

/** As in etcd, there is no minimum ping interval on a TLS port that gRPC shares with plain HTTP. */
export function pingPolicy(
  { keepaliveMinTimeMs, http }: Pick<ResolvedTransportOptions, 'http' | 'keepaliveMinTimeMs'>,
  isTls: boolean,
): PingPolicy {
  return new PingPolicy(isTls && http !== undefined ? undefined : keepaliveMinTimeMs);
}

export const TOO_MANY_PINGS = 'too_many_pings';
