/** Entry point of the thread that storage-thread.ts starts. Concurrent tasks take time slices in rotation. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { serveCalls } from '../platform/worker-server.ts';
import { runStorageTask } from '../storage/database/storage-tasks.ts';
import { ThreadViews } from '../storage/database/thread-views.ts';
import { pagesOfPinned } from '../storage/lmdb/shared-pages.ts';
import type { StorageApi } from './storage-thread.ts';
import { tidyTimer } from './tidy-timer.ts';

/** Short, because clients wait for a prefetch. */
const SLICE_MS = 2;

const views = new ThreadViews();
let hasScanned = false;
/** The journal stays in memory while a compaction lasts. */
const tidyLater = tidyTimer(() => {
  const isInUse = hasScanned;
  hasScanned = false;
  if (!isInUse) views.clear();
  return isInUse;
});

serveCalls<StorageApi>(
  async ({ task, pinned }) => {
    hasScanned ||= task.kind === 'scan';
    tidyLater();
    const pages = pagesOfPinned(pinned);
    const work = runStorageTask(task, { file: () => views.openFile(pages), rows: () => views.open(pages) });
    for (let startMs = performance.now(); ;) {
      const step = work.next();
      if (step.done === true) return step.value;
      if (performance.now() - startMs < SLICE_MS) continue;
      await nextIteration();
      startMs = performance.now();
    }
  },
  (result) => (result as StorageApi['result']).rows.map(({ buffer }) => buffer as ArrayBuffer),
);
