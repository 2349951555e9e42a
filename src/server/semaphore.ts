import { Queue } from '../base/queue.ts';

/** Runs so many at a time, in the order in which they came. */
export class Semaphore {
  readonly #max: number;
  readonly #waiting = new Queue<() => void>();
  #running = 0;

  constructor(max: number) {
    this.#max = max;
  }

  async run<T>(body: () => T | Promise<T>): Promise<T> {
    if (this.#running < this.#max) this.#running++;
    // Whoever ends hands on its turn.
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
