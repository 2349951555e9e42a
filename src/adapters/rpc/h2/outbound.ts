/** A stream's send queue for DATA frames: length-prefixed gRPC messages, or a raw HTTP body. */

import Denque from 'denque';
import { must } from '#core/base/assert.ts';
import { FramedBlock, GAP_BYTES, PAYLOAD_BYTES, STRIDE_BYTES } from '#core/base/framed-block.ts';
import { FREED_BYTES_MIN } from '#core/base/shared-memory.ts';
import type { OwedVisitor } from '#server/callers/evictor.ts';
import type { Lane } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import type { BufferList } from '../transport.ts';
import { type FrameWriter, MESSAGE_PREFIX_BYTES, putMessagePrefix } from './frame-writer.ts';

/**
 * Messages up to this size are copied behind their prefix. Small responses are views of a shared buffer
 * (SingleKeyResponse), so one that waits for a slow client would pin the entire buffer.
 */
const COPIED_BYTES_MAX = 4096;

export class Outbound {
  readonly #segments = new Denque<Uint8Array | FramedBlock>();
  /** Bytes of the first segment that are already written. */
  #offset = 0;
  #bytes = 0;
  /**
   * Owned segments and their buffers, which are freed once sent. Left to the garbage collector, one second of responses
   * would outweigh all other memory.
   */
  #own: Map<Uint8Array, ArrayBufferLike> | undefined;
  readonly #pool: MemoryPool;
  /** The large segments, in order. The pool counts each in full until its last byte is written. */
  readonly #retained = new Denque<{ readonly segment: Uint8Array | FramedBlock; readonly lane: Lane }>();
  /** Their sizes by lane, and their unsent bytes. */
  readonly #owed = new Map<Lane, number>();
  #retainedBytes = 0;

  constructor(pool: MemoryPool) {
    this.#pool = pool;
  }

  /** The queued bytes that the stream must count itself. */
  get uncountedBytes(): number {
    return this.#bytes - this.#retainedBytes;
  }

