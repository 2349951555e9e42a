/**
 * Packs rows into blocks of memory, and identifies each by a numeric address. Rows wait up to a second for their flush.
 * As objects they would be copied by two young-generation collections, and then use memory until a full collection.
 */
import { assert } from '../base/assert.ts';
import { getUint32LE, putUint32LE } from '../base/bytes.ts';
import { DELETED } from './row-bytes.ts';
import { HEAD_BYTES, headOf, type SearchKey } from './search-key.ts';

/** An address is a block number followed by this many bits of offset. */
const OFFSET_BITS = 16;
const OFFSET_MASK = 0xffff;
const BLOCKS_MAX = 0x1_0000;
/** Blocks begin small, because a layer that a reader has pinned may end after one write. */
const BLOCK_BYTES_MIN = 512;
const BLOCK_BYTES_MAX = 0x1_0000;

/** A row is the length of its key and the code of its value, four bytes each, then the key, then a short value. */
const HEADER_BYTES = 8;
/** The code of a short value is its length. A longer value is kept as it came, because events for watchers share it. */
const SHORT_BYTES_MAX = 64;
const DELETED_CODE = SHORT_BYTES_MAX + 1;
/** The code of a long value is this plus its index in #longValues. */
const FIRST_LONG_CODE = DELETED_CODE + 1;

/** Rows are never changed or moved, so the views that the arena returns stay valid. */
export class RowArena {
  #blocks: Uint8Array[] = [];
  /** The buffer of each block. Asking a block for it takes longer than making a view. */
  #buffers: ArrayBuffer[] = [];
  /** A view of each block, for comparing four bytes at a time. */
  #words: DataView[] = [];
  #longValues: Uint8Array[] = [];
  /** The size of the last block, and how much of it is taken. */
  #blockBytes = 0;
  #used = 0;

  /** Returns the address of the new row. `value` must not change afterwards. */
  add(key: Uint8Array, value: Uint8Array): number {
    const isShort = value.length <= SHORT_BYTES_MAX;
    const length = HEADER_BYTES + key.length + (isShort ? value.length : 0);
    if (this.#used + length > this.#blockBytes) this.#addBlock(length);
    const number = this.#blocks.length - 1;
    const block = this.#blocks[number] as Uint8Array;
    const at = this.#used;
    this.#used += length;
    let code = value === DELETED ? DELETED_CODE : value.length;
    if (isShort) block.set(value, at + HEADER_BYTES + key.length);
    else code = FIRST_LONG_CODE + this.#longValues.push(value) - 1;
    putUint32LE(block, at, key.length);
    putUint32LE(block, at + 4, code);
    block.set(key, at + HEADER_BYTES);
    return (number << OFFSET_BITS) | at;
  }

  /** An arena with the same rows, which takes over the free space of this one. */
  fork(): RowArena {
    const fork = new RowArena();
    fork.#blocks = this.#blocks.slice();
    fork.#buffers = this.#buffers.slice();
    fork.#words = this.#words.slice();
    fork.#longValues = this.#longValues.slice();
    fork.#blockBytes = this.#blockBytes;
    fork.#used = this.#used;
    return fork;
  }

  key(address: number): Uint8Array {
    return this.#view(address, HEADER_BYTES, getUint32LE(this.#block(address), address & OFFSET_MASK));
  }

  value(address: number): Uint8Array {
    const block = this.#block(address);
    const at = address & OFFSET_MASK;
    const code = getUint32LE(block, at + 4);
    if (code <= SHORT_BYTES_MAX) return this.#view(address, HEADER_BYTES + getUint32LE(block, at), code);
    return code === DELETED_CODE ? DELETED : (this.#longValues[code - FIRST_LONG_CODE] as Uint8Array);
  }

  /**
   * Has the sign of compareBytes(the row's key, key). Both must be known to be equal before the offset `from`. They are
   * also equal before the offset Math.abs(result) - 1.
   */
  compare(address: number, key: SearchKey, from: number): number {
    const words = this.#words[address >>> OFFSET_BITS] as DataView;
    const start = (address & OFFSET_MASK) + HEADER_BYTES;
    const ownBytes = words.getInt32(start - HEADER_BYTES, true);
    const { words: other, length: otherBytes } = key;
    const length = ownBytes < otherBytes ? ownBytes : otherBytes;
    let at = from;
    while (at + HEAD_BYTES <= length && words.getInt32(start + at, true) === other.getInt32(at, true)) at += HEAD_BYTES;
    const own = headOf(words, start + at, start + length);
    const others = headOf(other, at, length);
    if (own !== others) return own < others ? ~at : at + 1;
    if (ownBytes === otherBytes) return 0;
    return ownBytes < otherBytes ? ~at : at + 1;
  }

  /** The head of the row's key at the offset `from`: see headOf. */
  head(address: number, from: number): number {
    const words = this.#words[address >>> OFFSET_BITS] as DataView;
    const start = (address & OFFSET_MASK) + HEADER_BYTES;
    return headOf(words, start + from, start + words.getInt32(start - HEADER_BYTES, true));
  }

  #block(address: number): Uint8Array {
    return this.#blocks[address >>> OFFSET_BITS] as Uint8Array;
  }

  #view(address: number, offset: number, length: number): Uint8Array {
    const buffer = this.#buffers[address >>> OFFSET_BITS] as ArrayBuffer;
    return new Uint8Array(buffer, (address & OFFSET_MASK) + offset, length);
  }

  /** A row that is too long for a normal block gets its own, so every row's offset fits into OFFSET_BITS. */
  #addBlock(rowBytes: number): void {
    assert(this.#blocks.length < BLOCKS_MAX, 'more rows than addresses');
    this.#blockBytes = Math.max(Math.min(2 * this.#blockBytes, BLOCK_BYTES_MAX), BLOCK_BYTES_MIN, rowBytes);
    const buffer = new ArrayBuffer(this.#blockBytes);
    this.#buffers.push(buffer);
    this.#blocks.push(new Uint8Array(buffer));
    this.#words.push(new DataView(buffer));
    this.#used = 0;
  }
}
