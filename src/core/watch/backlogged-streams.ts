/**
 * Detects a watch stream that has a backlog although its client reads.
 *
 * HTTP/2 lets a stream send one flow-control window per round trip, and a round trip takes at least one event-loop
 * iteration. The window of etcd's Go client may stay at 64 kB, so iterations that produce more events starve it.
 */

/** A stream with more unsent bytes is backlogged. */
export const BACKLOG_BYTES_MIN = 512 * 1024;
const SAMPLE_MS = 20;
/** A client that takes half of the smallest window between two samples is reading promptly. */
const PROMPT_BYTES = 32 * 1024;
/** A prompt client may miss samples when it has to wait for a processor. */
const HOLD_MS = 100;

export interface SendingStream {
  readonly backlogBytes: number;
  /** All bytes that have left the stream's backlog so far. */
  readonly deliveredBytes: number;
}

export class BackloggedStreams {
  /** Each with its deliveredBytes at the last sample. */
  readonly #streams = new Map<SendingStream, number>();
  #sampledMs = -Infinity;
  #starvingUntilMs = -Infinity;

  add(stream: SendingStream): void {
    if (!this.#streams.has(stream)) this.#streams.set(stream, stream.deliveredBytes);
  }

  delete(stream: SendingStream): void {
    this.#streams.delete(stream);
  }

  isStarving(nowMs: number): boolean {
    if (this.#streams.size === 0) return false;
    if (nowMs - this.#sampledMs >= SAMPLE_MS) this.#sample(nowMs);
    return nowMs < this.#starvingUntilMs;
  }

  #sample(nowMs: number): void {
    this.#sampledMs = nowMs;
    for (const [stream, before] of this.#streams) {
      const { backlogBytes, deliveredBytes } = stream;
      if (backlogBytes <= BACKLOG_BYTES_MIN) {
        this.#streams.delete(stream);
        continue;
      }
      this.#streams.set(stream, deliveredBytes);
      if (deliveredBytes - before >= PROMPT_BYTES) this.#starvingUntilMs = nowMs + HOLD_MS;
    }
  }
}
