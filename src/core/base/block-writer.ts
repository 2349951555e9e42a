/** Writes the fields of a long protobuf message into blocks of frames (framed-block.ts). */
import type { BlockPool } from './block-pool.ts';
import { EMPTY } from './bytes.ts';
import { BLOCK_BYTES, GAP_BYTES, STRIDE_BYTES } from './framed-block.ts';
import { FIELD_PREFIX_BYTES_MAX, putFieldPrefix } from './wire.ts';

export class BlockWriter {
  readonly #pool: BlockPool;
  readonly #prefix = new Uint8Array(FIELD_PREFIX_BYTES_MAX);
  #full: Uint8Array[] = [];
  #block = EMPTY;
  /** The next byte goes here, unless that is the end of the frame. */
  #at = 0;
  #frameEnd = 0;

  constructor(pool: BlockPool) {
    this.#pool = pool;
  }

  /** The memory of the blocks that the caller has not taken yet. */
  get heldBytes(): number {
    return this.#full.length * BLOCK_BYTES + this.#at;
  }

  /** A field with these bytes, which are copied. `tag` is of one byte. */
  field(tag: number, bytes: Uint8Array, start: number, end: number): void {
    if (this.#at + FIELD_PREFIX_BYTES_MAX <= this.#frameEnd) {
      this.#at = putFieldPrefix(this.#block, this.#at, tag, end - start);
    } else {
      this.#copy(this.#prefix, 0, putFieldPrefix(this.#prefix, 0, tag, end - start));
    }
    this.#copy(bytes, start, end);
  }

  /** Takes the full blocks, so that the caller can send them before the message is complete. */
  takeComplete(): Uint8Array[] {
    const full = this.#full;
    this.#full = [];
    return full;
  }

  /** The blocks that are left. Nothing is written afterwards. */
  finish(): Uint8Array[] {
    const block = this.#block;
    if (2 * this.#at >= BLOCK_BYTES) this.#full.push(block.subarray(0, this.#at));
    else if (this.#at > 0) {
      // A short response must not retain a whole block while its client is slow.
      this.#full.push(block.slice(0, this.#at));
      this.#pool.give(block.buffer as ArrayBuffer);
    }
    this.#block = EMPTY;
    this.#at = this.#frameEnd = 0;
    return this.takeComplete();
  }

  #copy(bytes: Uint8Array, start: number, end: number): void {
    for (let from = start; from < end;) {
      if (this.#at === this.#frameEnd) this.#nextFrame();
      const count = Math.min(end - from, this.#frameEnd - this.#at);
      this.#block.set(bytes.subarray(from, from + count), this.#at);
      this.#at += count;
      from += count;
    }
  }

  #nextFrame(): void {
    if (this.#frameEnd === this.#block.length) {
      if (this.#frameEnd > 0) this.#full.push(this.#block);
      this.#block = this.#pool.take();
      this.#frameEnd = 0;
    }
    this.#at = this.#frameEnd + GAP_BYTES;
    this.#frameEnd += STRIDE_BYTES;
  }
}
