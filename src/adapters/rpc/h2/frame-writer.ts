/**
 * Collects outgoing frames during one event-loop iteration and writes them to the socket at its end.
 *
 * Frames are copied into one buffer, which for most gRPC traffic is cheaper than a vectored write. Only the segments of
 * large responses may be written zero-copy: see writeOwned() and writeBlock().
 */

import type { Socket } from 'node:net';
import { type FramedBlock, STRIDE_BYTES } from '#core/base/framed-block.ts';
import { releaseShared } from '#core/base/shared-memory.ts';
import { poison } from '../../buffers/scratch.ts';
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES, FrameType } from './protocol.ts';
import type { ErrorCode } from './protocol.ts';
import { LARGE_TLS_WRITE_CHUNK_BYTES, SMALL_WRITE_CHUNK_BYTES, WRITE_CHUNK_BYTES } from './socket-capacity.ts';

const CHUNK_BYTES = 64 * 1024;
/**
 * A flush grows through these sizes. Every connection may hold a buffer at once, and a blocked socket holds one per
 * write, so a buffer must not be much larger than its content.
 */
const GROWING_CHUNK_BYTES = [512, 4096, FRAME_BYTES_MAX + 1024, 2 * FRAME_BYTES_MAX + 1024, CHUNK_BYTES];
/**
 * Buffer sizes for large responses: one write chunk plus the frame that overflows it. Over TLS, Node encrypts a single
 * buffer in place, but first copies multiple buffers into one.
 */
const MEDIUM_CHUNK_BYTES = WRITE_CHUNK_BYTES + 2 * FRAME_BYTES_MAX;
const LARGE_CHUNK_BYTES = LARGE_TLS_WRITE_CHUNK_BYTES + 2 * FRAME_BYTES_MAX;
/** Limits per buffer size on the pool that all connections share. */
const SPARE_BYTES_MAX = 2 * 1024 ** 2;
const SPARE_CHUNKS_MAX = 32;
const spareChunks = new Map<number, Buffer[]>(
  [...GROWING_CHUNK_BYTES, MEDIUM_CHUNK_BYTES, LARGE_CHUNK_BYTES].map((bytes) => [bytes, []]),
);
/** More buffers and blocks than a blocked socket can accumulate (see SocketCapacity). */
const IN_FLIGHT_MAX = 16;
/** Below this size, copying is faster than adding a segment to the socket write. */
const ZERO_COPY_BYTES_MIN = 4096;

/** The 5 bytes before each gRPC message. */
export const MESSAGE_PREFIX_BYTES = 5;

export class FrameWriter {
  readonly #zeroCopy: boolean;
  readonly #onEmpty: (() => void) | undefined;
  /** The callback of the socket's writes. */
  #onWritten: (() => void) | undefined;
  /** Output that precedes #chunk[#from, #at) in this flush: buffer ranges and zero-copy segments. */
  #parts: Uint8Array[] = [];
  #partsBytes = 0;
  #chunk: Buffer | undefined;
  #from = 0;
  #at = 0;
  /** The least size of the next buffers of this flush. */
  #chunkBytes = 0;
  /** Memory used by this flush: its buffers, the segments to free afterwards, and the blocks written in place. */
  #chunks: Buffer[] = [];
  #segmentsToFree: Uint8Array[] = [];
  #blocks: FramedBlock[] = [];
  /**
   * The same for earlier flushes. The socket may still read this memory, so none of it may be reused or freed until the
   * socket is empty.
   */
  #inFlightChunks: Buffer[] = [];
  #inFlightSegments: Uint8Array[] = [];
  #inFlightBlocks: FramedBlock[] = [];
  /** See prepareFor(). */
  #writeChunkBytes = 0;

  /**
   * Set `zeroCopy` for sockets that write a list of segments without copying them. TLS sockets do not. `onEmpty` is called
   * at least whenever a socket that held a write chunk has become empty.
   */
  constructor({ zeroCopy, onEmpty }: { zeroCopy: boolean; onEmpty?: () => void } = { zeroCopy: false }) {
    this.#zeroCopy = zeroCopy;
    this.#onEmpty = onEmpty;
  }

