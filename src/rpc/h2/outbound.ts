/** The bytes that a stream has queued for DATA frames: messages end to end, each with its prefix, or a body as it is. */

import { Queue } from '../../base/queue.ts';
import type { PiecedMessage } from '../transport.ts';
import { type FrameWriter, MESSAGE_PREFIX_BYTES, putMessagePrefix } from './frame-writer.ts';

/**
 * Up to this size a message is copied behind its prefix instead of being a piece of its own: short answers are cut from memory that others
 * have, too (OneKeyAnswer), and one that waits for its client would keep all of it.
 */
const COPIED_BYTES_MAX = 4096;
/** Smaller pieces may be cut from buffers that others have, too, and are not worth it. */
const FREED_BYTES_MIN = 16 * 1024;

export class Outbound {
  readonly #pieces = new Queue<Uint8Array>();
  /** Bytes of the first piece that are gone. */
  #offset = 0;
  #bytes = 0;
  /** Pieces with their memory, which goes when they are sent: left to a garbage collection, the answers of a second would be more than all else. */
  #own: Map<Uint8Array, ArrayBufferLike> | undefined;

  get bytes(): number {
    return this.#bytes;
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

  pushPieces({ pieces, length, isOwn }: PiecedMessage): void {
    const prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES);
    putMessagePrefix(prefix, 0, length);
    this.#pieces.push(prefix);
    for (const piece of pieces) {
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

  /** Moves the next `bytes` bytes (no more than there are) into the DATA frame that `writer` has begun. */
  take(bytes: number, writer: Pick<FrameWriter, 'borrow' | 'copy' | 'spend'>): void {
    for (let left = bytes; left > 0;) {
      const piece = this.#pieces.peek() as Uint8Array;
      const count = Math.min(left, piece.length - this.#offset);
      const memory = this.#own?.get(piece);
      // A socket would make a Buffer of any other view, and so a second object for each frame.
      if (memory !== undefined) writer.borrow(Buffer.from(memory, piece.byteOffset + this.#offset, count));
      else writer.copy(count === piece.length ? piece : piece.subarray(this.#offset, this.#offset + count));
      left -= count;
      this.#offset += count;
      if (this.#offset === piece.length) {
        this.#pieces.shift();
        this.#offset = 0;
        if (this.#own?.delete(piece)) writer.spend(piece);
      }
    }
    this.#bytes -= bytes;
  }

  clear(): void {
    this.#pieces.clear();
    this.#own = undefined;
    this.#offset = 0;
    this.#bytes = 0;
  }
}
