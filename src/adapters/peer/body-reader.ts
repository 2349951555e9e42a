/** Reads a request body incrementally, with an idle timeout. */
import type { IncomingMessage } from 'node:http';
import type { Clock } from '#core/ports/clock.ts';
import { ChunkBuffer } from './codec/chunk-buffer.ts';

const never = (): boolean => false;

/** The body ended before its announced length. */
export class BodyEndedError extends Error {
  override readonly name = 'BodyEndedError';

  constructor() {
    super('unexpected EOF');
  }
}

export class BodyReader {
  readonly #request: IncomingMessage;
  readonly #clock: Clock;
  readonly #stallMs: number;
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #buffer = new ChunkBuffer();

  constructor(request: IncomingMessage, clock: Clock, stallMs: number) {
    this.#request = request;
    this.#clock = clock;
    this.#stallMs = stallMs;
    this.#chunks = (request as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
  }

  /** Eight bytes, big endian. Throws BodyEndedError or the connection's error. */
  async uint64(): Promise<number> {
    for (;;) {
      const value = this.#buffer.uint64();
      if (value !== undefined) return value;
      await this.#more();
    }
  }

  async bytes(count: number): Promise<Uint8Array> {
    for (;;) {
      const bytes = this.#buffer.bytes(count);
      if (bytes !== undefined) return bytes;
      await this.#more();
    }
  }

  /** Streams the rest of the body. Throws if the sender disconnects before the end. */
  async *rest(): AsyncGenerator<Uint8Array> {
    yield* this.#buffer.drain();
    const idleTimeout = new IdleTimeout(this.#clock, this.#stallMs, () => this.#stalled());
    try {
      for (;;) {
        idleTimeout.begin();
        const { done, value } = await this.#chunks.next();
        idleTimeout.end();
        if (done === true) return;
        yield value;
      }
    } finally {
      idleTimeout.stop();
    }
  }

  /** The complete body; undefined if it exceeds `bytesMax`, or if `isTooMuch` rejects the size read so far. */
  async all(bytesMax: number, isTooMuch: (bytes: number) => boolean = never): Promise<Uint8Array | undefined> {
    for (let chunk = await this.#next(); chunk !== undefined; chunk = await this.#next()) {
      this.#buffer.push(chunk);
      if (this.#buffer.length > bytesMax || isTooMuch(this.#buffer.length)) return undefined;
    }
    return this.#buffer.bytes(this.#buffer.length);
  }

  async #more(): Promise<void> {
    const chunk = await this.#next();
    if (chunk === undefined) throw new BodyEndedError();
    this.#buffer.push(chunk);
  }

  async #next(): Promise<Uint8Array | undefined> {
    const cancel = this.#clock.after(this.#stallMs, () => this.#stalled());
    try {
      const next = await this.#chunks.next();
      return next.done === true ? undefined : next.value;
    } finally {
      cancel();
    }
  }

  #stalled(): void {
    this.#request.destroy(new Error(`nothing came for ${this.#stallMs} ms`));
  }
}

/** An idle timeout that shares one timer among many waits. A timer per chunk would cost more than reading the chunk. */
class IdleTimeout {
  readonly #clock: Clock;
  readonly #ms: number;
  readonly #tooLong: () => void;
  /** The start of the current wait; undefined between waits. */
  #sinceMs: number | undefined;
  #cancel: () => void;

  constructor(clock: Clock, ms: number, tooLong: () => void) {
    this.#clock = clock;
    this.#ms = ms;
    this.#tooLong = tooLong;
    this.#cancel = clock.after(ms, () => this.#check());
  }

  begin(): void {
    this.#sinceMs = this.#clock.monotonicMs();
  }

  end(): void {
    this.#sinceMs = undefined;
  }

  stop(): void {
    this.#cancel();
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs();
    const leftMs = this.#ms - (nowMs - (this.#sinceMs ?? nowMs));
    if (leftMs <= 0) this.#tooLong();
    else this.#cancel = this.#clock.after(leftMs, () => this.#check());
  }
}
