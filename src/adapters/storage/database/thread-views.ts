/** Opens views on a worker thread, which reads the file's pages without LMDB. */
import type { BackendView } from '#core/mvcc/backend.ts';
import { ThreadPageCache } from '../lmdb/reader/page-cache.ts';
import { PageView } from '../lmdb/reader/page-view.ts';
import type { StoredPages } from '../lmdb/shared-pages.ts';
import { BlockCache } from './block-cache.ts';
import { DatabaseView } from './database-view.ts';
import { type Journal, readJournal } from './journal.ts';

export class ThreadViews {
  readonly #pages = new ThreadPageCache();
  /** The journal of the last view. The next view reads only the segments that were added since. */
  #last: { readonly file: number; readonly journal: Journal } | undefined;
  #blocks: { readonly commit: string; readonly cache: BlockCache } | undefined;

  /** The stored blocks and segments, for a caller that needs no journal. */
  openFile(pages: StoredPages): BackendView {
    return new PageView(pages, this.#pages);
  }

  open(pages: StoredPages): BackendView {
    const file = this.openFile(pages);
    const known = this.#last?.file === pages.file ? this.#last.journal : undefined;
    this.#last = undefined;
    try {
      this.#last = { file: pages.file, journal: readJournal(file, known) };
    } catch (error) {
      file.close();
      throw error;
    }
    const commit = `${pages.file}/${pages.txn}`;
    if (this.#blocks?.commit !== commit) this.#blocks = { commit, cache: new BlockCache(this.#blocks?.cache) };
    return new DatabaseView(file, this.#last.journal, undefined, this.#blocks.cache);
  }

  /** Frees all that no open view uses. */
  clear(): void {
    this.#pages.clear();
    this.#blocks = undefined;
    this.#last = undefined;
  }
}
