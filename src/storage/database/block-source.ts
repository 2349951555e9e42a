/** Finds the blocks of a table in the file, and verifies that each is the block that was asked for. */
import { EMPTY, equalBytes } from '../../base/bytes.ts';
import type { Cursor, Reader, Table, ValueVisitor } from '../../mvcc/backend.ts';
import { Block, emptyBlock } from './block.ts';
import { DamagedDataError } from './damage.ts';

/** The first byte of a block's key in the file. The last block has no upper bound, and sorts after all others. */
const BOUNDED = 0;
const LAST_BLOCK_KEY = new Uint8Array([1]);

/** A block is stored under its upper bound, so that one forward seek finds it. */
export function blockKey(upper: Uint8Array): Uint8Array {
  return upper.length === 0 ? LAST_BLOCK_KEY : boundedKey(upper, 0);
}

function boundedKey(key: Uint8Array, padding: number): Uint8Array {
  const out = new Uint8Array(1 + key.length + padding);
  out[0] = BOUNDED;
  out.set(key, 1);
  return out;
}

/** Copies each visited value into the same buffer. */
class ReusedCopy implements ValueVisitor {
  bytes: Uint8Array = EMPTY;
  length = 0;

  take(bytes: Uint8Array, start: number, end: number): void {
    this.length = end - start;
    if (this.length > this.bytes.length) this.bytes = new Uint8Array(this.length + (this.length >>> 1));
    this.bytes.set(bytes.subarray(start, end));
  }
}

/** All methods throw DamagedDataError. */
export class BlockSource {
  readonly #table: Table;
  readonly #stored: Cursor;
  readonly #copy: ReusedCopy | undefined;

  /** With `isTransient`, a block is valid only until the next one is read, and reading allocates no memory for it. */
  constructor(file: Reader, table: Table, isTransient: boolean) {
    this.#table = table;
    this.#stored = file.cursor(table);
    this.#copy = isTransient ? new ReusedCopy() : undefined;
  }

  /** The block that covers `key`. */
  find(key: Uint8Array): Block {
    // The padding makes it the first upper bound above the key.
    const block = this.#seek(boundedKey(key, 1));
    if (!block.covers(key)) throw this.#misplaced();
    return block;
  }

  /** The block that ends at `upper`, which must be the bound of a block. */
  endingAt(upper: Uint8Array): Block {
    const block = this.#seek(blockKey(upper));
    if (!equalBytes(block.upper(), upper)) throw this.#misplaced();
    return block;
  }

  /** The block after `block`, which must be the block that was read last, and not the table's last. */
  after(block: Block): Block {
    const upper = block.upper();
    const next = this.#stored.next() ? this.#read() : undefined;
    if (next?.compareLower(upper) !== 0) throw this.#misplaced();
    return next;
  }

  #seek(key: Uint8Array): Block {
    if (this.#stored.seek(key)) return this.#read();
    if (this.#stored.seek(EMPTY)) throw this.#misplaced();
    return emptyBlock(this.#table);
  }

  #read(): Block {
    const copy = this.#copy;
    if (copy === undefined) return new Block(this.#table, this.#stored.value);
    this.#stored.visitValue(copy);
    return new Block(this.#table, copy.bytes, copy.length);
  }

  #misplaced(): DamagedDataError {
    return new DamagedDataError(this.#table, 'a block is missing or misplaced');
  }
}