  /** Bytes collected since the last flush. */
  get pendingBytes(): number {
    return this.#partsBytes + this.#at - this.#from;
  }

  /** Whether this flush should take no more frames: a TLS socket would copy a block together with what follows it. */
  get isComplete(): boolean {
    return this.#blocks.length > 0 && !this.#zeroCopy;
  }

  /** The most payload bytes that writeBlock() accepts now. */
  get blockBytesMax(): number {
    const { pendingBytes } = this;
    if (!this.#zeroCopy && pendingBytes > 0) return 0;
    // As on the copying path, a write chunk ends with the frame that fills it.
    return Math.ceil(Math.max(this.#writeChunkBytes - pendingBytes, 0) / FRAME_BYTES_MAX) * FRAME_BYTES_MAX;
  }

  /** Announces that about `bytes` bytes will be written before the next flush. */
  prepareFor(bytes: number): void {
    this.#writeChunkBytes = bytes;
    if (bytes <= CHUNK_BYTES) return;
    this.#chunkBytes = bytes <= WRITE_CHUNK_BYTES || this.#zeroCopy ? MEDIUM_CHUNK_BYTES : LARGE_CHUNK_BYTES;
  }

  /** Writes a frame header and reserves space for the payload. Returns the payload's offset in `target`. */
  frame(type: number, flags: number, streamId: number, length: number): number {
    const at = this.#reserve(FRAME_HEADER_BYTES + length);
    return putHeader(this.target, at, type, flags, streamId, length);
  }

  /** Writes a DATA frame header. Its `length` payload bytes must follow immediately, through copy() or writeOwned(). */
  beginData(streamId: number, flags: number, length: number): void {
    const at = this.#reserve(FRAME_HEADER_BYTES);
    putHeader(this.target, at, FrameType.Data, flags, streamId, length);
  }

  copy(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length);
    this.target.set(bytes, at);
  }

  /**
   * Like copy(), but zero-copy where possible. The segment must stay unmodified and be freed only by freeAfterWrite().
   */
  writeOwned(bytes: Uint8Array): void {
    if (!this.#zeroCopy || bytes.length < ZERO_COPY_BYTES_MIN) return this.copy(bytes);
    this.#addPart(bytes);
  }

  /**
   * Writes DATA frame headers into the gaps of block[start, end) and adds that range to the output without copying. The
   * block stays marked `isInFlight` until the socket is empty, so that no other stream overwrites these headers.
   */
  writeBlock(streamId: number, block: FramedBlock, start: number, end: number): void {
    const { bytes } = block;
    for (let at = start; at < end; at += STRIDE_BYTES) {
      putHeader(bytes, at, FrameType.Data, 0, streamId, Math.min(STRIDE_BYTES, end - at) - FRAME_HEADER_BYTES);
    }
    block.isInFlight = true;
    this.#blocks.push(block);
    this.#addPart(Buffer.from(bytes.buffer, start, end - start));
  }

  /** Frees the segment once the socket no longer needs its bytes. */
  freeAfterWrite(segment: Uint8Array): void {
    this.#segmentsToFree.push(segment);
  }

  /** The buffer that contains the frame most recently reserved by frame(). */
  get target(): Buffer {
    return this.#chunk as Buffer;
  }

  /** A HEADERS frame with the first `length` bytes of `block`. */
  headers(streamId: number, flags: number, block: Buffer, length: number): void {
    const at = this.frame(FrameType.Headers, flags, streamId, length);
    const out = this.target;
    // A typical block has only a few bytes, for which a loop is faster than copy().
    if (length <= 32) for (let i = 0; i < length; i++) out[at + i] = block[i] as number;
    else block.copy(out, at, 0, length);
  }

  /** A DATA frame with one complete gRPC message. */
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

  /** Writes a connection-level frame with this payload. For infrequent frames. */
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

  /** Writes all collected frames to the socket, which must be the same in each call. */
  flushTo(socket: Socket): void {
    if (this.pendingBytes === 0) return;
    if (socket.writableLength === 0) this.releaseInFlight();
    this.#endPart();
    for (const chunk of this.#chunks) this.#inFlightChunks.push(chunk);
    for (const segment of this.#segmentsToFree) this.#inFlightSegments.push(segment);
    for (const block of this.#blocks) this.#inFlightBlocks.push(block);
    this.#writeParts(socket);
    if (socket.writableLength === 0) this.releaseInFlight();
    // The socket has not been seen empty for a while: leave this memory to the garbage collector.
    else if (this.#inFlightChunks.length + this.#inFlightBlocks.length > IN_FLIGHT_MAX) this.#forgetInFlight();
    this.clear();
  }

  /** Releases the memory of earlier flushes. Call only when the socket is empty, that is, the kernel has all bytes. */
  releaseInFlight(): void {
    for (const chunk of this.#inFlightChunks) release(chunk);
    for (const block of this.#inFlightBlocks) block.isInFlight = false;
    for (const segment of this.#inFlightSegments) releaseShared(segment);
    this.#forgetInFlight();
  }

  /** Discards the collected frames. */
  clear(): void {
    this.#parts = [];
    this.#partsBytes = 0;
    this.#chunks = [];
    this.#segmentsToFree = [];
    this.#blocks = [];
    this.#writeChunkBytes = 0;
    this.#chunk = undefined;
    this.#chunkBytes = 0;
    this.#from = 0;
    this.#at = 0;
  }

  #writeParts(socket: Socket): void {
    const last = this.#parts.pop() as Uint8Array;
    const isList = this.#parts.length > 0;
    const isSmall = socket.writableLength + this.#partsBytes < SMALL_WRITE_CHUNK_BYTES;
    if (isList) socket.cork();
    for (const part of this.#parts) socket.write(part);
    if (this.#zeroCopy && isSmall && this.#inFlightSegments.length + this.#inFlightBlocks.length === 0)
      socket.write(last);
    else {
      // No 'drain' follows a small write, so an idle connection would keep the memory of its last response.
      this.#onWritten ??= () => {
        if (socket.writableLength > 0) return;
        this.releaseInFlight();
        this.#onEmpty?.();
      };
      socket.write(last, this.#onWritten);
    }
    if (isList) socket.uncork();
  }

  #forgetInFlight(): void {
    this.#inFlightChunks = [];
    this.#inFlightSegments = [];
    this.#inFlightBlocks = [];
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

  /** Reserves `bytes` contiguous bytes in #chunk and returns their offset. */
  #reserve(bytes: number): number {
    const chunk = this.#chunk;
    if (chunk !== undefined && this.#at + bytes <= chunk.length) {
      const at = this.#at;
      this.#at = at + bytes;
      return at;
    }
    const wantedBytes = Math.min(this.#at + bytes, CHUNK_BYTES);
    const grownBytes = GROWING_CHUNK_BYTES.find((each) => each >= wantedBytes) ?? CHUNK_BYTES;
    const size = Math.max(bytes, this.#chunkBytes, grownBytes);
    const next = spareChunks.get(size)?.pop() ?? Buffer.allocUnsafeSlow(size);
    // A small buffer that no part refers to moves into the next one, so that the output stays in one piece.
    const moves = chunk !== undefined && chunk.length < CHUNK_BYTES && this.#from === 0 && this.#at + bytes <= size;
    const at = moves ? chunk.copy(next, 0, 0, this.#at) : 0;
    if (moves) release(this.#chunks.pop() as Buffer);
    else this.#endPart();
    this.#chunk = next;
    this.#chunks.push(next);
    this.#from = 0;
    this.#at = at + bytes;
    return at;
  }
}

/**
 * Returns a buffer to the pool, or frees it immediately. Leaving it to the garbage collector would trigger a collection
 * every few large responses.
 */
function release(chunk: Buffer): void {
  poison(chunk);
  const spare = spareChunks.get(chunk.length);
  if (spare !== undefined && spare.length < Math.min(SPARE_CHUNKS_MAX, SPARE_BYTES_MAX / chunk.length))
    spare.push(chunk);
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

/** Writes the gRPC prefix for an uncompressed message of `length` bytes. */
export function putMessagePrefix(out: Uint8Array, at: number, length: number): void {
  out[at] = 0;
  out[at + 1] = length >>> 24;
  out[at + 2] = length >>> 16;
  out[at + 3] = length >>> 8;
  out[at + 4] = length;
}
