/** Finds the blocks of a table in the file, and verifies that each is the block that was asked for. */
import { ROWS } from '#core/mvcc/row-bytes.ts';
import { isReadFailure } from '#core/base/read-failure.ts';
import { EMPTY, equalBytes } from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { copyRange } from '#core/base/slab.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Cursor, Reader, Table, ValueVisitor } from '#core/mvcc/backend.ts';
import { copyInto, IS_POISONING, poison } from '../../buffers/scratch.ts';
import { Block, EMPTY_BLOCK_BYTES, type LoadRange, countAt, emptyBlock, headBytesAt } from './block.ts';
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

/** A scan copies a block with more rows, because each read of another table would make the file fetch it again. */
const IN_PLACE_ROWS_MAX = 4;

/** Where the file has left a block. It is valid until the thread's next read. */
class StoredBlock implements ValueVisitor {
  bytes = EMPTY;
  start = 0;
  end = 0;

  take(bytes: Uint8Array, start: number, end: number): void {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
  }
}

const STORED = new StoredBlock();

/** The file may cache what it has read, so poisoning needs a copy. */
let poisonable = EMPTY;

function poisonableCopy(bytes: Uint8Array): Uint8Array {
  if (bytes.length > poisonable.length) poisonable = new Uint8Array(bytes.length);
  poisonable.set(bytes);
  return poisonable.subarray(0, bytes.length);
}

/** All methods throw DamagedDataError. */
export class BlockSource {
  readonly #table: Table;
  readonly #stored: Cursor;
  readonly #sums: TableSums | undefined;
  readonly #file: Reader;
  readonly #isTransient: boolean;
  /** The head of the current transient block, or all of it. */
  #copy = EMPTY;
  /** The sum of the blocks from the first one to the one read last; undefined if a read has skipped any of them. */
  #sum: number | undefined;
  /** The upper bound of the block read last, while #sum is defined. */
  #summedTo = EMPTY;

  /**
   * With `isTransient`, reading allocates no memory. A block is then valid until the next one is read, and a long value
   * until any table is read. Otherwise the blocks are for a rewrite, and their rows stay valid.
   */
  constructor(file: Reader, sums: TableSums | undefined, table: Table, isTransient: boolean) {
    this.#table = table;
    this.#stored = file.cursor(table);
    this.#sums = sums;
    this.#file = file;
    this.#isTransient = isTransient;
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
    try {
      if (!(key === undefined ? stored.next() : stored.seek(key))) {
        return key === undefined || stored.seek(EMPTY) ? undefined : emptyBlock(this.#table);
      }
      stored.visitValue(STORED);
    } catch (error) {
      throw this.#classified(error);
    }
    const { bytes, start, end } = STORED;
    const headEnd = Math.min(end, start + Math.max(headBytesAt(bytes, start, end), EMPTY_BLOCK_BYTES));
    if (!this.#isTransient) return this.#lasting(copyRange(bytes, start, headEnd), end - start);
    // A search usually wants one of the block's values, and a scan wants all.
    const isCopied = key === undefined && countAt(bytes, start, end) > IN_PLACE_ROWS_MAX;
    const length = (isCopied ? end : headEnd) - start;
    poison(this.#copy);
    if (length > this.#copy.length) this.#copy = new Uint8Array(length + (length >>> 1));
    copyInto(this.#copy, 0, bytes, start, start + length);
    return new Block(this.#table, this.#copy, end - start, isCopied ? undefined : this.#loadInPlace);
  }

  readonly #loadInPlace: LoadRange = (start, end) => {
    try {
      this.#stored.visitValue(STORED);
    } catch (error) {
      throw this.#classified(error);
    }
    const range = STORED.bytes.subarray(STORED.start + start, STORED.start + end);
    return IS_POISONING ? poisonableCopy(range) : range;
  };

  /** The long values are copied only if the rewrite keeps one. After a compaction, it often keeps none. */
  #lasting(head: Uint8Array, sizeBytes: number): Block {
    let complete: Uint8Array | undefined;
    const block: Block = new Block(this.#table, head, sizeBytes, (start, end) =>
      (complete ??= this.#readAgain(block, head)).subarray(start, end),
    );
    return block;
  }

  #readAgain(block: Block, head: Uint8Array): Uint8Array {
    let bytes: Uint8Array | undefined;
    try {
      bytes = this.#file.get(this.#table, blockKey(block.upper()));
    } catch (error) {
      throw this.#classified(error);
    }
    if (bytes?.length !== block.sizeBytes || !equalBytes(bytes.subarray(0, head.length), head)) throw this.#misplaced();
    return bytes;
  }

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
