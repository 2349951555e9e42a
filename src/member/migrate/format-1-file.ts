/** Reads a database of storage format 1 from its pages. LMDB does not open the file, so it is never modified. */
import { closeSync, fstatSync, openSync } from 'node:fs';
import { isReadFailure } from '#core/base/read-failure.ts';
import { EMPTY, compareBytes } from '#core/base/bytes.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Cursor, Table } from '#core/mvcc/backend.ts';
import { DatabaseError } from '#adapters/storage/bbolt/database-error.ts';
import type { SourceRows } from '#adapters/storage/bbolt/fill-database.ts';
import { BUCKETS } from '#adapters/storage/bbolt/snapshot-job.ts';
import { checkDataFile } from '#adapters/storage/lmdb/file-header.ts';
import { readNewestCommit } from '#adapters/storage/lmdb/meta-pages.ts';
import { PageView } from '#adapters/storage/lmdb/reader/page-view.ts';
import { pagesOfFile } from '#adapters/storage/lmdb/shared-pages.ts';

/** Sorts at or before every key. */
const FIRST_KEY = new Uint8Array(1);

/** The rows of some tables, one table after the other. The caller must close it. */
export class Format1Rows implements SourceRows {
  table: Table = 'meta';
  key = EMPTY;
  value = EMPTY;
  readonly #fd: number;
  readonly #sizeBytes: number;
  /** The tables that have not been started. */
  readonly #tables: Table[];
  #view: PageView | undefined;
  #cursor: Cursor | undefined;
  #readBytes = 0;
  /** Rows read from the current table. */
  #rows = 0;

  /** Default: all tables except the indexes. Throws an Error that names the file if it is truncated or not LMDB's. */
  constructor(path: string, tables: readonly Table[] = BUCKETS.map(({ table }) => table)) {
    checkDataFile(path);
    this.#fd = openSync(path, 'r');
    this.#sizeBytes = fstatSync(this.#fd).size;
    this.#tables = [...tables];
  }

  /** An underestimate, because the file also has indexes and free pages. */
  get doneShare(): number {
    return this.#readBytes / this.#sizeBytes;
  }

  /** Throws DatabaseError if the pages do not form a tree of ascending keys. */
  next(): boolean {
    try {
      return this.#next();
    } catch (error) {
      if (error instanceof Error && 'syscall' in error) throw error;
      throw new DatabaseError(`table ${this.table}: ${messageOf(error)}`, { cause: error });
    }
  }

  close(): void {
    this.#view?.close();
    closeSync(this.#fd);
  }

  #next(): boolean {
    const cursor = this.#cursor?.next() === true ? this.#cursor : this.#nextTable();
    this.#cursor = cursor;
    if (cursor === undefined) return false;
    if (compareBytes(this.key, cursor.key) >= 0) throw new Error('keys are out of order');
    this.key = cursor.key;
    this.value = cursor.value;
    this.#rows++;
    this.#readBytes += this.key.length + this.value.length;
    return true;
  }

  /** Returns a cursor on the first row of the next table that has rows. */
  #nextTable(): Cursor | undefined {
    this.#view ??= new PageView(pagesOfFile(this.#fd));
    this.key = EMPTY;
    for (;;) {
      if (this.table === 'rev') checkVersionCount(this.#view, this.#rows);
      const table = this.#tables.shift();
      if (table === undefined) return undefined;
      this.table = table;
      this.#rows = 0;
      const cursor = this.#view.cursor(table);
      if (cursor.seek(FIRST_KEY)) return cursor;
    }
  }
}

/**
 * Table `hist` has one row for each row of `rev`. If it has more, `rev` has lost rows, and the rebuilt indexes would hide
 * that. Damage to `hist` itself does not matter, because it is not copied.
 */
function checkVersionCount(view: PageView, revRows: number): void {
  let histRows = 0;
  try {
    const cursor = view.cursor('hist');
    for (let isRow = cursor.seek(FIRST_KEY); isRow && histRows <= revRows; isRow = cursor.next()) histRows++;
  } catch (error) {
    if (isReadFailure(error)) throw error;
    return;
  }
  if (histRows > revRows) throw new Error(`it has ${revRows} rows, but its index has more`);
}

/** Returns the values of a small table, by key as text. */
export function readFormat1Table(path: string, table: Table): Map<string, Uint8Array> {
  const rows = new Format1Rows(path, [table]);
  try {
    const values = new Map<string, Uint8Array>();
    while (rows.next()) values.set(Buffer.from(rows.key).toString(), rows.value);
    return values;
  } finally {
    rows.close();
  }
}

/** The size of the tables, without free pages. Returns undefined if the file is unreadable, which the conversion reports. */
export function format1BytesInUse(path: string): number | undefined {
  let fd: number | undefined;
  try {
    fd = openSync(path, 'r');
    const commit = readNewestCommit(fd);
    const view = new PageView(pagesOfFile(fd, commit));
    view.close();
    return view.tablePages * commit.pageBytes;
  } catch {
    return undefined;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}
