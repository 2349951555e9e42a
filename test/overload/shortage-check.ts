/** The invariant of every overload run: no safeguard acts without a shortage. */
import type { MemoryPool } from '#server/callers/memory-pool.ts';

/** A release wakes the waiters in the next iteration at the latest. */
const ITERATIONS_MAX = 2;

/** It judges a shortage by its own sum, and not by the pool's. */
export class ShortageCheck {
  readonly #pool: MemoryPool;
  #isPressed = false;
  #socketBytes = 0;
  #wasAmple = true;
  #needlessIterations = 0;
  #usedBytes = 0;
  #evictions = 0;

  constructor(pool: MemoryPool) {
    this.#pool = pool;
  }

  noteProcessUse(share: number, socketBytes = 0): void {
    [this.#isPressed, this.#socketBytes] = [share > 0.6, socketBytes];
    this.#pool.noteProcessUse(share, socketBytes);
  }

  /** Call after each iteration. */
  check(): void {
    const { lanes, usedBytes, sizeBytes, events, unreadBytesMax, refusals } = this.#pool;
    const wantedBytes = lanes.reduce((sum, lane) => sum + lane.wantedBytes, 0);
    const isAmple = !this.#isPressed && usedBytes + this.#socketBytes + wantedBytes < sizeBytes / 2;
    const isActing = wantedBytes > 0 || events.isFull || unreadBytesMax < Infinity;
    // While permits turn over, each iteration may end with a new release.
    const isNeedless = isAmple && isActing && usedBytes === this.#usedBytes;
    this.#needlessIterations = isNeedless ? this.#needlessIterations + 1 : 0;
    if (this.#needlessIterations > ITERATIONS_MAX)
      throw new Error(`a client is held up with ${usedBytes} bytes in use`);
    const evictions = refusals.count('memory');
    if (evictions > this.#evictions && this.#wasAmple) throw new Error('a client was evicted without a shortage');
    [this.#wasAmple, this.#usedBytes, this.#evictions] = [isAmple, usedBytes, evictions];
  }
}
