/**
 * Verified blocks of table `rev`, for one commit. A long range over keys that were written in random order returns to
 * each block once per value, and finding and verifying the block costs more than the value.
 */
import type { Block } from './block.ts';

const CACHE_BYTES = 16 * 1024 ** 2;
/** Only a block with a single row is larger. */
const BLOCK_BYTES_MAX = 32 * 1024;
const SEEN_MAX = 65_536;

export class BlockCache {
  /** In key order. Their bytes are the first #usedBytes of #memory. */
  #blocks: Block[] = [];
  /** The checksums of the blocks that were offered once. A collision only caches a block early. */
  readonly #seen = new Set<number>();
  #memory: Uint8Array | undefined;
  #usedBytes = 0;

  /** Takes over the memory of the previous commit's cache, whose readers continue without one. */
  constructor(previous?: BlockCache) {
    if (previous === undefined) return;
    this.#memory = previous.#memory;
    previous.#memory = undefined;
    previous.#blocks = [];
    previous.#usedBytes = Infinity;
  }

  /** The block that covers `key`. It is valid until the next cache is created. */
  find(key: Uint8Array): Block | undefined {
    const block = this.#blocks[this.#countUpTo(key) - 1];
    return block?.endsAfter(key) === true ? block : undefined;
  }

  /** Keeps a copy of a block that is offered for the second time. A sparse range never returns to a block. */
  offer(block: Block): void {
    const { sizeBytes, summand } = block;
    if (sizeBytes > BLOCK_BYTES_MAX || this.#usedBytes + sizeBytes > CACHE_BYTES) return;
    if (!this.#seen.has(summand | 0)) {
      if (this.#seen.size < SEEN_MAX) this.#seen.add(summand | 0);
      return;
    }
    this.#memory ??= new Uint8Array(CACHE_BYTES);
    const copy = block.copyTo(this.#memory.subarray(this.#usedBytes, this.#usedBytes + sizeBytes));
    this.#usedBytes += sizeBytes;
    this.#blocks.splice(this.#countUpTo(copy.lower()), 0, copy);
  }

  /** How many blocks start at or before `key`. */
  #countUpTo(key: Uint8Array): number {
    let low = 0;
    let high = this.#blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#blocks[middle] as Block).compareLower(key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
