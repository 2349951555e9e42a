/**
 * Bulk-loads the empty tables of a data file without LMDB. Each table's rows arrive in order, so its pages are written
 * full and sequentially. This takes a third of the time that LMDB needs, which copies every row twice and revisits
 * every page before writing it.
 *
 * The newest commit is modified in place. That is safe because LMDB does not have the file open, and the file is not
 * used until all of it is synced.
 */
import { closeSync, openSync } from 'node:fs';
import { assert, must } from '../../../base/assert.ts';
import { compareBytes, getUint64LE, putUint16LE, putUint64LE } from '../../../base/bytes.ts';
import type { Table } from '../../../mvcc/backend.ts';
import { GatheringFile } from '../../gathering-file.ts';
import { PageAppender, TreeWriter, type PageSink } from '../../tree-writer.ts';
import { readNewestCommit, writeLastPage, type StoredCommit } from '../file-header.ts';
import { PageBuilder } from './page-builder.ts';
import {
  DB_BRANCH_PAGES,
  DB_DEPTH,
  DB_LEAF_PAGES,
  DB_OVERFLOW_PAGES,
  DB_ROOT,
  DB_ROWS,
  readFully,
  writeFully,
} from '../page-format.ts';
import { isBranchPage, keyLength, keyStart, nodeAt, nodeCount, tableNameIn } from '../tree-pages.ts';

export class TableLoader {
  readonly #fd: number;
  readonly #commit: StoredCommit;
  readonly #gathered: GatheringFile;
  readonly #pages: PageAppender;
  readonly #tables = new Map<Table, LoadedTable>();

  /** The file at `path` must contain all tables, each empty. */
  constructor(path: string) {
    const fd = openSync(path, 'r+');
    this.#fd = fd;
    this.#commit = readNewestCommit(fd);
    const { pageBytes, lastPage } = this.#commit;
    this.#gathered = new GatheringFile({ write: (bytes, position) => writeFully(fd, bytes, position) });
    this.#pages = new PageAppender(this.#gathered, pageBytes, lastPage + 1);
  }

  /** Appends a row. The key must sort after all others in its table and be within LMDB's length limit. */
  put(table: Table, key: Uint8Array, value: Uint8Array): void {
    let loaded = this.#tables.get(table);
    if (loaded === undefined) {
      loaded = new LoadedTable(this.#pages, this.#commit);
      this.#tables.set(table, loaded);
    }
    loaded.add(key, value);
  }

  /** Completes the file, after which LMDB may open it. */
  close(): void {
    try {
      const { mainRoot, pageBytes } = this.#commit;
      const main = new Uint8Array(pageBytes);
      readFully(this.#fd, main, mainRoot * pageBytes);
      for (const [name, table] of this.#tables) table.finish(main.subarray(recordOf(main, name)));
      this.#gathered.flush();
      writeFully(this.#fd, main, mainRoot * pageBytes);
      writeLastPage(this.#fd, this.#commit, this.#pages.nextPage - 1);
    } finally {
      closeSync(this.#fd);
    }
  }

  /** Closes the file without completing it. The file is unusable afterwards. */
  giveUp(): void {
    closeSync(this.#fd);
  }
}

class LoadedTable {
  readonly #builders: PageBuilder[] = [];
  readonly #tree: TreeWriter;
  #last: Uint8Array | undefined;

  constructor(sink: PageSink, options: StoredCommit) {
    this.#tree = new TreeWriter(sink, (kind) => {
      const builder = new PageBuilder(kind, sink, options);
      this.#builders.push(builder);
      return builder;
    });
  }

  add(key: Uint8Array, value: Uint8Array): void {
    assert(this.#last === undefined || compareBytes(this.#last, key) < 0, 'rows out of order');
    this.#last = key;
    this.#tree.add(key, value, 0);
  }

  /** Finishes the tree and writes its root and statistics into the table's record. */
  finish(record: Uint8Array): void {
    const root = must(this.#tree.finish(), 'root of a table with rows');
    const [leaves, ...branches] = this.#builders as [PageBuilder, ...PageBuilder[]];
    const levels = branches.filter(({ pages }) => pages > 0);
    putUint16LE(record, DB_DEPTH, 1 + levels.length);
    const branchPages = levels.reduce((sum, { pages }) => sum + pages, 0);
    putUint64LE(record, DB_BRANCH_PAGES, branchPages);
    putUint64LE(record, DB_LEAF_PAGES, leaves.pages);
    putUint64LE(record, DB_OVERFLOW_PAGES, leaves.largeValuePages);
    putUint64LE(record, DB_ROWS, leaves.rows);
    putUint64LE(record, DB_ROOT, root);
  }
}

/** Returns the offset of a table's record in the main tree's only page. */
function recordOf(main: Uint8Array, table: Table): number {
  assert(!isBranchPage(main, 0), 'tables on several pages');
  for (let index = 0; index < nodeCount(main, 0); index++) {
    const node = nodeAt(main, 0, index);
    const at = keyStart(node) + keyLength(main, node);
    if (tableNameIn(main.subarray(keyStart(node), at)) !== table) continue;
    assert(getUint64LE(main, at + DB_ROWS) === 0, 'a table that is loaded has rows', { table });
    return at;
  }
  throw new Error(`there is no table ${table}`);
}
