/** The timers that close a connection: handshake timeout, keepalive and idle timeout. */

import type { Clock } from '#core/ports/clock.ts';
import type { Limit } from '#server/callers/refusals.ts';
import type { ResolvedTransportOptions } from '../transport-options.ts';
import { Keepalive } from './keepalive.ts';

/** As in grpc-go. */
const HANDSHAKE_TIMEOUT_MS = 120_000;

export interface TimedConnection {
  /** Time at which the last byte was received. */
  lastReceivedMs(): number;
  /** Increases with every stream. Two equal readings mean that no stream was opened in between. */
  readonly streamsSoFar: number;
  readonly openStreams: number;
  sendPing(): void;
  goAway(): void;
  destroy(): void;
  refused(limit: Limit, reason: string): void;
}

export class ConnectionTimers {
  readonly #connection: TimedConnection;
  readonly #options: ResolvedTransportOptions;
  readonly #clock: Clock;
  readonly #cancelHandshakeTimer: () => void;
  #keepalive: Keepalive | undefined;
  #cancelIdleTimer: (() => void) | undefined;

  constructor(connection: TimedConnection, options: ResolvedTransportOptions) {
    this.#connection = connection;
    this.#options = options;
    this.#clock = options.clock;
    this.#cancelHandshakeTimer = this.#clock.after(HANDSHAKE_TIMEOUT_MS, () =>
      this.#drop('handshake', 'no HTTP/2 preface'),
    );
    if (options.idleTimeoutMs < Infinity) this.#watchIdleness();
  }

  /** The client has sent its SETTINGS. */
  handshakeDone(): void {
    this.#cancelHandshakeTimer();
    const { keepaliveIntervalMs: intervalMs, keepaliveTimeoutMs: timeoutMs } = this.#options;
    this.#keepalive = new Keepalive({
      clock: this.#clock,
      intervalMs,
      timeoutMs,
      lastReceivedMs: () => this.#connection.lastReceivedMs(),
      sendPing: () => this.#connection.sendPing(),
      onSilence: () => this.#drop('keepalive', `no response within ${timeoutMs} ms`),
    });
  }

  stop(): void {
    this.#cancelHandshakeTimer();
    this.#keepalive?.stop();
    this.#cancelIdleTimer?.();
  }

  #drop(limit: Limit, reason: string): void {
    this.#connection.refused(limit, reason);
    this.#connection.destroy();
  }

  /** Polls twice per timeout, so that requests need not reset a timer. */
  #watchIdleness(): void {
    const { openStreams, streamsSoFar } = this.#connection;
    this.#cancelIdleTimer = this.#clock.after(this.#options.idleTimeoutMs / 2, () => {
      const isIdle = openStreams === 0 && this.#connection.streamsSoFar === streamsSoFar;
      if (isIdle) this.#connection.goAway();
      else this.#watchIdleness();
    });
  }
}
