/**
 * Frames on their way to the socket, collected during one turn of the event loop and written at its end. They are copied into one
 * buffer: for most of what gRPC sends that is cheaper than a list of pieces. Only the pieces of long answers may go to the socket as they are.
 */

import type { Socket } from 'node:net';
import { type FramedBlock, STRIDE_BYTES } from '../../base/framed-block.ts';
import { letGo } from '../../base/shared-memory.ts';
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES, FrameType } from './protocol.ts';
import type { ErrorCode } from './protocol.ts';
import { LARGE_TLS_WRITE_CHUNK_BYTES, WRITE_CHUNK_BYTES } from './socket-capacity.ts';

const CHUNK_BYTES = 64 * 1024;
/**
 * For large answers: all that a socket is given at once, and the frame with which it becomes too much. Over TLS, Node encrypts one buffer where
 * it is, but copies several into one first.
 */
const PORTION_CHUNK_BYTES = WRITE_CHUNK_BYTES + 2 * FRAME_BYTES_MAX;
const LARGE_CHUNK_BYTES = LARGE_TLS_WRITE_CHUNK_BYTES + 2 * FRAME_BYTES_MAX;
/** Kept for reuse by all connections, of each size. */
const SPARE_BYTES_MAX = 2 * 1024 ** 2;
const spareChunks = new Map<number, Buffer[]>([
  [CHUNK_BYTES, []],
  [PORTION_CHUNK_BYTES, []],
  [LARGE_CHUNK_BYTES, []],
]);
/** More chunks and blocks than a socket is given while it does not send: see SocketCapacity. */
const GIVEN_MAX = 16;
/** Fewer bytes are copied in less time than a socket needs for one more piece. */
const BORROWED_BYTES_MIN = 4096;

/** The 5 bytes before each gRPC message. */
export const MESSAGE_PREFIX_BYTES = 5;

export class FrameWriter {
  readonly #borrows: boolean;
  /** What comes before #chunk[#from, #at) in this turn: stretches of chunks, and borrowed bytes. */
  #parts: Uint8Array[] = [];
  #partsBytes = 0;
  #chunk: Buffer | undefined;
  #from = 0;
  #at = 0;
  /** Of the chunks that follow in this turn. */
  #chunkBytes = CHUNK_BYTES;
  /** The chunks of this turn, the pieces whose last bytes were borrowed in it, and the blocks that were lent in it. */
  #chunks: Buffer[] = [];
  #spent: Uint8Array[] = [];
  #lent: FramedBlock[] = [];
  /** The same of earlier turns. The socket may still read them, so none may be used again or freed before it is empty. */
  #givenChunks: Buffer[] = [];
  #givenPieces: Uint8Array[] = [];
  #givenBlocks: FramedBlock[] = [];
  /** See prepareFor(). */
  #portionBytes = 0;

  /** `borrows` is for sockets that write a list of pieces without copying them, which those with TLS do not. */
  constructor({ borrows } = { borrows: false }) {
    this.#borrows = borrows;
  }

  /** Bytes collected since the last flush. */
  get pendingBytes(): number {
    return this.#partsBytes + this.#at - this.#from;
  }

  /** Whether nothing more should be written in this turn: a socket with TLS would copy lent frames together with what follows them. */
  get isComplete(): boolean {
    return this.#lent.length > 0 && !this.#borrows;
  }

