/**
 * Rows in key order, packed into a few large buffers. A row costs its bytes plus eight, instead of hundreds as separate
 * objects. A large write has hundreds of thousands of rows, and freeing them takes only a few buffers.
 */
import { compareBytes, compareBytesAt, successor } from '../base/bytes.ts';
import { DELETED } from './row-bytes.ts';
import { RowMap } from './row-map.ts';
import type { RowCursor, SortedRows } from './sorted-rows.ts';

/**
 * A chunk ends at whichever limit it reaches first. It is large enough for malloc to give it its own mapping, which
 * returns to the operating system when the chunk is freed.
 */
const CHUNK_BYTES = 224 * 1024;
const CHUNK_ROWS = 4095;

/**
 * Set in a key's end offset if the row is deleted. Offsets stay below it, because a chunk holds at most one large row.
 */
const DELETED_BIT = 0x8000_0000;

interface Chunk {
  /** Each row's key, then its value. */
  readonly bytes: Uint8Array;
  /** For each row where its key starts and where its key ends; then where the last row ends. */
  readonly bounds: Uint32Array;
  rows: number;
  used: number;
}

export class PackedRows implements SortedRows {
  /** No chunk is empty. */
  readonly #chunks: Chunk[] = [];
  /** The first key of each chunk. */
  readonly #firsts: Uint8Array[] = [];
  #size = 0;
  /** Ranges that are deleted entirely: first key to exclusive end. */
  readonly #deleted = new RowMap();

  get size(): number {
    return this.#size;
  }

  /** Appends a copy of the row. Returns false, and changes nothing, if its key does not sort after all others. */
  append(key: Uint8Array, value: Uint8Array): boolean {
    const length = key.length + value.length;
    let chunk = this.#chunks.at(-1);
    if (chunk !== undefined && compareRow(chunk, chunk.rows - 1, key) >= 0) return false;
    if (chunk === undefined || chunk.rows === CHUNK_ROWS || chunk.used + length > chunk.bytes.length) {
      chunk = newChunk(length);
      this.#chunks.push(chunk);
    }
    const { bytes, bounds, rows, used } = chunk;
    const keyEnd = used + key.length;
    bytes.set(key, used);
    if (value.length > 0) bytes.set(value, keyEnd);
    bounds[2 * rows] = used;
    bounds[2 * rows + 1] = value === DELETED ? keyEnd | DELETED_BIT : keyEnd;
    bounds[2 * rows + 2] = keyEnd + value.length;
    chunk.rows++;
    chunk.used = keyEnd + value.length;
    if (rows === 0) this.#firsts.push(keyAt(chunk, 0));
    this.#size++;
    return true;
  }

  /** All keys from `first` to `last` are deleted, here and in whatever lies below. */
  noteDeleted(first: Uint8Array, last: Uint8Array): void {
    this.#deleted.set(first, successor(last));
  }

  get(key: Uint8Array): Uint8Array | undefined {
    // A large write looks up the earlier version of each of its keys, and all of those sort before its own revisions.
    const first = this.#chunks[0];
    if (first === undefined || compareRow(first, 0, key) > 0) return undefined;
    const chunk = this.#chunks[this.#chunkOf(key)] as Chunk;
    const at = lowerBound(chunk, key);
    return at < chunk.rows && compareRow(chunk, at, key) === 0 ? valueAt(chunk, at) : undefined;
  }

  cursor(): RowCursor {
    return new PackedCursor(
      this.#chunks,
      (key) => this.#chunkOf(key),
      (key) => this.#deletedUntil(key),
    );
  }

  #deletedUntil(key: Uint8Array): Uint8Array | undefined {
    if (this.#deleted.size === 0) return undefined;
    const end = this.#deleted.last(successor(key))?.value;
    return end !== undefined && compareBytes(key, end) < 0 ? end : undefined;
  }

