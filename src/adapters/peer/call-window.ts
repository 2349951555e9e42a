/**
 * Limits the concurrent requests that a follower forwards to one member. etcd's peer protocol carries one request per
 * connection at a time, so the window must cover the round trip. It grows while requests wait, a few connections at a
 * time, because hundreds of TLS handshakes at once would block the event loop.
 */
import Denque from 'denque';
import type { Clock } from '#core/ports/clock.ts';

/** Serves 1,600 renewals per second between members 150 ms apart, if the leader takes no batches. */
export const WINDOW_MAX = 512;
const WINDOW_STEP = 8;
const GROWTH_MS = 10;

export class CallWindow {
  readonly #clock: Clock;
  readonly #waiting = new Denque<() => void>();
  /** Returns to WINDOW_STEP when no request runs. */
  #size = WINDOW_STEP;
  #running = 0;
  #cancelGrowth: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isIdle(): boolean {
    return this.#running === 0;
  }

  /** Runs `call` in FIFO order. Rejects without running it if it has waited for more than `waitMsMax`. */
  async run<T>(call: () => Promise<T>, waitMsMax: number): Promise<T> {
    const deadlineMs = this.#clock.monotonicMs() + waitMsMax;
    await new Promise<void>((resolve) => {
      this.#waiting.push(resolve);
      this.#admit();
    });
    try {
      if (this.#clock.monotonicMs() > deadlineMs) throw new Error(`no free connection after ${waitMsMax} ms`);
      return await call();
    } finally {
      this.#running--;
      this.#admit();
    }
  }

  #admit(): void {
    for (; this.#running < this.#size && this.#waiting.length > 0; this.#running++) this.#waiting.shift()?.();
    if (this.isIdle) {
      this.#size = WINDOW_STEP;
      this.#cancelGrowth?.();
      this.#cancelGrowth = undefined;
    } else if (this.#waiting.length > 0 && this.#size < WINDOW_MAX) {
      this.#cancelGrowth ??= this.#growLater();
    }
  }

  #growLater(): () => void {
    const startMs = this.#clock.monotonicMs();
    return this.#clock.after(GROWTH_MS, () => {
      this.#cancelGrowth = undefined;
      // A late timer means that the processor limits the rate, and that more handshakes would lower it.
      const step = this.#clock.monotonicMs() - startMs > 2 * GROWTH_MS ? 1 : WINDOW_STEP;
      if (this.#waiting.length > 0) this.#size = Math.min(WINDOW_MAX, this.#size + step);
      this.#admit();
    });
  }
}
