/**
 * Reuses the buffers of framed blocks. A new buffer of that size is faulted in page by page, which takes longer than
 * filling it.
 */
import { BLOCK_BYTES } from './framed-block.ts';

export class BlockPool {
  spareMax: number;
  readonly #spare: ArrayBuffer[] = [];
  /** The smallest number of spare buffers since the last call of dropUnused(). */
  #unused = 0;

  constructor(spareMax: number) {
    this.spareMax = spareMax;
  }

  get size(): number {
    return this.#spare.length;
  }

  /** The block may still contain the bytes of an earlier response. */
  take(): Uint8Array {
    return new Uint8Array(this.takeSpare(1)[0] ?? new ArrayBuffer(BLOCK_BYTES));
  }

  /** Takes up to `count` spare buffers. */
  takeSpare(count: number): ArrayBuffer[] {
    const left = Math.max(this.#spare.length - count, 0);
    this.#unused = Math.min(this.#unused, left);
    return this.#spare.splice(left);
  }

  /** The caller must not use the buffer afterwards. */
  give(buffer: ArrayBuffer): void {
    if (buffer.byteLength === BLOCK_BYTES && this.#spare.length < this.spareMax) this.#spare.push(buffer);
    else buffer.transfer(0);
  }

  /** Frees as many buffers as have stayed unused since the last call. */
  dropUnused(): void {
    for (const buffer of this.#spare.splice(0, this.#unused)) buffer.transfer(0);
    this.#unused = this.#spare.length;
  }
}
