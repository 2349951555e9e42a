/**
 * Delivers a stream's input to its call in order: each complete message, then the half-close. Messages are queued while
 * the call has paused reading or an earlier message is being decompressed.
 */

import { Code, EtcdError } from '#core/base/etcd-error.ts';
import type { CallReceiver } from '../transport.ts';
import { decompress } from './decompress.ts';
import { MessageAssembler, requestCopy } from './message-assembler.ts';
import type { MessageSink } from './message-assembler.ts';

interface QueuedMessage {
  readonly bytes: Buffer;
  readonly isCompressed: boolean;
}

/** Estimated memory overhead per queued message. */
const QUEUED_OVERHEAD_BYTES = 128;

/** The stream as its input uses it. */
export interface InboundOwner {
  /** Returns undefined once the call has ended. */
  receiver(): CallReceiver | undefined;
  /** Ends the call. */
  fail(error: EtcdError): void;
  /** heldBytes may have changed asynchronously. */
  changed(): void;
  /** See MessageSink. */
  reserve(bytes: number): void;
  /** A message has grown by decompression, without a reservation. The owner may end the call. */
  inflated(): void;
}

export class Inbound implements MessageSink {
  readonly #owner: InboundOwner;
  readonly #encoding: string | undefined;
  readonly #bytesMax: number;
  readonly #assembler: MessageAssembler;
  readonly #queue: QueuedMessage[] = [];
  #heldBytes = 0;
  #isPaused = false;
  #cancelDecompression: (() => void) | undefined;
  /** Set after a framing error. Further input is ignored, and the call ends as soon as its status can be sent. */
  #isBroken = false;
  /** The client has sent its last frame. */
  #isEnded = false;
  #isEndDelivered = false;

  constructor(owner: InboundOwner, encoding: string | undefined, bytesMax: number) {
    this.#owner = owner;
    this.#encoding = encoding;
    this.#bytesMax = bytesMax;
    this.#assembler = new MessageAssembler(this, bytesMax);
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get #isDecompressing(): boolean {
    return this.#cancelDecompression !== undefined;
  }

  get missingBytes(): number {
    return this.#assembler.missingBytes;
  }

  /** Memory used by queued messages, and by the incomplete one. */
  get heldBytes(): number {
    return this.#heldBytes + this.#assembler.heldBytes;
  }

  /** Ignores all further input. */
  discard(): void {
    this.#isBroken = true;
  }

  /** Call when the stream has ended. No limit counts its messages any more, so none may wait for decompression. */
  close(): void {
    this.#cancelDecompression?.();
  }

  data(buf: Buffer, start: number, end: number): void {
    if (!this.#isBroken) this.#isBroken = !this.#assembler.feed(buf, start, end);
  }

  end(): void {
    this.#isEnded = true;
    if (this.#assembler.isWithinMessage) {
      this.#owner.fail(new EtcdError(Code.Internal, 'grpc: the request ended within a message'));
    } else {
      this.#release();
    }
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#release();
  }

  reserve(bytes: number): void {
    this.#owner.reserve(bytes);
  }

  assembled(bytes: Buffer, isCompressed: boolean): void {
    if (this.#isPaused || this.#isDecompressing || this.#queue.length > 0) {
      this.#queue.push({ bytes: ownCopy(bytes), isCompressed });
      this.#heldBytes += bytes.length + QUEUED_OVERHEAD_BYTES;
    } else {
      this.#deliver(bytes, isCompressed);
    }
  }

  assemblyFailed(error: EtcdError): void {
    this.#owner.fail(error);
  }

  #deliver(bytes: Buffer, isCompressed: boolean): void {
    if (!isCompressed) {
      this.#owner.receiver()?.message(bytes);
      return;
    }
    if (this.#owner.receiver() === undefined) return;
    this.#heldBytes += bytes.length;
    this.#cancelDecompression = decompress(bytes, this.#encoding, this.#bytesMax, (result) => {
      this.#cancelDecompression = undefined;
      this.#heldBytes -= bytes.length;
      if (result instanceof EtcdError) {
        this.#owner.fail(result);
      } else {
        this.#owner.inflated();
        this.#owner.receiver()?.message(result);
        this.#release();
      }
      this.#owner.changed();
    });
  }

  #release(): void {
    while (!this.#isPaused && !this.#isDecompressing) {
      const next = this.#queue.shift();
      if (next === undefined) break;
      this.#heldBytes -= next.bytes.length + QUEUED_OVERHEAD_BYTES;
      this.#deliver(next.bytes, next.isCompressed);
    }
    const isDone = this.#isEnded && !this.#isPaused && !this.#isDecompressing && this.#queue.length === 0;
    if (!isDone || this.#isEndDelivered) return;
    this.#isEndDelivered = true;
    this.#owner.receiver()?.halfClosed();
  }
}

/** Copies a view, which would otherwise pin its entire receive buffer. */
function ownCopy(bytes: Buffer): Buffer {
  return bytes.length === bytes.buffer.byteLength ? bytes : requestCopy(bytes);
}
