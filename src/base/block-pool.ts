/** Memory for blocks of frames that is used again. New memory of that size comes from the system page by page, which takes longer than filling it. */
import { BLOCK_BYTES } from './framed-block.ts';

export class BlockPool {
  readonly #spare: ArrayBuffer[] = [];
  readonly #spareMax: number;
  /** So many were spare all the time since dropUnused() was called. */
  #unused = 0;

  constructor(spareMax: number) {
    this.#spareMax = spareMax;
  }

  get size(): number {
    return this.#spare.length;
  }

  /** It may still have the bytes of an earlier answer. */
  take(): Uint8Array {
    return new Uint8Array(this.takeSpare(1)[0] ?? new ArrayBuffer(BLOCK_BYTES));
  }

  /** Fewer where it does not have so many. */
  takeSpare(count: number): ArrayBuffer[] {
    const left = Math.max(this.#spare.length - count, 0);
    this.#unused = Math.min(this.#unused, left);
    return this.#spare.splice(left);
  }

  /** Nobody may use the buffer afterwards. */
  give(buffer: ArrayBuffer): void {
    if (buffer.byteLength === BLOCK_BYTES && this.#spare.length < this.#spareMax) this.#spare.push(buffer);
    else buffer.transfer(0);
  }

  /** Frees as many as nobody has needed since the last call. */
  dropUnused(): void {
    for (const buffer of this.#spare.splice(0, this.#unused)) buffer.transfer(0);
    this.#unused = this.#spare.length;
  }
}
