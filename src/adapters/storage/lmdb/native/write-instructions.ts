/**
 * A transaction's changes in the form that the lmdb package's writer thread executes: a list of instructions in memory,
 * built here incrementally, then run at once. Layout, in words of 4 bytes; an instruction starts at a multiple of 8 bytes:
 *
 *   put     15, table, key length, key, padding, value length, value address (a double)
 *   delete  13, table, key length, key, padding
 *   jump     3, 0, address of the next instruction (a double)
 *   end      0
 *
 * Padding: the next word pair starts at (end of key + 16) rounded down to a multiple of 8, and the value length is the
 * word before it. After the end the writer sets a word in front of the end mark, so nothing starts at offset 0.
 */
import { copyBytes } from '#core/base/bytes.ts';
import { poison, uninitialized } from '../../../buffers/scratch.ts';
import { native } from './native.ts';

const PUT = 15;
const DELETE = 13;
const JUMP = 3;
const END = 0;

const HEADER_BYTES = 12;
/** Chunks are reused. Fresh memory for a large value would take longer to fault in than to fill. */
const CHUNK_BYTES = 2 * 1024 ** 2;
const CHUNK_START = 8;
/** Space reserved in every chunk for a jump or an end. */
const CHUNK_RESERVE_BYTES = 24;
/** A larger value gets memory of its own. */
const INLINE_VALUE_BYTES_MAX = CHUNK_BYTES / 2;
/** A value of this size fits into one page of any size. */
const SINGLE_PAGE_BYTES = 4000;
/** Chunks beyond this number are freed after a large transaction. */
const IDLE_CHUNKS_MAX = 2;

/** Instructions grow from the front, the values they point to from the back. */
class Chunk {
  readonly bytes: Uint8Array;
  readonly words: Uint32Array;
  readonly doubles: Float64Array;
  readonly address: number;

  constructor() {
    const buffer = uninitialized(CHUNK_BYTES).buffer;
    this.bytes = new Uint8Array(buffer);
    this.words = new Uint32Array(buffer);
    this.doubles = new Float64Array(buffer);
    this.address = native.getAddress(buffer);
  }

  /** Frees the memory now, without waiting for garbage collection. No instruction may still point to it. */
  free(): void {
    (this.bytes.buffer as ArrayBuffer).transfer(0);
  }
}

/** Filled by put and delete, closed by finish, and reusable after reset. All addresses are stable until then. */
export class WriteInstructions {
  /** The size of the keys and values that are put. */
  rowBytes = 0;
  /** The sizes of the values that may need several adjacent pages. */
  largeValues: number[] = [];
  /** chunks[0 .. #used] hold this transaction. */
  readonly #chunks: Chunk[] = [new Chunk()];
  #used = 0;
  #chunk: Chunk = this.#chunks[0] as Chunk;
  /** Offset of the next instruction. */
  #front = CHUNK_START;
  /** Offset of the last value. */
  #back = CHUNK_BYTES;
  /** Keeps large values alive: the instructions refer to them only by raw address. */
  #pinned: Uint8Array[] = [];

  put(dbi: number, key: Uint8Array, value: Uint8Array): void {
    this.rowBytes += key.length + value.length;
    if (value.length > SINGLE_PAGE_BYTES) this.largeValues.push(value.length);
    const inline = value.length <= INLINE_VALUE_BYTES_MAX;
    this.#reserve(key.length, inline ? value.length : 0);
    const address = inline ? this.#storeValue(value) : this.#pinValue(value);
    const at = this.#header(PUT, dbi, key);
    const { words, doubles } = this.#chunk;
    words[(at >> 2) - 1] = value.length;
    doubles[at >> 3] = address;
    this.#front = at + 8;
  }

  delete(dbi: number, key: Uint8Array): void {
    this.#reserve(key.length, 0);
    this.#front = this.#header(DELETE, dbi, key);
  }

  /** Returns the address of the first instruction. */
  finish(): number {
    this.#chunk.words[this.#front >> 2] = END;
    return (this.#chunks[0] as Chunk).address + CHUNK_START;
  }

  /** Must not be called until the writer thread has finished with the instructions. */
  reset(): void {
    poison(this.#chunk.bytes, this.#back);
    for (const chunk of this.#chunks.splice(IDLE_CHUNKS_MAX)) chunk.free();
    this.#pinned = [];
    this.rowBytes = 0;
    this.largeValues = [];
    this.#enterChunk(0);
  }

  /** Returns the offset after the padding. */
  #header(operation: number, dbi: number, key: Uint8Array): number {
    const { words, bytes } = this.#chunk;
    const at = this.#front;
    const word = at >> 2;
    words[word] = operation;
    words[word + 1] = dbi;
    words[word + 2] = key.length;
    bytes.set(key, at + HEADER_BYTES);
    return (at + HEADER_BYTES + key.length + 16) & ~7;
  }

  #storeValue(value: Uint8Array): number {
    this.#back -= value.length;
    this.#chunk.bytes.set(value, this.#back);
    return this.#chunk.address + this.#back;
  }

  #pinValue(value: Uint8Array): number {
    const copy = copyBytes(value);
    this.#pinned.push(copy);
    return native.getAddress(copy.buffer as ArrayBuffer);
  }

  #reserve(keyBytes: number, valueBytes: number): void {
    const front = this.#front + HEADER_BYTES + keyBytes + 24 + CHUNK_RESERVE_BYTES;
    if (front > this.#back - valueBytes) this.#jump();
  }

  #jump(): void {
    const { words, doubles } = this.#chunk;
    const at = this.#front;
    const next = this.#used + 1;
    if (next === this.#chunks.length) this.#chunks.push(new Chunk());
    words[at >> 2] = JUMP;
    words[(at >> 2) + 1] = 0;
    doubles[(at >> 3) + 1] = (this.#chunks[next] as Chunk).address + CHUNK_START;
    this.#enterChunk(next);
  }

  #enterChunk(index: number): void {
    this.#used = index;
    this.#chunk = this.#chunks[index] as Chunk;
    this.#front = CHUNK_START;
    this.#back = CHUNK_BYTES;
  }
}
