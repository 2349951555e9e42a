/**
 * Cuts small arrays from large ones: an array buffer of its own costs more than filling it, and three objects to collect instead of
 * one. A piece keeps its whole slab alive: who keeps one for long copies it.
 */
export class Slab {
  readonly #slabBytes: number;
  readonly #pieceBytesMax: number;
  /** Pieces are made from the buffer itself, which takes V8 a third less time than subarray() of a view. */
  #buffer: ArrayBuffer;
  #used = 0;

  /** Larger pieces than `pieceBytesMax` get an array buffer of their own. */
  constructor(slabBytes: number, pieceBytesMax: number) {
    this.#slabBytes = slabBytes;
    this.#pieceBytesMax = pieceBytesMax;
    this.#buffer = new ArrayBuffer(slabBytes);
  }

  /** Zeroed bytes that nobody else has. */
  take(length: number): Uint8Array {
    if (length > this.#pieceBytesMax) return new Uint8Array(length);
    if (this.#used + length > this.#slabBytes) {
      this.#buffer = new ArrayBuffer(this.#slabBytes);
      this.#used = 0;
    }
    const at = this.#used;
    this.#used += length;
    return new Uint8Array(this.#buffer, at, length);
  }

  copyOf(bytes: Uint8Array): Uint8Array {
    if (bytes.length > this.#pieceBytesMax) return new Uint8Array(bytes);
    const copy = this.take(bytes.length);
    copy.set(bytes);
    return copy;
  }
}
