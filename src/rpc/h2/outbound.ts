/** The bytes that a stream has queued for DATA frames: messages end to end, each with its prefix, or a body as it is. */

import { FramedBlock, GAP_BYTES, PAYLOAD_BYTES, STRIDE_BYTES } from '../../base/framed-block.ts';
import { Queue } from '../../base/queue.ts';
import type { BufferList } from '../transport.ts';
import { type FrameWriter, MESSAGE_PREFIX_BYTES, putMessagePrefix } from './frame-writer.ts';

/**
 * Up to this size a message is copied behind its prefix instead of being a piece of its own: short answers are cut from memory that others
 * have, too (SingleKeyResponse), and one that waits for its client would keep all of it.
 */
const COPIED_BYTES_MAX = 4096;
/** Smaller pieces may be cut from buffers that others have, too, and are not worth it. */
const FREED_BYTES_MIN = 16 * 1024;

export class Outbound {
  readonly #pieces = new Queue<Uint8Array | FramedBlock>();
  /** Bytes of the first piece that are gone. */
  #offset = 0;
  #bytes = 0;
  /** Pieces with their memory, which goes when they are sent: left to a garbage collection, the answers of a second would be more than all else. */
  #own: Map<Uint8Array, ArrayBufferLike> | undefined;
  /** The memory of the largest block since the queue was last empty. Up to so much is kept of bytes that are gone. */
  #blockBytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** What it keeps in memory, but for the unused end of each message's last block. */
  get heldBytes(): number {
    return this.#bytes === 0 ? 0 : this.#bytes + this.#blockBytes;
  }

  /** What the next frame should have, at most. Within a block it ends where a frame of the block does, so that the following ones can be lent. */
  get frameBytes(): number {
    const first = this.#pieces.peek();
    if (!(first instanceof FramedBlock)) return this.#bytes;
    return Math.min(PAYLOAD_BYTES - (this.#offset % PAYLOAD_BYTES), first.length - this.#offset);
  }

  push(head: Uint8Array, tail: Uint8Array | undefined): void {
    const length = head.length + (tail?.length ?? 0);
    const isCopied = head.length <= COPIED_BYTES_MAX;
    const prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES + (isCopied ? head.length : 0));
    putMessagePrefix(prefix, 0, length);
    if (isCopied) prefix.set(head, MESSAGE_PREFIX_BYTES);
    this.#pieces.push(prefix);
    if (!isCopied) this.#pieces.push(head);
    if (tail !== undefined && tail.length > 0) this.#pieces.push(tail);
    this.#bytes += MESSAGE_PREFIX_BYTES + length;
  }

  pushSegments({ pieces, length, isOwn }: BufferList): void {
    const prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES);
    putMessagePrefix(prefix, 0, length);
    this.#pieces.push(prefix);
    if (this.#bytes === 0) this.#blockBytes = 0;
    for (let at = 0; at < pieces.length; at++) {
      const block = isOwn ? FramedBlock.at(pieces, at) : undefined;
      if (block !== undefined) {
        this.#pieces.push(block);
        this.#blockBytes = Math.max(this.#blockBytes, block.bytes.buffer.byteLength);
        at += block.pieces.length - 1;
        continue;
      }
      const piece = pieces[at] as Uint8Array;
      if (piece.length === 0) continue;
      this.#pieces.push(piece);
      if (isOwn && piece.length >= FREED_BYTES_MIN) (this.#own ??= new Map()).set(piece, piece.buffer);
    }
    this.#bytes += MESSAGE_PREFIX_BYTES + length;
  }

  pushBytes(piece: Uint8Array): void {
    this.#pieces.push(piece);
    this.#bytes += piece.length;
  }

  /**
   * Has whole DATA frames of a block written from where they lie, with no more than `windowBytes` of payload. Returns how much that is;
   * 0 where the next bytes have to go through take().
   */
  lend(streamId: number, windowBytes: number, writer: Pick<FrameWriter, 'lendableBytes' | 'lend' | 'spend'>): number {
    const block = this.#pieces.peek();
    if (!(block instanceof FramedBlock) || block.isLent || this.#offset % PAYLOAD_BYTES !== 0) return 0;
    const bytesMax = Math.min(windowBytes, writer.lendableBytes);
    const rest = block.length - this.#offset;
    const bytes = rest <= bytesMax ? rest : bytesMax - (bytesMax % PAYLOAD_BYTES);
    if (bytes === 0) return 0;
    const start = (this.#offset / PAYLOAD_BYTES) * STRIDE_BYTES;
    writer.lend(streamId, block, start, start + bytes + Math.ceil(bytes / PAYLOAD_BYTES) * GAP_BYTES);
    this.#pass(block, bytes, writer);
    return bytes;
  }

  /** Moves the next `bytes` bytes (no more than there are) into the DATA frame that `writer` has begun. */
  take(bytes: number, writer: Pick<FrameWriter, 'borrow' | 'copy' | 'spend'>): void {
    for (let left = bytes; left > 0;) {
      const first = this.#pieces.peek() as Uint8Array | FramedBlock;
      const isBlock = first instanceof FramedBlock;
      const piece = isBlock ? (first.pieces[Math.floor(this.#offset / PAYLOAD_BYTES)] as Uint8Array) : first;
      const from = isBlock ? this.#offset % PAYLOAD_BYTES : this.#offset;
      const count = Math.min(left, piece.length - from);
      const memory = isBlock ? first.bytes.buffer : this.#own?.get(piece);
      // A socket would make a Buffer of any other view, and so a second object for each frame.
      if (memory !== undefined) writer.borrow(Buffer.from(memory, piece.byteOffset + from, count));
      else writer.copy(count === piece.length ? piece : piece.subarray(from, from + count));
      left -= count;
      this.#pass(first, count, writer);
    }
  }

  /** So many more bytes of the first piece are gone. */
  #pass(first: Uint8Array | FramedBlock, bytes: number, writer: Pick<FrameWriter, 'spend'>): void {
    this.#bytes -= bytes;
    this.#offset += bytes;
    if (this.#offset < first.length) return;
    this.#pieces.shift();
    this.#offset = 0;
    if (first instanceof FramedBlock) writer.spend(first.bytes);
    else if (this.#own?.delete(first)) writer.spend(first);
  }

  clear(): void {
    this.#pieces.clear();
    this.#own = undefined;
    this.#offset = 0;
    this.#bytes = 0;
  }
}
