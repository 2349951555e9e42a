/**
 * A block holds all rows of one table whose keys are in [lower, upper). The blocks of a table cover the key space
 * without gaps, so one verified block also proves that a key is absent. docs/internals/formats.md has the layout.
 *
 * The head has one checksum, which covers the bounds, all keys and the short values. Each long value follows the head
 * with a checksum of its own, so a read verifies only the value that it uses.
 */
import { EMPTY, compareBytesAt, getUint32LE, putUint32LE } from '#core/base/bytes.ts';
import { copyRange } from '#core/base/slab.ts';
import { ALL_TABLES, type RowVisitor, type Table, type ValueVisitor } from '#core/mvcc/backend.ts';
import { ROWS } from '#core/mvcc/row-bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { poison } from '../../buffers/scratch.ts';
import { crc32 } from '../checksums.ts';

const WORD_BYTES = 4;
/** Header offsets. The checksum at offset 0 covers the rest of the head. */
const HEAD_BYTES_AT = 4;
const COUNT_AT = 8;
const TABLE_AT = 12;
/** How the values are encoded. The only encoding is 0, uncompressed. */
const ENCODING_AT = 13;
/** 1 if the block counts in its table's sum (table-sums.ts). */
const SUMMED_AT = 14;
/** The end offsets of the items follow the header. The items are the lower bound, the upper bound and the rows. */
const ENDS_AT = 16;
const BOUNDS = 2;

/** The size of a block without bounds and rows. */
export const EMPTY_BLOCK_BYTES = ENDS_AT + BOUNDS * WORD_BYTES;

const SHORT_VALUE_BYTES_MAX = 512;
/** Set in a row's key length if its value is long. The row then ends with the value's length and checksum. */
const LONG_VALUE = 0x8000_0000;
const REFERENCE_BYTES = 2 * WORD_BYTES;

/** A row in its stored form, which does not depend on its position. A rewrite therefore keeps each checksum. */
export interface BlockRow {
  readonly head: Uint8Array;
  /** Empty if the value is short, and so part of `head`. */
  readonly longValue: Uint8Array;
}

export function encodeRow(key: Uint8Array, value: Uint8Array): BlockRow {
  const isLong = value.length > SHORT_VALUE_BYTES_MAX;
  const keyEnd = WORD_BYTES + key.length;
  const head = ROWS.take(keyEnd + (isLong ? REFERENCE_BYTES : value.length));
  putUint32LE(head, 0, key.length + (isLong ? LONG_VALUE : 0));
  head.set(key, WORD_BYTES);
  if (!isLong) {
    head.set(value, keyEnd);
    return { head, longValue: EMPTY };
  }
  putUint32LE(head, keyEnd, value.length);
  putUint32LE(head, keyEnd + WORD_BYTES, crc32(value));
  return { head, longValue: value };
}

export function rowKey({ head }: BlockRow): Uint8Array {
  return head.subarray(WORD_BYTES, WORD_BYTES + keyBytesAt(head, 0));
}

export function rowKeyBytes({ head }: BlockRow): number {
  return keyBytesAt(head, 0);
}

/** What a row adds to the size of a block. */
export function rowBytes({ head, longValue }: BlockRow): number {
  return WORD_BYTES + head.length + longValue.length;
}

function keyBytesAt(bytes: Uint8Array, row: number): number {
  return getUint32LE(bytes, row) & ~LONG_VALUE;
}

/** An empty `lower` is the start of the table, and an empty `upper` is its end. */
export interface BlockContent {
  readonly lower: Uint8Array;
  readonly upper: Uint8Array;
  readonly rows: readonly BlockRow[];
}

/** Encodes blocks into one buffer, because allocating each would cost more than filling it. */
export class BlockEncoder {
  #buffer: Uint8Array = EMPTY;

