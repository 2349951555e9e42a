/**
 * Allocates small arrays from large buffers. A separate ArrayBuffer costs more than filling it, and leaves three
 * objects to collect instead of one. An array keeps its whole slab alive, so a caller that retains one for long must
 * copy it.
 */
export class Slab {
  readonly #slabBytes: number;
  readonly #itemBytesMax: number;
  /** Arrays are created directly on the buffer, which takes V8 a third less time than subarray() of a view. */
  #buffer: ArrayBuffer;
  #used = 0;

  /** Arrays larger than `itemBytesMax` get their own buffer. */
  constructor(slabBytes: number, itemBytesMax: number) {
    this.#slabBytes = slabBytes;
    this.#itemBytesMax = itemBytesMax;
    this.#buffer = new ArrayBuffer(slabBytes);
  }

  /** Returns zeroed bytes that overlap no other allocation. */
  take(length: number): Uint8Array {
    if (length > this.#itemBytesMax) return new Uint8Array(length);
    if (this.#used + length > this.#slabBytes) {
      this.#buffer = new ArrayBuffer(this.#slabBytes);
      this.#used = 0;
    }
    const at = this.#used;
    this.#used += length;
    return new Uint8Array(this.#buffer, at, length);
  }

  copyOf(bytes: Uint8Array): Uint8Array {
    if (bytes.length > this.#itemBytesMax) return new Uint8Array(bytes);
    const copy = this.take(bytes.length);
    copy.set(bytes);
    return copy;
  }
}

/** V8 allocates arrays up to this size in its own heap, which is fast. */
const HEAP_BYTES_MAX = 64;
/** A larger copy has its own buffer, which a watch event can reference. */
const COPIES = new Slab(64 * 1024, 4096);

/** Copies bytes out of a buffer that will be reused. A medium-sized copy is part of a slab: see Slab. */
export function copyRange(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return end - start <= HEAP_BYTES_MAX ? bytes.slice(start, end) : COPIES.copyOf(bytes.subarray(start, end));
}
