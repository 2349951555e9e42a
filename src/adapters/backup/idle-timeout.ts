/** Aborts an operation that makes no progress, however long the operation takes in total. */
import type { Clock } from '#core/ports/clock.ts';

/** Assumed minimum rate (50 MB/s) at which a store syncs or assembles an object after its last chunk. */
const SETTLED_BYTES_PER_MS = 50_000;

export class IdleTimeout {
  readonly signal: AbortSignal;
  readonly #aborting = new AbortController();
  readonly #clock: Clock;
  readonly #ms: number;
  #cancel: () => void = () => {};

  /** `signal` also aborts when `stopped` does. */
  constructor(clock: Clock, ms: number, stopped: AbortSignal) {
    this.#clock = clock;
    this.#ms = ms;
    this.signal = AbortSignal.any([this.#aborting.signal, stopped]);
    this.refresh();
  }

  /** Reports progress and restarts the timer, with `extraMs` added for the next step. */
  refresh(extraMs = 0): void {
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
      this.refresh();
      yield chunk;
    }
    this.refresh(bytes / SETTLED_BYTES_PER_MS);
  }
}
