import { GRPC_PREFIX_BYTES } from './grpc-frame.ts';

/** Receives the events of one call. onEnd is the last. */
export interface CallHandler {
  /** An encoded response; valid during the call only. Without `collect` its bytes are empty. */
  onMessage(message: Uint8Array, lengthBytes: number): void;
  /** grpc-status; -1 with a reason when the call ended without one. */
  onEnd(status: number, text: string): void;
  /** Whether to reassemble messages that span several frames, which costs a copy. */
  readonly collect: boolean;
}

const NOTHING = Buffer.alloc(0);

/** One call on a connection. Reassembles its response messages. */
export class ClientStream {
  readonly id: number;
  readonly handler: CallHandler;
  sendWindow: number;
  /** Bytes received, less those granted by WINDOW_UPDATE. Negative while a large message arrives. */
  #consumed = 0;
  /** The message being received: first its prefix, then its bytes. */
  readonly #prefix = Buffer.alloc(GRPC_PREFIX_BYTES);
  #prefixLength = 0;
  #message: Buffer = NOTHING;
  /**
   * The reassembly buffer. It is reused, because garbage collection would otherwise take a core from the measured
   * server.
   */
  #assembly: Buffer = NOTHING;
  #messageLength = 0;
  #messageAt = 0;

  constructor(id: number, handler: CallHandler, sendWindow: number) {
    this.id = id;
    this.handler = handler;
    this.sendWindow = sendWindow;
  }

  /**
   * The increment of the WINDOW_UPDATE that is due, or 0. As in grpc-go, one is due after a quarter of the window, and
   * a message that does not fit into the window is granted in full.
   */
  takeWindowUpdate(windowBytes: number): number {
    const missing = this.#prefixLength === GRPC_PREFIX_BYTES ? this.#messageLength - this.#messageAt : 0;
    let increment = missing > windowBytes - this.#consumed ? this.#messageLength : 0;
    if (this.#consumed - increment >= windowBytes / 4) increment = this.#consumed;
    this.#consumed -= increment;
    return increment;
  }

  consume(data: Buffer): void {
    this.#consumed += data.length;
    let at = 0;
    while (at < data.length) {
      if (this.#prefixLength < GRPC_PREFIX_BYTES) {
        at = this.#takePrefix(data, at);
        if (this.#prefixLength < GRPC_PREFIX_BYTES) break;
        if (this.#takeWhole(data, at)) {
          at += this.#messageLength;
          continue;
        }
      }
      at = this.#takePartial(data, at);
    }
  }

  #takePrefix(data: Buffer, at: number): number {
    const taken = Math.min(GRPC_PREFIX_BYTES - this.#prefixLength, data.length - at);
    for (let i = 0; i < taken; i++) this.#prefix[this.#prefixLength++] = data[at + i] as number;
    if (this.#prefixLength === GRPC_PREFIX_BYTES) {
      if (this.#prefix[0] !== 0) throw new Error('received a compressed message, which was not requested');
      this.#messageLength = this.#prefix.readUInt32BE(1);
      this.#messageAt = 0;
    }
    return at + taken;
  }

  /** The common case: the entire message is in this frame. */
  #takeWhole(data: Buffer, at: number): boolean {
    const end = at + this.#messageLength;
    if (end > data.length) {
      this.#message = this.handler.collect ? this.#bufferFor(this.#messageLength) : NOTHING;
      return false;
    }
    this.#prefixLength = 0;
    this.handler.onMessage(this.handler.collect ? data.subarray(at, end) : NOTHING, this.#messageLength);
    return true;
  }

  #bufferFor(bytes: number): Buffer {
    if (bytes > this.#assembly.length)
      this.#assembly = Buffer.allocUnsafeSlow(Math.max(bytes, 2 * this.#assembly.length));
    return this.#assembly.subarray(0, bytes);
  }

  #takePartial(data: Buffer, at: number): number {
    const length = Math.min(data.length - at, this.#messageLength - this.#messageAt);
    if (this.handler.collect) data.copy(this.#message, this.#messageAt, at, at + length);
    this.#messageAt += length;
    if (this.#messageAt === this.#messageLength) {
      this.#prefixLength = 0;
      this.handler.onMessage(this.#message, this.#messageLength);
      this.#message = NOTHING;
    }
    return at + length;
  }
}
