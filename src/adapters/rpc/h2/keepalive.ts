import type { Clock } from '#core/ports/clock.ts';

export interface KeepaliveDeps {
  readonly clock: Clock;
  /** 0: no keepalive. */
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Time at which the last byte was received. */
  readonly lastReceivedMs: () => number;
  readonly sendPing: () => void;
  /** Called when the ping times out. */
  readonly onSilence: () => void;
}

/** Pings a client that has been silent for the interval. Calls onSilence if nothing arrives within the timeout. */
export class Keepalive {
  readonly #deps: KeepaliveDeps;
  #pingSentMs: number | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(deps: KeepaliveDeps) {
    this.#deps = deps;
    this.#arm(deps.intervalMs);
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #arm(delayMs: number): void {
    const { clock, intervalMs } = this.#deps;
    if (intervalMs === 0) return;
    this.#cancelTimer = clock.after(delayMs, () => this.#check());
  }

  #check(): void {
    const { clock, intervalMs, timeoutMs, lastReceivedMs } = this.#deps;
    const nowMs = clock.monotonicMs();
    // The timeout may exceed the interval, so check whether anything arrived since the ping.
    const hasResponded = this.#pingSentMs !== undefined && lastReceivedMs() > this.#pingSentMs;
    const silentMs = nowMs - lastReceivedMs();
    if (hasResponded || silentMs < intervalMs) {
      this.#pingSentMs = undefined;
      this.#arm(Math.max(intervalMs - silentMs, 0));
    } else if (this.#pingSentMs !== undefined) {
      this.#deps.onSilence();
    } else {
      this.#pingSentMs = nowMs;
      this.#deps.sendPing();
      this.#arm(timeoutMs);
    }
  }
}
