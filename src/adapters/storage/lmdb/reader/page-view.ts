/**
 * A view of one commit that reads the data file's pages directly, for threads that do not load LMDB. The thread that
 * owns LMDB keeps a view of the same commit open meanwhile.
 */
import { assert } from '#core/base/assert.ts';
import { getUint64LE } from '#core/base/bytes.ts';
import type { BackendView, ValueVisitor, Cursor, Table } from '#core/mvcc/backend.ts';
import { LmdbCursor } from '../cursor.ts';
import type { StoredTable } from '../environment.ts';
import { lastRow } from '../last-row.ts';
import { getLong, isLongKey } from '../long-keys.ts';
import { ThreadPageCache } from './page-cache.ts';
import { PageFile } from './page-file.ts';
import { DB_PAGE_COUNTS, DB_ROOT, NO_PAGE_MIN } from '../page-format.ts';
import type { StoredPages } from '../shared-pages.ts';
import type { StoredCursor, StoredRows } from '../stored-rows.ts';
import { TreeCursor } from './tree-cursor.ts';
import { tableNameIn } from '../tree-pages.ts';

class TreeRows implements StoredRows {
  tablePages = 0;
  readonly #file: PageFile;
  readonly #roots = new Map<string, number>();
  readonly #scratch = new Map<StoredTable, TreeCursor>();

  constructor({ fd, file, txn, pageBytes, mainRoot }: StoredPages, cache: ThreadPageCache) {
    this.#file = new PageFile(fd, pageBytes, cache, `${file}/${txn}`);
    const tables = new TreeCursor(this.#file, rootOf(mainRoot));
    for (let isRow = tables.seek(new Uint8Array(1)); isRow; isRow = tables.next()) {
      const record = tables.takeValue();
      for (const at of DB_PAGE_COUNTS) this.tablePages += getUint64LE(record, at);
      const root = rootOf(getUint64LE(record, DB_ROOT));
      if (root !== undefined) this.#roots.set(tableNameIn(tables.takeKey()), root);
    }
  }

  close(): void {
    assert(this.#file.isOpen, 'view closed twice');
    this.#file.close();
  }

  create(table: StoredTable): TreeCursor {
    assert(this.#file.isOpen, 'view used after close');
    return new TreeCursor(this.#file, this.#roots.get(table));
  }

  scratch(table: StoredTable): TreeCursor {
    let cursor = this.#scratch.get(table);
    if (cursor === undefined) this.#scratch.set(table, (cursor = this.create(table)));
    return cursor;
  }

  /** The cursor on the row, if there is one. */
  find(table: StoredTable, key: Uint8Array): StoredCursor | undefined {
    const cursor = this.scratch(table);
    return cursor.find(key) ? cursor : undefined;
  }

  get(table: StoredTable, key: Uint8Array): Uint8Array | undefined {
    return this.find(table, key)?.takeValue();
  }
}

/** Returns undefined for an empty table, which has no root page. */
function rootOf(page: number): number | undefined {
  return page >= NO_PAGE_MIN ? undefined : page;
}

export class PageView implements BackendView {
  readonly #rows: TreeRows;

  constructor(pages: StoredPages, cache = new ThreadPageCache()) {
    this.#rows = new TreeRows(pages, cache);
  }

  /** The number of pages that the tables use. */
  get tablePages(): number {
    return this.#rows.tablePages;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    return getLong(this.#rows, table, key);
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    if (!isLongKey(key)) {
      const cursor = this.#rows.find(table, key);
      cursor?.visitValue(visitor);
      return cursor !== undefined;
    }
    const value = this.get(table, key);
    if (value !== undefined) visitor.take(value, 0, value.length);
    return value !== undefined;
  }

  cursor(table: Table): Cursor {
    return new LmdbCursor(this.#rows, table);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    return lastRow(this.#rows, table, before);
  }

  close(): void {
    this.#rows.close();
  }
}
