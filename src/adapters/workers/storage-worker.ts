/** Entry point of the thread that storage-thread.ts starts. */
import { serveCalls } from '../platform/worker-server.ts';
import { prefetchKeys } from '../storage/database/prefetch-keys.ts';
import { ThreadViews } from '../storage/database/thread-views.ts';
import { pagesOfPinned } from '../storage/lmdb/shared-pages.ts';
import type { StorageApi } from './storage-thread.ts';
import { tidyTimer } from './tidy-timer.ts';

const views = new ThreadViews();
const tidyLater = tidyTimer(() => {
  views.clear();
  return false;
});

serveCalls<StorageApi>(({ keys, pinned }) => {
  tidyLater();
  prefetchKeys(keys, views.openFile(pagesOfPinned(pinned)));
  return undefined;
});
