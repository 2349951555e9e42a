/**
 * How much a connection's socket is given at once. Large writes cost less for each byte, but whatever comes next, the answer to a
 * keep-alive ping too, waits behind them. So only a client gets them that has shown that it reads fast.
 */

import type { Clock } from '../../ports/clock.ts';

/** With so many bytes in the socket, streams keep theirs queued. */
export const WRITE_CHUNK_BYTES = 256 * 1024;
/** Over TLS a larger portion saves no more, and Node keeps a buffer of its size for as long as the connection lasts. */
export const LARGE_TLS_WRITE_CHUNK_BYTES = 512 * 1024;
const LARGE_WRITE_CHUNK_BYTES = 1024 * 1024;
/** A client reads fast once it has taken so much without delay. That is more than the system accepts for one that reads nothing. */
const PROVEN_BYTES = 8 * 1024 * 1024;
const DELAY_MS = 50;

export class SocketCapacity {
  readonly #clock: Clock;
  readonly #largeBytes: number;
  #bytes = 0;
  /** What was written in whole portions since the last delay. */
  #promptBytes = 0;
  /** Since when the socket holds a whole portion, if it does. */
  #fullSinceMs: number | undefined;

  constructor(clock: Clock, isTls: boolean) {
    this.#clock = clock;
    this.#largeBytes = isTls ? LARGE_TLS_WRITE_CHUNK_BYTES : LARGE_WRITE_CHUNK_BYTES;
  }

  /** What the socket holds because the system did not take it. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The largest portion that this client may get. */
  get portionBytesMax(): number {
    return this.#promptBytes >= PROVEN_BYTES ? this.#largeBytes : WRITE_CHUNK_BYTES;
  }

  /** The socket was given `writtenBytes` more, and now holds `bytes`. Returns by how much what it holds beyond a usual portion has changed. */
  note(writtenBytes: number, bytes: number): number {
    const change = Math.max(bytes, WRITE_CHUNK_BYTES) - Math.max(this.#bytes, WRITE_CHUNK_BYTES);
    this.#bytes = bytes;
    if (writtenBytes >= WRITE_CHUNK_BYTES) this.#promptBytes += writtenBytes;
    if (bytes >= WRITE_CHUNK_BYTES) {
      this.#fullSinceMs ??= this.#clock.monotonicMs();
    } else if (this.#fullSinceMs !== undefined) {
      if (this.#clock.monotonicMs() - this.#fullSinceMs > DELAY_MS) this.#promptBytes = 0;
      this.#fullSinceMs = undefined;
    }
    return change;
  }
}
