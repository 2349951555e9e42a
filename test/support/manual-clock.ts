import { Heap } from './heap.ts';
import type { Clock } from '#core/ports/clock.ts';

interface Timer {
  readonly atMs: number;
  readonly order: number;
  run: (() => void) | undefined;
}

/** A clock that advances only on request. Due timers run in order of deadline, then of creation. */
export class ManualClock implements Clock {
  nowMs = 0;
  /** Added to the time on each read of the clock, to simulate slow work. */
  costMs = 0;
  readonly #timers = new Heap<Timer>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order));
  #order = 0;

  wallMs(): number {
    return this.nowMs;
  }

  monotonicMs(): number {
    this.nowMs += this.costMs;
    return this.nowMs;
  }

  after(delayMs: number, run: () => void): () => void {
    const timer: Timer = { atMs: this.nowMs + delayMs, order: this.#order++, run };
    this.#timers.push(timer);
    return () => {
      timer.run = undefined;
    };
  }

  soon(run: () => void): void {
    this.after(0, run);
  }

  /** Whether any uncancelled timer is pending. */
  get hasTimers(): boolean {
    for (let next = this.#timers.peek(); next !== undefined && next.run === undefined; next = this.#timers.peek())
      this.#timers.pop();
    return this.#timers.peek() !== undefined;
  }

  /** Advances the time and runs the timers that become due. */
  advance(byMs: number): void {
    const untilMs = this.nowMs + byMs;
    for (;;) {
      const next = this.#timers.peek();
      if (next === undefined || next.atMs > untilMs) break;
      this.#timers.pop();
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.run?.();
    }
    this.nowMs = Math.max(this.nowMs, untilMs);
  }
}

/** A manual clock for code on real sockets: only timers wait for advance(). */
export class ManualTimers extends ManualClock {
  override soon(run: () => void): void {
    setImmediate(run);
  }
}
