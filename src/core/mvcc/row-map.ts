/**
 * An ordered map of rows: a two-level B-tree of arena addresses, whose leaves are called chunks. An insert moves at
 * most one chunk's addresses. Ascending keys are appended without a search, and leave full chunks behind.
 */
import { RowArena } from './row-arena.ts';
import type { RowCursor, SortedRows } from './sorted-rows.ts';

/** A chunk splits in two when it would hold more rows than this. */
const CHUNK_ROWS_MAX = 64;

export class RowMap implements SortedRows {
  #arena = new RowArena();
  /** No chunk is empty, and all keys of a chunk sort before all keys of the next. */
  #chunks: number[][] = [];
  /** In a fork, the chunks that it does not share with its parent. Otherwise undefined. */
  #ownChunks: Set<number[]> | undefined;
  /** For each chunk, a row that has its first key. A search for the chunk touches nothing else. */
  #firsts: number[] = [];
  #size = 0;
  /** Where the last search ended: the chunk, and the row's index in it. ~i stands for a missing key that belongs before row i. */
  #foundChunk = 0;
  #foundAt = 0;
  /** The key of that search, if it was a get. A set of the same object, which mostly follows, need not search again. */
  #gotKey: Uint8Array | undefined;

  get size(): number {
    return this.#size;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    this.#find(key);
    this.#gotKey = key;
    if (this.#foundAt < 0) return undefined;
    return this.#arena.value((this.#chunks[this.#foundChunk] as number[])[this.#foundAt] as number);
  }

  /**
   * Returns whether the key is new. A row that is replaced keeps its memory as long as the map lives. If this very `key` was given to
   * the last get, its bytes must not have changed since.
   */
  set(key: Uint8Array, value: Uint8Array): boolean {
    if (this.#gotKey !== key) this.#find(key);
    this.#gotKey = undefined;
    const address = this.#arena.add(key, value);
    const isNew = this.#foundAt < 0;
    if (isNew) this.#insert(this.#foundChunk, ~this.#foundAt, address);
    else this.#own(this.#foundChunk)[this.#foundAt] = address;
    return isNew;
  }

  /**
   * Returns a copy-on-write copy. This map stays readable, but must not change afterwards. A second fork invalidates
   * the first.
   */
  fork(): RowMap {
    const fork = new RowMap();
    fork.#arena = this.#arena.fork();
    fork.#chunks = this.#chunks.slice();
    fork.#ownChunks = new Set();
    fork.#firsts = this.#firsts.slice();
    fork.#size = this.#size;
    return fork;
  }

  cursor(): RowCursor {
    return new RowMapCursor(this.#arena, this.#chunks, this.#firsts);
  }

  last(before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    const arena = this.#arena;
    const index = before === undefined ? this.#chunks.length - 1 : chunkOf(arena, this.#firsts, before);
    const chunk = this.#chunks[index];
    if (chunk === undefined) return undefined;
    const at = before === undefined ? chunk.length : lowerBound(arena, chunk, before);
    const address = at > 0 ? chunk[at - 1] : this.#chunks[index - 1]?.at(-1);
    return address === undefined ? undefined : { key: arena.key(address), value: arena.value(address) };
  }

  /**
   * Checks both ends first: new revisions sort after all rows, and the old revisions that a long read asks for sort
   * before them.
   */
  #find(key: Uint8Array): void {
    const wasBeforeAll = this.#foundChunk === 0 && this.#foundAt === ~0;
    if (wasBeforeAll && this.#arena.search(this.#firsts, key, 0, 1) === ~0) return;
    const last = this.#chunks.at(-1);
    this.#foundChunk = this.#chunks.length - 1;
    this.#foundAt = last === undefined ? ~0 : this.#arena.search(last, key, last.length - 1);
    if (last === undefined || this.#foundAt !== ~(last.length - 1)) return;
    this.#foundChunk = chunkOf(this.#arena, this.#firsts, key);
    this.#foundAt = this.#arena.search(this.#chunks[this.#foundChunk] as number[], key);
  }

  /** Returns a chunk for modification, copying it first if it may be shared. */
  #own(index: number): number[] {
    const chunk = this.#chunks[index] as number[];
    if (this.#ownChunks === undefined || this.#ownChunks.has(chunk)) return chunk;
    const own = chunk.slice();
    this.#ownChunks.add(own);
    this.#chunks[index] = own;
    return own;
  }

  #insert(index: number, at: number, address: number): void {
    const isBehindFullChunk = at === CHUNK_ROWS_MAX && index === this.#chunks.length - 1;
    if (this.#size++ === 0 || isBehindFullChunk) {
      this.#chunks.push([address]);
      this.#firsts.push(address);
      return;
    }
    const chunk = this.#own(index);
    // Array.splice takes longer, since it makes an array of what it removed.
    for (let i = chunk.push(address) - 1; i > at; i--) chunk[i] = chunk[i - 1] as number;
    chunk[at] = address;
    if (at === 0) this.#firsts[index] = address;
    if (chunk.length <= CHUNK_ROWS_MAX) return;
    const upper = chunk.splice(chunk.length >>> 1);
    this.#chunks.splice(index + 1, 0, upper);
    this.#firsts.splice(index + 1, 0, upper[0] as number);
  }
}

class RowMapCursor implements RowCursor {
  readonly #arena: RowArena;
  readonly #chunks: readonly (readonly number[])[];
  readonly #firsts: readonly number[];
  #index = 0;
  #chunk: readonly number[] | undefined;
  #at = 0;
  /** The current row's key, made when it is first asked for. */
  #key: Uint8Array | undefined;

  constructor(arena: RowArena, chunks: readonly (readonly number[])[], firsts: readonly number[]) {
    this.#arena = arena;
    this.#chunks = chunks;
    this.#firsts = firsts;
  }

  get live(): boolean {
    return this.#chunk !== undefined;
  }

  get key(): Uint8Array {
    return (this.#key ??= this.#arena.key((this.#chunk as number[])[this.#at] as number));
  }

  get value(): Uint8Array {
    return this.#arena.value((this.#chunk as number[])[this.#at] as number);
  }

  seek(key: Uint8Array): boolean {
    this.#index = chunkOf(this.#arena, this.#firsts, key);
    this.#chunk = this.#chunks[this.#index];
    return this.#chunk !== undefined && this.#moveTo(lowerBound(this.#arena, this.#chunk, key));
  }

  next(): boolean {
    return this.#chunk !== undefined && this.#moveTo(this.#at + 1);
  }

  #moveTo(at: number): boolean {
    this.#key = undefined;
    this.#at = at;
    if (at === this.#chunk?.length) {
      this.#chunk = this.#chunks[++this.#index];
      this.#at = 0;
    }
    return this.#chunk !== undefined;
  }
}

/** The chunk that holds `key` if any does: the last one that starts at or before it, else the first. */
function chunkOf(arena: RowArena, firsts: readonly number[], key: Uint8Array): number {
  const found = arena.search(firsts, key);
  return found >= 0 ? found : Math.max(~found - 1, 0);
}

/** The index of the first row whose key is not below `key`. */
function lowerBound(arena: RowArena, chunk: readonly number[], key: Uint8Array): number {
  const found = arena.search(chunk, key);
  return found >= 0 ? found : ~found;
}