  last(before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    let index = before === undefined ? this.#chunks.length - 1 : this.#chunkOf(before);
    let chunk = this.#chunks[index];
    if (chunk === undefined) return undefined;
    let at = before === undefined ? chunk.rows : lowerBound(chunk, before);
    if (at === 0) {
      chunk = this.#chunks[--index];
      if (chunk === undefined) return undefined;
      at = chunk.rows;
    }
    return { key: keyAt(chunk, at - 1), value: valueAt(chunk, at - 1) };
  }

  /** The chunk that holds `key` if any does: the last one that starts at or before it, else the first. */
  #chunkOf(key: Uint8Array): number {
    let low = 0;
    let high = this.#firsts.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (compareBytes(this.#firsts[middle] as Uint8Array, key) <= 0) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

class PackedCursor implements RowCursor {
  readonly #chunks: readonly Chunk[];
  readonly #chunkOf: (key: Uint8Array) => number;
  readonly #deletedUntil: (key: Uint8Array) => Uint8Array | undefined;
  #index = 0;
  #chunk: Chunk | undefined;
  #at = 0;
  /** The current row's key, made when it is first asked for. */
  #key: Uint8Array | undefined;

  constructor(
    chunks: readonly Chunk[],
    chunkOf: (key: Uint8Array) => number,
    deletedUntil: (key: Uint8Array) => Uint8Array | undefined,
  ) {
    this.#chunks = chunks;
    this.#chunkOf = chunkOf;
    this.#deletedUntil = deletedUntil;
  }

  get deletedUntil(): Uint8Array | undefined {
    return this.#deletedUntil(this.key);
  }

  get live(): boolean {
    return this.#chunk !== undefined;
  }

  get key(): Uint8Array {
    return (this.#key ??= keyAt(this.#chunk as Chunk, this.#at));
  }

  get value(): Uint8Array {
    return valueAt(this.#chunk as Chunk, this.#at);
  }

  seek(key: Uint8Array): boolean {
    this.#key = undefined;
    this.#index = this.#chunkOf(key);
    this.#chunk = this.#chunks[this.#index];
    if (this.#chunk === undefined) return false;
    this.#at = lowerBound(this.#chunk, key);
    this.#settle(this.#chunk);
    return this.#chunk !== undefined;
  }

  next(): boolean {
    if (this.#chunk === undefined) return false;
    this.#key = undefined;
    this.#at++;
    this.#settle(this.#chunk);
    return this.#chunk !== undefined;
  }

  #settle(chunk: Chunk): void {
    if (this.#at < chunk.rows) return;
    this.#chunk = this.#chunks[++this.#index];
    this.#at = 0;
  }
}

function newChunk(rowBytes: number): Chunk {
  const boundsCount = 2 * (CHUNK_ROWS + 1);
  const boundsBytes = boundsCount * Uint32Array.BYTES_PER_ELEMENT;
  const buffer = new ArrayBuffer(boundsBytes + Math.max(CHUNK_BYTES, rowBytes));
  return {
    bytes: new Uint8Array(buffer, boundsBytes),
    bounds: new Uint32Array(buffer, 0, boundsCount),
    rows: 0,
    used: 0,
  };
}

function keyAt({ bytes, bounds }: Chunk, at: number): Uint8Array {
  return bytes.subarray(bounds[2 * at], (bounds[2 * at + 1] as number) & ~DELETED_BIT);
}

function valueAt({ bytes, bounds }: Chunk, at: number): Uint8Array {
  const start = bounds[2 * at + 1] as number;
  return start >= DELETED_BIT ? DELETED : bytes.subarray(start, bounds[2 * at + 2]);
}

/** The first row with a key >= `key`; as many as there are when there is none. */
function lowerBound(chunk: Chunk, key: Uint8Array): number {
  let low = 0;
  let high = chunk.rows;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareRow(chunk, middle, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** As compareBytes(the key of the row, key). */
function compareRow({ bytes, bounds }: Chunk, at: number, key: Uint8Array): number {
  const start = bounds[2 * at] as number;
  const length = ((bounds[2 * at + 1] as number) & ~DELETED_BIT) - start;
  return compareBytesAt(bytes, start, length, key);
}
