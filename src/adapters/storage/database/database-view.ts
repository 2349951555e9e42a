/** The rows of one commit: the journal's layers over the blocks. */
import type { BackendView, Cursor, Table, ValueVisitor } from '#core/mvcc/backend.ts';
import { CursorPool, LayeredReader } from '#core/mvcc/overlay.ts';
import { assert } from '#core/base/assert.ts';
import type { BlockCache } from './block-cache.ts';
import { BlockView, type OnDamage } from './block-view.ts';
import { type Journal, generationsOf } from './journal.ts';

export class DatabaseView implements BackendView {
  readonly #blocks: BlockView;
  readonly #layered: LayeredReader;
  /** The tables that have rows in the journal. */
  readonly #journaled: ReadonlySet<Table>;

  /** Takes ownership of `file`. `journal` and `cache` must be those of the same commit. */
  constructor(file: BackendView, journal: Journal, onDamage?: OnDamage, cache?: BlockCache) {
    const layers = generationsOf(journal).map(({ rows }) => rows);
    this.#blocks = new BlockView(file, journal.sums, onDamage, cache);
    this.#layered = new LayeredReader(layers, this.#blocks, new CursorPool(this.#blocks));
    this.#journaled = new Set(layers.flatMap(({ tables }) => [...tables.keys()]));
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    return this.#readerOf(table).get(table, key);
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    return this.#readerOf(table).visit(table, key, visitor);
  }

  cursor(table: Table): Cursor {
    return this.#readerOf(table).cursor(table);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    return this.#readerOf(table).last(table, before);
  }

  close(): void {
    this.#blocks.close();
  }

  #readerOf(table: Table): BlockView | LayeredReader {
    assert(this.#blocks.isOpen, 'view used after close');
    return this.#journaled.has(table) ? this.#layered : this.#blocks;
  }
}
