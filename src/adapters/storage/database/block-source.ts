/** Finds the blocks of a table in the file, and verifies that each is the block that was asked for. */
import { ROWS } from '#core/mvcc/row-bytes.ts';
import { isReadFailure } from '#core/base/read-failure.ts';
import { EMPTY, equalBytes } from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Cursor, Reader, Table, ValueVisitor } from '#core/mvcc/backend.ts';
import { Block, EMPTY_BLOCK_BYTES, type LoadRange, emptyBlock, headBytesAt } from './block.ts';
import type { TableSums } from './table-sums.ts';

/** The first byte of a block's key in the file. The last block has no upper bound, and sorts after all others. */
const BOUNDED = 0;
const LAST_BLOCK_KEY = new Uint8Array([1]);

/** A block is stored under its upper bound, so that one forward seek finds it. */
export function blockKey(upper: Uint8Array): Uint8Array {
  return upper.length === 0 ? LAST_BLOCK_KEY : boundedKey(upper, 0);
}

function boundedKey(key: Uint8Array, padding: number): Uint8Array {
  const out = ROWS.take(1 + key.length + padding);
  out[0] = BOUNDED;
  out.set(key, 1);
  return out;
}

/** Copies a stored block, or parts of it, into a buffer that it reuses. */
class ReusedCopy implements ValueVisitor {
  bytes: Uint8Array = EMPTY;
  /** The size of the stored block. */
  length = 0;
  #from = 0;
  #to: number | 'head' = 0;

  read(stored: Cursor, from: number, to: number | 'head'): void {
    this.#from = from;
    this.#to = to;
    stored.visitValue(this);
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    this.length = end - start;
    if (this.length > this.bytes.length) this.bytes = new Uint8Array(this.length + (this.length >>> 1));
    // The header is always replaced, so that a damaged size cannot leave the previous block's head in place.
    const to = this.#to === 'head' ? Math.max(headBytesAt(bytes, start, end), EMPTY_BLOCK_BYTES) : this.#to;
    this.bytes.set(bytes.subarray(start + this.#from, Math.min(start + to, end)), this.#from);
  }
}

/** All methods throw DamagedDataError. */
export class BlockSource {
  readonly #table: Table;
  readonly #stored: Cursor;
  readonly #sums: TableSums | undefined;
  readonly #copy: ReusedCopy | undefined;
  /** The sum of the blocks from the first one to the one read last; undefined if a read has skipped any of them. */
  #sum: number | undefined;
  /** The upper bound of the block read last, while #sum is defined. */
  #summedTo = EMPTY;

  /** With `isTransient`, a block is valid only until the next one is read, and reading allocates no memory for it. */
  constructor(file: Reader, sums: TableSums | undefined, table: Table, isTransient: boolean) {
    this.#table = table;
    this.#stored = file.cursor(table);
    this.#sums = sums;
    this.#copy = isTransient ? new ReusedCopy() : undefined;
  }

  /** The block that covers `key`. */
  find(key: Uint8Array): Block {
    // The padding makes it the first upper bound above the key.
    const block = this.#fetch(boundedKey(key, 1));
    if (block?.covers(key) !== true) throw this.#misplaced();
    return this.#summed(block);
  }

  /** The block that ends at `upper`, which must be the bound of a block. */
  endingAt(upper: Uint8Array): Block {
    const block = this.#fetch(blockKey(upper));
    if (block === undefined || !equalBytes(block.upper(), upper)) throw this.#misplaced();
    return this.#summed(block);
  }

  /** The block after `block`, which must be the block that was read last, and not the table's last. */
  after(block: Block): Block {
    const upper = block.upper();
    const next = this.#fetch(undefined);
    if (next?.compareLower(upper) !== 0) throw this.#misplaced();
    return this.#summed(next);
  }

  /** Reads the first block at or after `key`, or without a key the next block. */
  #fetch(key: Uint8Array | undefined): Block | undefined {
    const stored = this.#stored;
    const copy = this.#copy;
    let bytes: Uint8Array;
    try {
      if (!(key === undefined ? stored.next() : stored.seek(key))) {
        return key === undefined || stored.seek(EMPTY) ? undefined : emptyBlock(this.#table);
      }
      // A search usually wants one of the block's values, and a scan wants all.
      copy?.read(stored, 0, key === undefined ? Infinity : 'head');
      bytes = copy?.bytes ?? stored.value;
    } catch (error) {
      throw this.#classified(error);
    }
    return new Block(this.#table, bytes, copy?.length, key && copy && this.#load);
  }

  readonly #load: LoadRange = (start, end) => {
    try {
      this.#copy?.read(this.#stored, start, end);
    } catch (error) {
      throw this.#classified(error);
    }
  };

  /** The file's own pages have no checksums, so their damage surfaces as any kind of error. */
  #classified(error: unknown): unknown {
    if (isReadFailure(error)) return error;
    return new DamagedDataError(this.#table, `the pages of a block are invalid: ${messageOf(error)}`, { cause: error });
  }

  #summed(block: Block): Block {
    if (block.isFirst) this.#sum = 0;
    else if (this.#sum === undefined || block.compareLower(this.#summedTo) !== 0) {
      this.#sum = undefined;
      return block;
    }
    this.#sum = (this.#sum + block.summand) >>> 0;
    this.#summedTo = block.upper();
    if (block.isLast && this.#sums !== undefined && this.#sum !== this.#sums.of(this.#table)) {
      throw new DamagedDataError(this.#table, 'a block is outdated: the checksums do not add up');
    }
    return block;
  }

  #misplaced(): DamagedDataError {
    return new DamagedDataError(this.#table, 'a block is missing or misplaced');
  }
}
