import { Queue } from '#core/base/queue.ts';

/** Runs at most `max` tasks at a time, in FIFO order. */
export class Semaphore {
  readonly #max: number;
  readonly #waiting = new Queue<() => void>();
  #running = 0;

  constructor(max: number) {
    this.#max = max;
  }

  async run<T>(body: () => T | Promise<T>): Promise<T> {
    if (this.#running < this.#max) this.#running++;
    // A task that ends passes its slot directly to the next waiter.
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await body();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }
}
