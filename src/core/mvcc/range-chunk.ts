/** Cuts a range into chunks by size. The next chunk begins after the last key of the previous one. */
import { must } from '../base/assert.ts';
import type { ValueVisitor } from './backend.ts';
import { keyOf } from './key-value.ts';
import type { KeyValueTaker } from './range.ts';

/** Where a chunk was cut off. */
export interface ChunkCut {
  readonly keys: number;
  readonly lastKey: Uint8Array;
}

export class ChunkTaker implements KeyValueTaker {
  readonly #visitor: ValueVisitor;
  readonly #bytesMax: number;
  #keys = 0;
  #bytes = 0;
  #lastKey: Uint8Array | undefined;
  #isCut = false;

  /** The chunk ends with the KeyValue that brings it to `bytesMax` bytes or more. */
  constructor(visitor: ValueVisitor, bytesMax: number) {
    this.#visitor = visitor;
    this.#bytesMax = bytesMax;
  }

  /** undefined for the last chunk. */
  get cut(): ChunkCut | undefined {
    return this.#isCut ? { keys: this.#keys, lastKey: must(this.#lastKey, 'last key of a full chunk') } : undefined;
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    this.#visitor.take(bytes, start, end);
    this.#keys++;
    this.#bytes += end - start;
    if (this.#bytes >= this.#bytesMax) this.#lastKey = keyOf(bytes.subarray(start, end)).slice();
  }

  takesMore(): boolean {
    if (this.#lastKey !== undefined) this.#isCut = true;
    return !this.#isCut;
  }
}
