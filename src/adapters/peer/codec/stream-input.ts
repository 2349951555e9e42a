/**
 * Reads the fields of a stream from chunks that their owner reuses. Each field is collected in its final buffer.
 *
 * A read returns undefined once it has consumed the chunk. Repeat that same read after the next push().
 */
import { EMPTY } from '#core/base/bytes.ts';
import { Slab } from '#core/base/slab.ts';
import { copyInto, uninitialized } from '../../buffers/scratch.ts';

const SLAB_ITEM_BYTES_MAX = 4096;
/** Most fields are log entries, which are freed in arrival order and so suit a slab. */
const SLAB = new Slab(64 * 1024, SLAB_ITEM_BYTES_MAX);
/** Holds the largest request by default. Beyond it, a buffer grows with the input, whatever length the peer declares. */
const FIRST_BYTES_MAX = 2 * 1024 ** 2;
const GROWTH = 4;

export class StreamInput {
  #chunk = EMPTY;
  #at = 0;
  /** The incomplete field is in one of the two, and has #filled bytes so far. */
  #number = 0;
  #field: Uint8Array | undefined;
  #filled = 0;

  /** The previous chunk must be consumed. */
  push(chunk: Uint8Array): void {
    this.#chunk = chunk;
    this.#at = 0;
  }

  byte(): number | undefined {
    return this.#at < this.#chunk.length ? this.#chunk[this.#at++] : undefined;
  }

  /** Eight bytes, big endian. Values beyond 2^53 are rounded. */
  uint64(): number | undefined {
    for (; this.#filled < 8; this.#filled++) {
      const byte = this.byte();
      if (byte === undefined) return undefined;
      this.#number = this.#number * 256 + byte;
    }
    const number = this.#number;
    this.#number = this.#filled = 0;
    return number;
  }

  /** The result shares no memory with a chunk. */
  bytes(count: number): Uint8Array | undefined {
    if (count === 0) return EMPTY;
    const length = Math.min(count - this.#filled, this.#chunk.length - this.#at);
    if (length === 0) return undefined;
    const field = (this.#field = this.#fieldFor(this.#filled + length, count));
    copyInto(field, this.#filled, this.#chunk, this.#at, this.#at + length);
    this.#at += length;
    this.#filled += length;
    if (this.#filled < count) return undefined;
    this.#field = undefined;
    this.#filled = 0;
    return field;
  }

  #fieldFor(neededBytes: number, finalBytes: number): Uint8Array {
    const field = this.#field;
    if (field !== undefined && neededBytes <= field.length) return field;
    if (finalBytes <= SLAB_ITEM_BYTES_MAX) return SLAB.take(finalBytes);
    const larger = uninitialized(Math.min(finalBytes, Math.max(FIRST_BYTES_MAX, GROWTH * neededBytes)));
    if (field !== undefined) larger.set(field);
    return larger;
  }
}
