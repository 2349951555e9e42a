/**
 * Buffers the body of a plain HTTP request between its DATA frames and its reader. All unread bytes share one buffer,
 * so a body sent in one-byte frames uses no more memory than any other.
 */
import { GrowingBuffer } from '#server/callers/growing-buffer.ts';

export interface BodyOwner {
  /** The reader has started. The client may be waiting for `100 Continue` before it sends the body. */
  bodyWanted(): void;
  /** The reader consumed `bytes` bytes and now owns their memory. */
  bodyTaken(bytes: number): void;
}

export class RequestBody implements AsyncIterable<Uint8Array> {
  readonly #owner: BodyOwner;
  readonly #buffer = new GrowingBuffer();
  #isEnded = false;
  #isBroken = false;
  #wake: (() => void) | undefined;

  constructor(owner: BodyOwner) {
    this.#owner = owner;
  }

  /** Memory used by the buffer. */
  get heldBytes(): number {
    return this.#buffer.capacity;
  }

  push(part: Uint8Array): void {
    this.#buffer.push(part);
    this.#changed();
  }

  end(): void {
    this.#isEnded = true;
    this.#changed();
  }

  /** Aborts the body. The reader gets an error unless end() was called before. */
  break(): void {
    this.#isBroken = true;
    this.#buffer.clear();
    this.#changed();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    this.#owner.bodyWanted();
    for (;;) {
      if (this.#buffer.length > 0) yield this.#take();
      else if (this.#isEnded) return;
      else if (this.#isBroken) throw new BrokenBodyError();
      else await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  #take(): Uint8Array {
    const taken = this.#buffer.bytes;
    this.#buffer.clear();
    this.#owner.bodyTaken(taken.length);
    return taken;
  }

  #changed(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}

/** Carries the same error code as a read from a reset connection. */
class BrokenBodyError extends Error {
  readonly code = 'ECONNRESET';

  constructor() {
    super('the client is gone before the end of the body');
  }
}