  /** How much payload lend() may be given now. */
  get lendableBytes(): number {
    const { pendingBytes } = this;
    if (!this.#borrows && pendingBytes > 0) return 0;
    // As without lending, a portion ends with the frame that fills it.
    return Math.ceil(Math.max(this.#portionBytes - pendingBytes, 0) / FRAME_BYTES_MAX) * FRAME_BYTES_MAX;
  }

  /** Called before so much is written in one turn. */
  prepareFor(bytes: number): void {
    this.#portionBytes = bytes;
    if (bytes <= CHUNK_BYTES) return;
    this.#chunkBytes = bytes <= WRITE_CHUNK_BYTES || this.#borrows ? PORTION_CHUNK_BYTES : LARGE_CHUNK_BYTES;
  }

  /** Writes a header and leaves room for the payload, whose place in `target` it returns. */
  frame(type: number, flags: number, streamId: number, length: number): number {
    const at = this.#reserve(FRAME_HEADER_BYTES + length);
    return putHeader(this.target, at, type, flags, streamId, length);
  }

  /** Writes the header of a DATA frame. Its `length` bytes must follow at once, by copy() and borrow(). */
  beginData(streamId: number, flags: number, length: number): void {
    const at = this.#reserve(FRAME_HEADER_BYTES);
    putHeader(this.target, at, FrameType.Data, flags, streamId, length);
  }

  copy(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length);
    this.target.set(bytes, at);
  }

  /** As copy(), for bytes of a piece that nobody changes, and that is freed by spend() only. */
  borrow(bytes: Uint8Array): void {
    if (!this.#borrows || bytes.length < BORROWED_BYTES_MIN) return this.copy(bytes);
    this.#addPart(bytes);
  }

  /** Writes headers into the gaps of the block from `start` to `end`, which then goes to the socket as it is. */
  lend(streamId: number, block: FramedBlock, start: number, end: number): void {
    const { bytes } = block;
    for (let at = start; at < end; at += STRIDE_BYTES) {
      putHeader(bytes, at, FrameType.Data, 0, streamId, Math.min(STRIDE_BYTES, end - at) - FRAME_HEADER_BYTES);
    }
    block.isLent = true;
    this.#lent.push(block);
    this.#addPart(Buffer.from(bytes.buffer, start, end - start));
  }

  /** Lets go of the piece as soon as the socket does not need what was borrowed from it. */
  spend(piece: Uint8Array): void {
    this.#spent.push(piece);
  }

  /** The buffer that the last frame() is in. */
  get target(): Buffer {
    return this.#chunk as Buffer;
  }

  /** A HEADERS frame with the first `length` bytes of `block`. */
  headers(streamId: number, flags: number, block: Buffer, length: number): void {
    const at = this.frame(FrameType.Headers, flags, streamId, length);
    const out = this.target;
    // The usual block has a few bytes: not worth a call.
    if (length <= 32) for (let i = 0; i < length; i++) out[at + i] = block[i] as number;
    else block.copy(out, at, 0, length);
  }

  /** A DATA frame with one whole gRPC message. */
  message(streamId: number, flags: number, head: Uint8Array, tail: Uint8Array | undefined): void {
    const length = head.length + (tail?.length ?? 0);
    const at = this.frame(FrameType.Data, flags, streamId, MESSAGE_PREFIX_BYTES + length);
    const out = this.target;
    putMessagePrefix(out, at, length);
    out.set(head, at + MESSAGE_PREFIX_BYTES);
    if (tail !== undefined) out.set(tail, at + MESSAGE_PREFIX_BYTES + head.length);
  }

  rstStream(streamId: number, code: ErrorCode): void {
    const at = this.frame(FrameType.RstStream, 0, streamId, 4);
    this.target.writeUInt32BE(code, at);
  }

  windowUpdate(streamId: number, increment: number): void {
    const at = this.frame(FrameType.WindowUpdate, 0, streamId, 4);
    this.target.writeUInt32BE(increment, at);
  }

  goaway(lastStreamId: number, code: ErrorCode, debug: string): void {
    const at = this.frame(FrameType.Goaway, 0, 0, 8 + Buffer.byteLength(debug, 'latin1'));
    this.target.writeUInt32BE(lastStreamId, at);
    this.target.writeUInt32BE(code, at + 4);
    this.target.write(debug, at + 8, 'latin1');
  }

  /** A frame with this payload, for what is rare. */
  raw(type: number, flags: number, payload: Uint8Array): void {
    const at = this.frame(type, flags, 0, payload.length);
    this.target.set(payload, at);
  }

  /** SETTINGS: each one's identifier and value. */
  settings(settings: readonly (readonly [number, number])[]): void {
    const payload = Buffer.alloc(settings.length * 6);
    for (const [i, [setting, value]] of settings.entries()) {
      payload.writeUInt16BE(setting, i * 6);
      payload.writeUInt32BE(value, i * 6 + 2);
    }
    this.raw(FrameType.Settings, 0, payload);
  }

  /** Hands everything to the socket. */
  flushTo(socket: Socket): void {
    if (this.pendingBytes === 0) return;
    // Over TLS, what is written is taken a little later, and mostly nobody is told.
    if (socket.writableLength === 0) this.taken();
    this.#endPart();
    for (const chunk of this.#chunks) this.#givenChunks.push(chunk);
    for (const piece of this.#spent) this.#givenPieces.push(piece);
    for (const block of this.#lent) this.#givenBlocks.push(block);
    this.#writeParts(socket);
    if (socket.writableLength === 0) this.taken();
    // The socket was never found empty: these are left to the garbage collection.
    else if (this.#givenChunks.length + this.#givenBlocks.length > GIVEN_MAX) this.#forgetGiven();
    this.clear();
  }

  /** Nothing is left in the socket: the system has taken it all, and the chunks are free again. */
  taken(): void {
    for (const chunk of this.#givenChunks) release(chunk);
    for (const block of this.#givenBlocks) block.isLent = false;
    for (const piece of this.#givenPieces) letGo(piece);
    this.#forgetGiven();
  }

  /** Forgets what was collected. */
  clear(): void {
    this.#parts = [];
    this.#partsBytes = 0;
    this.#chunks = [];
    this.#spent = [];
    this.#lent = [];
    this.#portionBytes = 0;
    this.#chunk = undefined;
    this.#chunkBytes = CHUNK_BYTES;
    this.#from = 0;
    this.#at = 0;
  }

  #writeParts(socket: Socket): void {
    const last = this.#parts.pop() as Uint8Array;
    const isList = this.#parts.length > 0;
    if (isList) socket.cork();
    for (const part of this.#parts) socket.write(part);
    if (this.#givenPieces.length + this.#givenBlocks.length === 0) socket.write(last);
    else {
      // A short write is followed by no 'drain', and the connection may stay idle with the memory of its last answer.
      socket.write(last, () => {
        if (socket.writableLength === 0) this.taken();
      });
    }
    if (isList) socket.uncork();
  }

  #forgetGiven(): void {
    this.#givenChunks = [];
    this.#givenPieces = [];
    this.#givenBlocks = [];
  }

  #addPart(bytes: Uint8Array): void {
    this.#endPart();
    this.#parts.push(bytes);
    this.#partsBytes += bytes.length;
  }

  #endPart(): void {
    if (this.#at === this.#from) return;
    this.#parts.push(this.target.subarray(this.#from, this.#at));
    this.#partsBytes += this.#at - this.#from;
    this.#from = this.#at;
  }

  /** The place of `bytes` bytes in a row in #chunk. */
  #reserve(bytes: number): number {
    const chunk = this.#chunk;
    if (chunk !== undefined && this.#at + bytes <= chunk.length) {
      const at = this.#at;
      this.#at = at + bytes;
      return at;
    }
    this.#endPart();
    const size = Math.max(bytes, this.#chunkBytes);
    this.#chunk = spareChunks.get(size)?.pop() ?? Buffer.allocUnsafeSlow(size);
    this.#chunks.push(this.#chunk);
    this.#from = 0;
    this.#at = bytes;
    return 0;
  }
}

/** What is not kept is given back at once: left to a garbage collection, it would make for one every few large answers. */
function release(chunk: Buffer): void {
  const spare = spareChunks.get(chunk.length);
  if (spare !== undefined && spare.length * chunk.length < SPARE_BYTES_MAX) spare.push(chunk);
  else (chunk.buffer as ArrayBuffer).transfer(0);
}

/** Returns where the payload begins. */
function putHeader(out: Uint8Array, at: number, type: number, flags: number, streamId: number, length: number): number {
  out[at] = length >>> 16;
  out[at + 1] = length >>> 8;
  out[at + 2] = length;
  out[at + 3] = type;
  out[at + 4] = flags;
  out[at + 5] = streamId >>> 24;
  out[at + 6] = streamId >>> 16;
  out[at + 7] = streamId >>> 8;
  out[at + 8] = streamId;
  return at + FRAME_HEADER_BYTES;
}

/** Not compressed, `length` bytes. */
export function putMessagePrefix(out: Uint8Array, at: number, length: number): void {
  out[at] = 0;
  out[at + 1] = length >>> 24;
  out[at + 2] = length >>> 16;
  out[at + 3] = length >>> 8;
  out[at + 4] = length;
}
