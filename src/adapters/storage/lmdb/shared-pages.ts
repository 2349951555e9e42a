/** One commit of a data file for another thread, which reads it through page-view.ts. */
import { closeSync, openSync } from 'node:fs';
import type { BackendView } from '#core/mvcc/backend.ts';
import { hasOwnRoot, readNewestCommit, type StoredCommit } from './meta-pages.ts';

/** A commit and the descriptor of its file. It can be sent to another thread. */
export interface StoredPages extends StoredCommit {
  readonly fd: number;
  /** Distinguishes the successive files of one backend, because each has its own transaction IDs. */
  readonly file: number;
}

export interface SharedPages {
  readonly pages: StoredPages;
  /** Must be called once no thread reads the pages any more. */
  readonly close: () => void;
}

/** A commit of a file that is read on its own, and that nothing writes meanwhile. */
export function pagesOfFile(fd: number, commit = readNewestCommit(fd)): StoredPages {
  return { fd, file: 0, ...commit };
}

/** A file in which a view protects the commit `txn` and all later ones. */
export type PinnedFile = Pick<StoredPages, 'fd' | 'file' | 'txn'>;

/** The newest commit of a pinned file. Another commit may be in flight. */
export function pagesOfPinned({ fd, file, txn }: PinnedFile): StoredPages {
  const commit = readNewestCommit(fd);
  if (commit.txn < txn || !hasOwnRoot(fd, commit)) throw new Error('the meta page is being written, or is outdated');
  return { fd, file, ...commit };
}

/** `openView` opens a view of the newest commit in the file at `path`. Another commit may be in flight. */
export function sharePages(path: string, file: number, openView: () => BackendView): SharedPages | undefined {
  const fd = openSync(path, 'r');
  let view: BackendView | undefined;
  const close = (): void => {
    view?.close();
    closeSync(fd);
  };
  try {
    // A commit may finish between these two calls. That is safe: the older view also protects the pages of later
    // commits.
    view = openView();
    const commit = readNewestCommit(fd);
    // The meta page may have been read while a commit was writing it.
    if (hasOwnRoot(fd, commit)) return { pages: { fd, file, ...commit }, close };
  } catch (error) {
    close();
    throw error;
  }
  close();
  return undefined;
}
