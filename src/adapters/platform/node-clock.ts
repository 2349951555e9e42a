import type { Clock } from '#core/ports/clock.ts';

/** The machine's clock and Node's timers. */
export class NodeClock implements Clock {
  /** Cached, because the global is a getter that would run twice for each request. */
  readonly #performance = performance;

  wallMs(): number {
    return Date.now();
  }

  monotonicMs(): number {
    return this.#performance.now();
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  }

  soon(run: () => void): void {
    setImmediate(run);
  }
}
