/**
 * Hands a connection's bytes to its parser, for no longer than a turn at a time, so that a client that sends much does not hold up
 * the others. What is left comes in the next turn of the event loop, and reading waits with it.
 */

import type { Socket } from 'node:net';
import type { Clock } from '../../ports/clock.ts';
import type { FrameParser } from './frame-parser.ts';

/** How long the frames of one connection may hold up others; it is looked at every so many frames. */
const TURN_MS = 2;
const TURN_FRAMES = 16;

export interface ReadSchedulerDeps {
  readonly socket: Socket;
  readonly clock: Clock;
  readonly parser: FrameParser;
  readonly isClosed: () => boolean;
  /** What the parser or its sink threw. */
  readonly onError: (error: unknown) => void;
}

export class ReadScheduler {
  /** When the turn began: the time that everything in it has. */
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
      return ++frames % TURN_FRAMES === 0 && clock.monotonicMs() - this.nowMs > TURN_MS;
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
