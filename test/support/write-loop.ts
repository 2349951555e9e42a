import { setTimeout as sleep } from 'node:timers/promises';

export interface Pace {
  readonly loops: number;
  readonly pauseMs: number;
}

/** The shortest pause after a write that failed. */
const RETRY_MS = 20;

/** Writes until stopped. Each write gets a new number for its key, because a write that failed may still commit. */
export class WriteLoop {
  readonly #write: (number: number) => Promise<void>;
  readonly #pace: Pace;
  #count = 0;
  #isStopped = false;
  #ended: Promise<unknown> = Promise.resolve();

  /** `write` rejects unless the write was acknowledged. */
  constructor(write: (number: number) => Promise<void>, pace: Pace) {
    this.#write = write;
    this.#pace = pace;
  }

  start(): void {
    this.#isStopped = false;
    this.#ended = Promise.all(Array.from({ length: this.#pace.loops }, () => this.#run()));
  }

  /** Resolves once no write is in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#ended;
  }

  async #run(): Promise<void> {
    const { pauseMs } = this.#pace;
    while (!this.#isStopped) {
      try {
        await this.#write(this.#count++);
        if (pauseMs > 0) await sleep(pauseMs);
      } catch {
        await sleep(Math.max(pauseMs, RETRY_MS));
      }
    }
  }
}
