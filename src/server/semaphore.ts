/** Limits how many tasks run at a time. The others wait in FIFO order. */
export class Semaphore {
  readonly #max: number;
  /** Oldest first. */
  readonly #waiting = new Set<() => void>();
  #taken = 0;

  constructor(max: number) {
    this.#max = max;
  }

  async run<T>(body: () => T | Promise<T>): Promise<T> {
    if (!this.tryAcquire()) await this.acquire();
    try {
      return await body();
    } finally {
      this.release();
    }
  }

  /** Acquires a slot if one is free, and returns whether it did. The caller must release it. */
  tryAcquire(): boolean {
    if (this.#taken >= this.#max) return false;
    this.#taken++;
    return true;
  }

  /** Resolves with true once the caller holds a slot, or with false if `signal` is aborted first. */
  acquire(signal?: AbortSignal): Promise<boolean> {
    if (signal?.aborted === true) return Promise.resolve(false);
    if (this.tryAcquire()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const onAcquired = (): void => {
        signal?.removeEventListener('abort', onAbort);
        resolve(true);
      };
      const onAbort = (): void => {
        this.#waiting.delete(onAcquired);
        resolve(false);
      };
      this.#waiting.add(onAcquired);
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  /** Passes the slot to the oldest waiter, if any. */
  release(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#taken--;
      return;
    }
    this.#waiting.delete(next);
    next();
  }
}