  /** The result is valid until the next call. */
  encode(table: Table, { lower, upper, rows }: BlockContent, isSummed = true): Uint8Array {
    const size = rows.reduce((sum, row) => sum + rowBytes(row), EMPTY_BLOCK_BYTES + lower.length + upper.length);
    if (size > this.#buffer.length) this.#buffer = new Uint8Array(2 * size);
    const out = this.#buffer;
    let at = EMPTY_BLOCK_BYTES + rows.length * WORD_BYTES;
    let endAt = ENDS_AT;
    const addItem = (item: Uint8Array): void => {
      out.set(item, at);
      at += item.length;
      putUint32LE(out, endAt, at);
      endAt += WORD_BYTES;
    };
    addItem(lower);
    addItem(upper);
    for (const { head } of rows) addItem(head);
    putUint32LE(out, HEAD_BYTES_AT, at);
    putUint32LE(out, COUNT_AT, rows.length);
    out[TABLE_AT] = ALL_TABLES.indexOf(table);
    out[SUMMED_AT] = isSummed ? 1 : 0;
    putUint32LE(out, 0, crc32(out.subarray(WORD_BYTES, at)));
    for (const { longValue } of rows) {
      if (longValue.length === 0) continue;
      out.set(longValue, at);
      at += longValue.length;
    }
    return out.subarray(0, size);
  }
}

/** The only block of a table that was never written. */
export function emptyBlock(table: Table): Block {
  return new Block(table, new BlockEncoder().encode(table, { lower: EMPTY, upper: EMPTY, rows: [] }, false));
}

/** What an encoded block adds to its table's sum. The head's checksum covers the checksums of the long values. */
export function summandOf(block: Uint8Array): number {
  return block[SUMMED_AT] === 1 ? getUint32LE(block, 0) : 0;
}

/** The size that the block at `start` claims for its head. It is not verified yet. */
export function headBytesAt(bytes: Uint8Array, start: number, end: number): number {
  return end - start < EMPTY_BLOCK_BYTES ? 0 : getUint32LE(bytes, start + HEAD_BYTES_AT);
}

/** The number of rows that the block at `start` claims. It is not verified yet. */
export function countAt(bytes: Uint8Array, start: number, end: number): number {
  return end - start < EMPTY_BLOCK_BYTES ? 0 : getUint32LE(bytes, start + COUNT_AT);
}

/** Returns a range of a block's bytes in the file. BlockSource says how long they are valid. */
export type LoadRange = (start: number, end: number) => Uint8Array;

/** Reads a stored block. Visitors and row() get its bytes without a copy. */
export class Block {
  readonly count: number;
  readonly sizeBytes: number;
  readonly #table: Table;
  readonly #bytes: Uint8Array;
  readonly #load: LoadRange | undefined;
  /** The long value of row #longRow, or else of the next row that has one, starts at #longStart. */
  #longRow = 0;
  #longStart: number;
  /** The row whose long value in #bytes was verified last. Scans often visit a value more than once. */
  #verifiedRow = -1;
  #prefixBytes: number | undefined;

  /**
   * Verifies the head of the block in the first `sizeBytes` of `bytes`. With `load`, only the head is there. Throws
   * DamagedDataError.
   */
  constructor(table: Table, bytes: Uint8Array, sizeBytes = bytes.length, load?: LoadRange) {
    const headBytes = headBytesAt(bytes, 0, sizeBytes);
    const isIntact =
      headBytes >= EMPTY_BLOCK_BYTES &&
      headBytes <= sizeBytes &&
      crc32(bytes.subarray(WORD_BYTES, headBytes)) === getUint32LE(bytes, 0);
    if (!isIntact) throw new DamagedDataError(table, 'a block has a wrong checksum');
    if (ALL_TABLES[bytes[TABLE_AT] as number] !== table)
      throw new DamagedDataError(table, 'a block is of another table');
    if (bytes[ENCODING_AT] !== 0) throw new Error(`table ${table} has a block in an encoding of a later release`);
    this.count = getUint32LE(bytes, COUNT_AT);
    this.sizeBytes = sizeBytes;
    this.#table = table;
    this.#bytes = bytes;
    this.#load = load;
    this.#longStart = headBytes;
  }

