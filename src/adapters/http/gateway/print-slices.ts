/**
 * Shares one time slice per event-loop iteration among all responses that are being printed. With a piece for each, a
 * crowd would lengthen the iterations until a follower could not keep up with its leader.
 */
import Denque from 'denque';
import type { TimeBudget } from '#core/ports/time-budget.ts';

/** A response leaves the rest of the slice to the next one after this long, or at a full socket. */
const SHARE_MS = 1;
const RESUMED_MAX = 16;

export class PrintSlices {
  readonly #time: TimeBudget;
  readonly #waiting = new Denque<() => void>();
  /** Undefined while no response prints. Otherwise the next slice is scheduled. */
  #endMs: number | undefined;
  #startMs = 0;
  #resumedMs = 0;

  constructor(time: TimeBudget) {
    this.#time = time;
  }

  /** Whether a response must call next() before it prints another piece. */
  isSpent(): boolean {
    const nowMs = performance.now();
    if (this.#endMs !== undefined)
      return nowMs > this.#endMs || (this.#waiting.length > 0 && nowMs > this.#resumedMs + SHARE_MS);
    this.#endMs = nowMs + this.#time.sliceMs('printing', nowMs, false);
    this.#schedule();
    return false;
  }

  /** Resolves in the order of the calls. */
  next(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Node runs promise callbacks between two immediates, so each response has stopped before the next one resumes. */
  #schedule(): void {
    setImmediate(() => this.#begin());
    for (let i = 1; i < Math.min(this.#waiting.length, RESUMED_MAX); i++)
      setImmediate(() => this.#resume(performance.now()));
    setImmediate(() => this.#time.spent(this.#startMs, performance.now()));
  }

  #begin(): void {
    const nowMs = performance.now();
    this.#startMs = nowMs;
    this.#endMs = undefined;
    if (this.#waiting.length === 0) return;
    this.#endMs = nowMs + this.#time.sliceMs('printing', nowMs);
    this.#schedule();
    this.#resume(nowMs);
  }

  #resume(nowMs: number): void {
    if (nowMs > (this.#endMs ?? Infinity)) return;
    this.#resumedMs = nowMs;
    this.#waiting.shift()?.();
  }
}