  visitOwed(visit: OwedVisitor): void {
    for (const [lane, bytes] of this.#owed) visit(lane, bytes);
  }

  get segments(): number {
    return this.#segments.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Maximum payload of the next frame. Within a block, the frame ends at one of the block's frame boundaries, so that
   * later frames can be written zero-copy.
   */
  get frameBytes(): number {
    const first = this.#segments.peekFront();
    if (!(first instanceof FramedBlock)) return this.#bytes;
    return Math.min(PAYLOAD_BYTES - (this.#offset % PAYLOAD_BYTES), first.length - this.#offset);
  }

  push(head: Uint8Array, tail: Uint8Array | undefined, lane: Lane): void {
    const length = head.length + (tail?.length ?? 0);
    const isCopied = head.length <= COPIED_BYTES_MAX;
    const prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES + (isCopied ? head.length : 0));
    putMessagePrefix(prefix, 0, length);
    if (isCopied) prefix.set(head, MESSAGE_PREFIX_BYTES);
    this.#segments.push(prefix);
    if (!isCopied) this.#pushShared(head, lane);
    if (tail !== undefined && tail.length > 0) this.#pushShared(tail, lane);
    this.#bytes += MESSAGE_PREFIX_BYTES + length;
  }

  /** Begins a message. pushSegments() adds its `length` bytes. */
  pushPrefix(length: number): void {
    const prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES);
    putMessagePrefix(prefix, 0, length);
    this.pushBytes(prefix);
  }

  pushSegments({ segments, length, isOwn }: BufferList, lane: Lane): void {
    for (let at = 0; at < segments.length; at++) {
      const block = isOwn ? FramedBlock.at(segments, at) : undefined;
      if (block !== undefined) {
        this.#pushShared(block, lane);
        at += block.segments.length - 1;
        continue;
      }
      const segment = segments[at] as Uint8Array;
      if (segment.length === 0) continue;
      this.#pushShared(segment, lane);
      if (isOwn && segment.length >= FREED_BYTES_MIN) (this.#own ??= new Map()).set(segment, segment.buffer);
    }
    this.#bytes += length;
  }

  #pushShared(segment: Uint8Array | FramedBlock, lane: Lane): void {
    this.#segments.push(segment);
    if (segment.length <= COPIED_BYTES_MAX) return;
    this.#pool.retain(segment, lane);
    this.#retained.push({ segment, lane });
    this.#owed.set(lane, (this.#owed.get(lane) ?? 0) + segment.length);
    this.#retainedBytes += segment.length;
  }

  pushBytes(segment: Uint8Array): void {
    this.#segments.push(segment);
    this.#bytes += segment.length;
  }

  /**
   * Writes complete DATA frames of a block zero-copy, with at most `windowBytes` of payload. Returns the payload bytes
   * written, or 0 if the next bytes must go through take().
   */
  writeBlock(
    streamId: number,
    windowBytes: number,
    writer: Pick<FrameWriter, 'blockBytesMax' | 'writeBlock' | 'freeAfterWrite'>,
  ): number {
    const block = this.#segments.peekFront();
    if (!(block instanceof FramedBlock) || block.isInFlight || this.#offset % PAYLOAD_BYTES !== 0) return 0;
    const bytesMax = Math.min(windowBytes, writer.blockBytesMax);
    const rest = block.length - this.#offset;
    const bytes = rest <= bytesMax ? rest : bytesMax - (bytesMax % PAYLOAD_BYTES);
    if (bytes === 0) return 0;
    const start = (this.#offset / PAYLOAD_BYTES) * STRIDE_BYTES;
    writer.writeBlock(streamId, block, start, start + bytes + Math.ceil(bytes / PAYLOAD_BYTES) * GAP_BYTES);
    this.#pass(block, bytes, writer);
    return bytes;
  }

  /** Moves the next `bytes` bytes, which must be queued, into the DATA frame that `writer` has begun. */
  take(bytes: number, writer: Pick<FrameWriter, 'writeOwned' | 'copy' | 'freeAfterWrite'>): void {
    for (let left = bytes; left > 0;) {
      const first = this.#segments.peekFront() as Uint8Array | FramedBlock;
      const isBlock = first instanceof FramedBlock;
      const segment = isBlock ? (first.segments[Math.floor(this.#offset / PAYLOAD_BYTES)] as Uint8Array) : first;
      const from = isBlock ? this.#offset % PAYLOAD_BYTES : this.#offset;
      const count = Math.min(left, segment.length - from);
      const memory = isBlock ? first.bytes.buffer : this.#own?.get(segment);
      // Pass a Buffer: the socket would wrap any other view in one, allocating a second object per frame.
      if (memory !== undefined) writer.writeOwned(Buffer.from(memory, segment.byteOffset + from, count));
      else writer.copy(count === segment.length ? segment : segment.subarray(from, from + count));
      left -= count;
      this.#pass(first, count, writer);
    }
  }

  /** Advances past `bytes` written bytes of the first segment. */
  #pass(first: Uint8Array | FramedBlock, bytes: number, writer: Pick<FrameWriter, 'freeAfterWrite'>): void {
    this.#bytes -= bytes;
    this.#offset += bytes;
    const isRetained = first === this.#retained.peekFront()?.segment;
    if (isRetained) this.#retainedBytes -= bytes;
    if (this.#offset < first.length) return;
    if (isRetained) this.#releaseOldest();
    this.#segments.shift();
    this.#offset = 0;
    if (first instanceof FramedBlock) writer.freeAfterWrite(first.bytes);
    else if (this.#own?.delete(first)) writer.freeAfterWrite(first);
  }

  #releaseOldest(): void {
    const { segment, lane } = must(this.#retained.shift(), 'retained segment');
    this.#owed.set(lane, (this.#owed.get(lane) ?? 0) - segment.length);
    this.#pool.release(segment);
  }

  clear(): void {
    while (this.#retained.length > 0) this.#releaseOldest();
    this.#retainedBytes = 0;
    this.#segments.clear();
    this.#own = undefined;
    this.#offset = 0;
    this.#bytes = 0;
  }
}
