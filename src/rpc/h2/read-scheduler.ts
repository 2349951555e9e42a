/**
 * Feeds a connection's bytes to its parser in time slices, so that a busy client cannot delay the others. The remainder
 * is parsed in the next event-loop iteration, and the socket is paused until then.
 */

import type { Socket } from 'node:net';
import type { Clock } from '../../ports/clock.ts';
import type { FrameParser } from './frame-parser.ts';

/** Length of a time slice. The clock is checked every FRAMES_PER_CHECK frames. */
const SLICE_MS = 2;
const FRAMES_PER_CHECK = 16;

export interface ReadSchedulerDeps {
  readonly socket: Socket;
  readonly clock: Clock;
  readonly parser: FrameParser;
  readonly isClosed: () => boolean;
  /** Receives errors thrown by the parser or its sink. */
  readonly onError: (error: unknown) => void;
}

export class ReadScheduler {
  /** Start of the current time slice. Used as the arrival time of all frames in it. */
  nowMs: number;
  readonly #deps: ReadSchedulerDeps;
  #later: Buffer | undefined;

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
      if (isClosed()) return true;
      return ++frames % FRAMES_PER_CHECK === 0 && clock.monotonicMs() - this.nowMs > SLICE_MS;
    };
    try {
      const parsed = parser.feed(chunk, isDone);
      if (parsed < chunk.length && !isClosed()) this.#feedLater(chunk.subarray(parsed));
    } catch (error) {
      onError(error);
    }
  }

  #feedLater(rest: Buffer): void {
    const { socket } = this.#deps;
    this.#later = rest;
    socket.pause();
    setImmediate(() => {
      const later = this.#later;
      this.#later = undefined;
      if (later === undefined || this.#deps.isClosed()) return;
      this.feed(later);
      if (this.#later === undefined) socket.resume();
    });
  }
}
