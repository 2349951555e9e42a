/**
 * A cursor for a cold file. A fault in LMDB's map reads the device's entire read-ahead window, which may be megabytes, and
 * blocks the event loop meanwhile. So a seek first loads its own pages with plain reads, and discards the result.
 */
import type { Table, ValueVisitor } from '#core/mvcc/backend.ts';
import { LmdbCursor } from './cursor.ts';
import { PageView } from './reader/page-view.ts';
import { pagesOfPinned } from './shared-pages.ts';
import type { StoredRows } from './stored-rows.ts';

const DISCARD: ValueVisitor = { take: () => {} };

export class PreloadingCursor extends LmdbCursor {
  readonly #table: Table;
  readonly #coldFd: () => number | undefined;

  /** `coldFd` returns the file's descriptor while the file is cold. */
  constructor(rows: StoredRows, table: Table, coldFd: () => number | undefined) {
    super(rows, table);
    this.#table = table;
    this.#coldFd = coldFd;
  }

  override seek(key: Uint8Array): boolean {
    const fd = this.#coldFd();
    if (fd !== undefined) this.#preload(fd, key);
    return super.seek(key);
  }

  /** Reads the newest commit. This cursor's view protects it, and shares most of its pages. */
  #preload(fd: number, key: Uint8Array): void {
    try {
      const cursor = new PageView(pagesOfPinned({ fd, file: 0, txn: 0 })).cursor(this.#table);
      if (cursor.seek(key)) cursor.visitValue(DISCARD);
    } catch {
      // The seek itself reports an unreadable page.
    }
  }
}
