import { type Clock, TIMER_MS_MAX } from '#core/ports/clock.ts';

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
    if (delayMs > TIMER_MS_MAX) return this.#afterLong(delayMs, run);
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  }

  soon(run: () => void): void {
    setImmediate(run);
  }

  #afterLong(delayMs: number, run: () => void): () => void {
    let cancel = this.after(TIMER_MS_MAX, () => {
      cancel = this.after(delayMs - TIMER_MS_MAX, run);
    });
    return () => cancel();
  }
}