  /** A complete copy in `memory`, which must have the block's size. Its long values are verified when they are used. */
  copyTo(memory: Uint8Array): Block {
    memory.set(this.#range(0, this.sizeBytes));
    return new Block(this.#table, memory);
  }

  get summand(): number {
    return summandOf(this.#bytes);
  }

  get isFirst(): boolean {
    return this.#lowerStart() === this.#end(0);
  }

  get isLast(): boolean {
    return this.#end(0) === this.#end(1);
  }

  lower(): Uint8Array {
    return copyRange(this.#bytes, this.#lowerStart(), this.#end(0));
  }

  upper(): Uint8Array {
    return copyRange(this.#bytes, this.#end(0), this.#end(1));
  }

  /** As compareBytes(lower(), key). */
  compareLower(key: Uint8Array): number {
    const start = this.#lowerStart();
    return compareBytesAt(this.#bytes, start, this.#end(0) - start, key);
  }

  /** Whether `key` is below the upper bound. */
  endsAfter(key: Uint8Array): boolean {
    const start = this.#end(0);
    return this.isLast || compareBytesAt(this.#bytes, start, this.#end(1) - start, key) > 0;
  }

  covers(key: Uint8Array): boolean {
    return this.endsAfter(key) && this.compareLower(key) <= 0;
  }

  /**
   * The index of the row with this key, or the complement (~) of the index that it would have. Starts at row `from`. The
   * block must cover the key, because the bounds' common prefix is not compared.
   */
  search(key: Uint8Array, from = 0): number {
    const bytes = this.#bytes;
    const skipped = (this.#prefixBytes ??= this.#commonPrefixBytes());
    let low = from;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const start = this.#rowStart(middle);
      const order = compareBytesAt(bytes, start + WORD_BYTES, keyBytesAt(bytes, start), key, skipped);
      if (order === 0) return middle;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return ~low;
  }

  /** As compareBytes(the key of the row, key). */
  compareKey(row: number, key: Uint8Array): number {
    const start = this.#rowStart(row);
    return compareBytesAt(this.#bytes, start + WORD_BYTES, keyBytesAt(this.#bytes, start), key);
  }

  visitKey(row: number, visitor: ValueVisitor): void {
    const start = this.#rowStart(row);
    visitor.take(this.#bytes, start + WORD_BYTES, start + WORD_BYTES + keyBytesAt(this.#bytes, start));
  }

  /** Throws DamagedDataError before the visitor gets a damaged value. */
  visitValue(row: number, visitor: ValueVisitor): void {
    const bytes = this.#bytes;
    const rowEnd = this.#rowStart(row + 1);
    const length = this.#longBytes(row);
    if (length === 0) {
      const start = this.#rowStart(row);
      visitor.take(bytes, start + WORD_BYTES + keyBytesAt(bytes, start), rowEnd);
      return;
    }
    const value = this.#longValue(row, length);
    if (row !== this.#verifiedRow && crc32(value) !== getUint32LE(bytes, rowEnd - WORD_BYTES)) {
      throw new DamagedDataError(this.#table, 'a value has a wrong checksum');
    }
    if (this.#load === undefined) this.#verifiedRow = row;
    visitor.take(value, 0, length);
    if (this.#load !== undefined) poison(value);
  }

  /** Visits the rows from `from` up to the first long value, and returns their number. */
  visitShortRows(from: number, visitor: RowVisitor): number {
    const bytes = this.#bytes;
    let row = from;
    for (let start = this.#rowStart(row); row < this.count && getUint32LE(bytes, start) < LONG_VALUE; row++) {
      const end = this.#rowStart(row + 1);
      visitor.takeRow(bytes, start + WORD_BYTES, start + WORD_BYTES + keyBytesAt(bytes, start), end);
      start = end;
    }
    return row - from;
  }

  /** As rowBytes(this.row(row)), without reading a long value. */
  rowBytes(row: number): number {
    return WORD_BYTES + this.#rowStart(row + 1) - this.#rowStart(row) + this.#longBytes(row);
  }

  valueBytes(row: number): number {
    const start = this.#rowStart(row);
    return this.#longBytes(row) || this.#rowStart(row + 1) - start - WORD_BYTES - keyBytesAt(this.#bytes, start);
  }

  /** The row for a rewrite. Its long value is not verified, because the checksum goes with it. */
  row(row: number): BlockRow {
    const length = this.#longBytes(row);
    const head = this.#bytes.subarray(this.#rowStart(row), this.#rowStart(row + 1));
    return { head, longValue: length === 0 ? EMPTY : this.#longValue(row, length) };
  }

  /** 0 if the row's value is short. */
  #longBytes(row: number): number {
    if (getUint32LE(this.#bytes, this.#rowStart(row)) < LONG_VALUE) return 0;
    return getUint32LE(this.#bytes, this.#rowStart(row + 1) - REFERENCE_BYTES);
  }

  #longValue(row: number, length: number): Uint8Array {
    while (this.#longRow > row) this.#longStart -= this.#longBytes(--this.#longRow);
    while (this.#longRow < row) this.#longStart += this.#longBytes(this.#longRow++);
    const end = this.#longStart + length;
    if (end > this.sizeBytes) throw new DamagedDataError(this.#table, 'a block is truncated');
    return this.#range(this.#longStart, end);
  }

  #range(start: number, end: number): Uint8Array {
    return this.#load?.(start, end) ?? this.#bytes.subarray(start, end);
  }

  #commonPrefixBytes(): number {
    const bytes = this.#bytes;
    const lower = this.#lowerStart();
    const upper = this.#end(0);
    const length = Math.min(upper - lower, this.#end(1) - upper);
    let at = 0;
    while (at < length && bytes[lower + at] === bytes[upper + at]) at++;
    return at;
  }

  #lowerStart(): number {
    return EMPTY_BLOCK_BYTES + this.count * WORD_BYTES;
  }

  #rowStart(row: number): number {
    return this.#end(BOUNDS - 1 + row);
  }

  #end(item: number): number {
    return getUint32LE(this.#bytes, ENDS_AT + item * WORD_BYTES);
  }
}
