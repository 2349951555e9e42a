/** One commit of a data file for another thread, which reads it through page-view.ts. */
import { closeSync, openSync, readSync } from 'node:fs';
import type { BackendView } from '../../mvcc/backend.ts';
import { readNewestCommit, type StoredCommit } from './file-header.ts';

/** A commit, and the open file in which it is. Can be sent to a thread. */
export interface StoredPages extends StoredCommit {
  readonly fd: number;
  /** Tells the files of one backend apart: each counts its commits by itself. */
  readonly file: number;
}

export interface SharedPages {
  readonly pages: StoredPages;
  /** When nobody reads them any more. */
  readonly close: () => void;
}

/** Where a page says which transaction wrote it. */
const PAGE_TXN_AT = 8;

/** `openView`: of the newest commit in the file at `path`; another one may be under way. */
export function sharePages(path: string, file: number, openView: () => BackendView): SharedPages | undefined {
  const fd = openSync(path, 'r');
  let view: BackendView | undefined;
  const close = (): void => {
    view?.close();
    closeSync(fd);
  };
  try {
    // A commit that ends in between may be the newest then: all pages that it can reach are kept for the view, too.
    view = openView();
    const commit = readNewestCommit(fd);
    if (isWhole(fd, commit)) return { pages: { fd, file, ...commit }, close };
  } catch (error) {
    close();
    throw error;
  }
  close();
  return undefined;
}

/** Every commit writes the root that names all tables. If that is of another one, the meta page was read while it was written. */
function isWhole(fd: number, { txn, mainRoot, pageBytes }: StoredCommit): boolean {
  const header = Buffer.alloc(PAGE_TXN_AT + 8);
  readSync(fd, header, 0, header.length, mainRoot * pageBytes);
  return Number(header.readBigUInt64LE(0)) === mainRoot && Number(header.readBigUInt64LE(PAGE_TXN_AT)) === txn;
}
