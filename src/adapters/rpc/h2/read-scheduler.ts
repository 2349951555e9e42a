/**
 * Feeds a connection's bytes to its parser in time slices, so that a busy client cannot delay the others. The remainder
 * is parsed in the next event-loop iteration, and the socket is paused until then. The connection can also pause
 * reading, as backpressure.
 */

import type { Socket } from 'node:net';
import type { Clock } from '#core/ports/clock.ts';
import type { FrameParser } from './frame-parser.ts';

/** Length of a time slice. The clock is checked every FRAMES_PER_CHECK frames. */
const SLICE_MS = 2;
const FRAMES_PER_CHECK = 16;

export interface ReadSchedulerDeps {
  readonly socket: Socket;
  readonly clock: Clock;
  readonly parser: FrameParser;
  readonly isClosed: () => boolean;
  /** A time slice has run out with input left. Backpressure does not count. */
  readonly onDelayed: () => void;
  /** Receives errors thrown by the parser or its sink. */
  readonly onError: (error: unknown) => void;
}

export class ReadScheduler {
  /** Start of the current time slice. Used as the arrival time of all frames in it. */
  nowMs: number;
  readonly #deps: ReadSchedulerDeps;
  /** Bytes that were received and not parsed yet. The socket is paused meanwhile. */
  #later: Buffer | undefined;
  /** Number of pauses in effect. */
  #pauses = 0;

  constructor(deps: ReadSchedulerDeps) {
    this.#deps = deps;
    this.nowMs = deps.clock.monotonicMs();
  }

  feed(chunk: Buffer): void {
    const { clock, parser, isClosed, onError } = this.#deps;
    if (isClosed()) return;
    this.nowMs = clock.monotonicMs();
    let frames = 0;
    const isDone = (): boolean => {
      if (isClosed() || this.#pauses > 0) return true;
      return ++frames % FRAMES_PER_CHECK === 0 && clock.monotonicMs() - this.nowMs > SLICE_MS;
    };
    try {
      const parsed = parser.feed(chunk, isDone);
      if (parsed === chunk.length || isClosed()) return;
      if (this.#pauses === 0) this.#deps.onDelayed();
      this.#later = chunk.subarray(parsed);
      clock.soon(this.pause());
    } catch (error) {
      onError(error);
    }
  }

  /** Stops reading after the current frame, until the returned function is called. Call it exactly once. */
  pause(): () => void {
    this.#pauses++;
    this.#deps.socket.pause();
    return () => {
      if (--this.#pauses > 0) return;
      const later = this.#later;
      this.#later = undefined;
      if (later !== undefined) this.feed(later);
      if (this.#pauses === 0) this.#deps.socket.resume();
    };
  }
}
