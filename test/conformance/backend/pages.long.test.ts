/** Runs the backend suite on the page reader, with which worker threads read the data file without LMDB. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { must } from '#core/base/assert.ts';
import type { BackendView } from '#core/mvcc/backend.ts';
import { mapSizeBytes } from '#adapters/storage/lmdb/address-space.ts';
import { LmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { PageView } from '#adapters/storage/lmdb/reader/page-view.ts';
import { sharePages, type SharedPages } from '#adapters/storage/lmdb/shared-pages.ts';
import { backendConformance } from './suite.ts';

class ReadFromPages extends LmdbBackend {
  readonly #path: string;

  constructor(path: string) {
    super({ path, mapSizeBytes: mapSizeBytes(), noSync: true });
    this.#path = path;
  }

  override view(): BackendView {
    let shared: SharedPages | undefined;
    // Retry briefly, because a meta page may be in the middle of a write.
    for (let i = 0; shared === undefined && i < 100; i++) shared = sharePages(this.#path, 0, () => super.view());
    return closedBoth(must(shared, 'shared pages'));
  }
}

function closedBoth({ pages, close }: SharedPages): BackendView {
  const view = new PageView(pages);
  const closeView = view.close.bind(view);
  return Object.assign(view, {
    close: () => {
      closeView();
      close();
    },
  });
}

backendConformance('direct page reads of an LMDB file', () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-pages-'));
  const path = join(dir, 'data.mdb');
  let backend = new ReadFromPages(path);
  return Promise.resolve({
    backend,
    reopen: () => {
      backend.close();
      backend = new ReadFromPages(path);
      return Promise.resolve(backend);
    },
    cleanUp: () => rmSync(dir, { recursive: true }),
  });
});
