/** Reads the rows of tables that are stored as blocks. Every read throws DamagedDataError rather than use damaged bytes. */
import { assert } from '#core/base/assert.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { copyRange } from '#core/base/slab.ts';
import type { BackendView, Cursor, RowVisitor, Table, ValueVisitor } from '#core/mvcc/backend.ts';
import type { Block } from './block.ts';
import type { BlockCache } from './block-cache.ts';
import { BlockSource } from './block-source.ts';
import type { TableSums } from './table-sums.ts';

/** Called before a read throws the error. */
export type OnDamage = (error: DamagedDataError) => void;

class Copier implements ValueVisitor {
  #copy: Uint8Array = EMPTY;

  take(bytes: Uint8Array, start: number, end: number): void {
    this.#copy = copyRange(bytes, start, end);
  }

  /** Returns the last copy, and does not retain it. */
  release(): Uint8Array {
    const copy = this.#copy;
    this.#copy = EMPTY;
    return copy;
  }
}

const COPIER = new Copier();

export class BlockView implements BackendView {
  readonly #file: BackendView;
  /** One cursor per table for point reads. It keeps its block, in which the next key often is. */
  readonly #finders = new Map<Table, BlockCursor>();
  readonly #sums: TableSums | undefined;
  readonly #cache: BlockCache | undefined;
  readonly onDamage: OnDamage | undefined;
  isOpen = true;

  /** Takes ownership of `file`, a view of the stored blocks. Without `sums`, scans do not detect outdated blocks. */
  constructor(file: BackendView, sums: TableSums | undefined, onDamage?: OnDamage, cache?: BlockCache) {
    this.#cache = cache;
    this.#file = file;
    this.#sums = sums;
    this.onDamage = onDamage;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    return this.visit(table, key, COPIER) ? COPIER.release() : undefined;
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    const cursor = this.#finder(table);
    if (table === 'rev' && this.#cache !== undefined) return cursor.visitThrough(this.#cache, key, visitor);
    if (!cursor.find(key)) return false;
    cursor.visitValue(visitor);
    return true;
  }

  cursor(table: Table): BlockCursor {
    return new BlockCursor(new BlockSource(this.#file, this.#sums, table, true), this);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    const cursor = this.#finder(table);
    return cursor.seekBefore(before) ? { key: cursor.key, value: cursor.value } : undefined;
  }

  close(): void {
    this.isOpen = false;
    this.#file.close();
  }

  #finder(table: Table): BlockCursor {
    let cursor = this.#finders.get(table);
    if (cursor === undefined) this.#finders.set(table, (cursor = this.cursor(table)));
    return cursor;
  }
}

class BlockCursor implements Cursor {
  readonly #source: BlockSource;
  readonly #view: Pick<BlockView, 'isOpen' | 'onDamage'>;
  /** The block that #source read last. undefined before the first read, and after a read has failed. */
  #block: Block | undefined;
  /** The current row of #block, or -1 if the cursor is on no row. */
  #row = -1;
  #key: Uint8Array | undefined;

  constructor(source: BlockSource, view: Pick<BlockView, 'isOpen' | 'onDamage'>) {
    this.#source = source;
    this.#view = view;
  }

  seek(key: Uint8Array): boolean {
    const block = this.#blockOf(key);
    const found = block.search(key);
    return this.#forward(block, found >= 0 ? found : ~found);
  }

  next(): boolean {
    return this.#forward(this.#current(), this.#row + 1);
  }

  /** Goes to the row with exactly this key, and returns whether there is one. */
  find(key: Uint8Array): boolean {
    return this.#moveTo(Math.max(this.#blockOf(key).search(key), -1));
  }

  /** A point read that leaves the position unspecified. A cached block never becomes #block, which would outlive it. */
  visitThrough(cache: BlockCache, key: Uint8Array, visitor: ValueVisitor): boolean {
    assert(this.#view.isOpen, 'view used after close');
    const known = this.#block?.covers(key) === true ? this.#block : cache.find(key);
    const block = known ?? this.#read((source) => source.find(key));
    try {
      if (known === undefined) cache.offer(block);
      const row = block.search(key);
      if (row >= 0) block.visitValue(row, visitor);
      return row >= 0;
    } catch (error) {
      throw this.#reported(error);
    }
  }

  /** Goes to the last row with a key below `before`; undefined: to the last row of the table. */
  seekBefore(before: Uint8Array | undefined): boolean {
    let block = before === undefined ? this.#read((source) => source.endingAt(EMPTY)) : this.#blockOf(before);
    const found = before === undefined ? block.count : block.search(before);
    let row = (found >= 0 ? found : ~found) - 1;
    while (row < 0 && !block.isFirst) {
      const lower = block.lower();
      block = this.#read((source) => source.endingAt(lower));
      row = block.count - 1;
    }
    return this.#moveTo(row);
  }

  get key(): Uint8Array {
    if (this.#key !== undefined) return this.#key;
    this.visitKey(COPIER);
    return (this.#key = COPIER.release());
  }

  get value(): Uint8Array {
    this.visitValue(COPIER);
    return COPIER.release();
  }

  visitKey(visitor: ValueVisitor): void {
    this.#current().visitKey(this.#row, visitor);
  }

  visitValue(visitor: ValueVisitor): void {
    try {
      this.#current().visitValue(this.#row, visitor);
    } catch (error) {
      throw this.#reported(error);
    }
  }

  visitShortRows(visitor: RowVisitor, before?: Uint8Array): number {
    const block = this.#current();
    if (before !== undefined && block.compareKey(block.count - 1, before) >= 0) return 0;
    const rows = block.visitShortRows(this.#row, visitor);
    if (rows > 1) this.#moveTo(this.#row + rows - 1);
    return rows;
  }

  valueBytes(): number {
    return this.#current().valueBytes(this.#row);
  }

  compareKey(key: Uint8Array): number {
    return this.#current().compareKey(this.#row, key);
  }

  #current(): Block {
    assert(this.#view.isOpen, 'view used after close');
    assert(this.#row >= 0, 'cursor is on no row');
    return this.#block as Block;
  }

  #blockOf(key: Uint8Array): Block {
    assert(this.#view.isOpen, 'view used after close');
    return this.#block?.covers(key) === true ? this.#block : this.#read((source) => source.find(key));
  }

  /** Goes to `row` of the block, or to the first row after the block if it has no such row. */
  #forward(block: Block, row: number): boolean {
    if (row < block.count) return this.#moveTo(row);
    return block.isLast ? this.#moveTo(-1) : this.#forward(this.#readAfter(block), 0);
  }

  #readAfter(block: Block): Block {
    return this.#read((source) => source.after(block));
  }

  /** A read overwrites the bytes of the current block, even if it then fails. */
  #read(read: (source: BlockSource) => Block): Block {
    this.#block = undefined;
    this.#moveTo(-1);
    try {
      return (this.#block = read(this.#source));
    } catch (error) {
      throw this.#reported(error);
    }
  }

  #reported(error: unknown): unknown {
    if (error instanceof DamagedDataError) this.#view.onDamage?.(error);
    return error;
  }

  #moveTo(row: number): boolean {
    this.#row = row;
    this.#key = undefined;
    return row >= 0;
  }
}
