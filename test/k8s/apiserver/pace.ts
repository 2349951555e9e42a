import { setTimeout as sleep } from 'node:timers/promises';

/** A rate limiter that spaces permits evenly, and allows only a short burst after a pause. */
export class RateLimiter {
  readonly #intervalMs: number;
  #nextMs = performance.now();

  /** Infinity means no limit. */
  constructor(perSecond: number) {
    this.#intervalMs = 1000 / perSecond;
  }

  async take(): Promise<void> {
    if (this.#intervalMs === 0) return;
    const nowMs = performance.now();
    this.#nextMs = Math.max(this.#nextMs + this.#intervalMs, nowMs - BURST_MS);
    const waitMs = this.#nextMs - nowMs;
    if (waitMs > 1) await sleep(waitMs);
  }
}

const BURST_MS = 100;
