/** Gives up on a store that does not move: however long an operation takes, something has to happen all the time. */
import type { Clock } from '../ports/clock.ts';

/** What was written has to reach a disk, or be put together of its parts, before it is an object: at least 50 MB/s. */
const SETTLED_BYTES_PER_MS = 50_000;

export class IdleTimeout {
  readonly signal: AbortSignal;
  readonly #aborting = new AbortController();
  readonly #clock: Clock;
  readonly #ms: number;
  #cancel: () => void = () => {};

  /** `stopped`: aborts it, too. */
  constructor(clock: Clock, ms: number, stopped: AbortSignal) {
    this.#clock = clock;
    this.#ms = ms;
    this.signal = AbortSignal.any([this.#aborting.signal, stopped]);
    this.moved();
  }

  /** Something has happened, and what follows may take longer by `extraMs`. */
  moved(extraMs = 0): void {
    const ms = this.#ms + extraMs;
    this.#cancel();
    this.#cancel = this.#clock.after(ms, () => {
      this.#aborting.abort(new Error(`no answer within ${Math.round(ms / 1000)} s`));
    });
  }

  end(): void {
    this.#cancel();
  }

  async *watch(chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    for await (const chunk of chunks) {
      bytes += chunk.length;
      this.signal.throwIfAborted();
      this.moved();
      yield chunk;
    }
    this.moved(bytes / SETTLED_BYTES_PER_MS);
  }
}
