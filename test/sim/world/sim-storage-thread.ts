/** The storage thread on virtual time: it runs the real tasks with arbitrary delays, and fails some of them. */
import type { SeededRandom } from '#core/base/random.ts';
import type { BackendView } from '#core/mvcc/backend.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { runToEnd } from '#core/ports/job.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import type { Database } from '#adapters/storage/database/database.ts';
import { DatabaseView } from '#adapters/storage/database/database-view.ts';
import { readJournal } from '#adapters/storage/database/journal.ts';
import { OffloadedStorage, type TaskThread } from '#adapters/storage/database/offloaded-storage.ts';
import { type StorageResult, type StorageTask, runStorageTask } from '#adapters/storage/database/storage-tasks.ts';
import type { Marks } from './marks.ts';
import type { Scheduler } from './scheduler.ts';

const DELAY_MS_MAX = 8;
/** Longer than a prefetch's timeout. */
const RARE_DELAY_MS = 600;
const MARK_OF = {
  rewrite: 'blocksRewrittenByThread',
  scan: 'compactionScannedByThread',
  prefetch: 'prefetched',
} as const;

interface SimStorageDeps {
  readonly scheduler: Scheduler;
  readonly marks: Marks;
  readonly random: SeededRandom;
  readonly isAlive: () => boolean;
}

export function openSimStorage(database: Database, deps: SimStorageDeps): OffloadedStorage {
  const storage = new OffloadedStorage(new SimStorageThread(database, deps), new LimitedLogger(silentLogger, () => 0));
  database.rewriter = storage;
  return storage;
}

class SimStorageThread implements TaskThread {
  readonly scanRows = 3;
  readonly #database: Database;
  readonly #deps: SimStorageDeps;
  readonly #stopped = Promise.withResolvers<void>();
  #isStopped = false;

  constructor(database: Database, deps: SimStorageDeps) {
    this.#database = database;
    this.#deps = deps;
  }

  get isCold(): boolean {
    return this.#deps.random.below(3) === 0;
  }

  isReady(): boolean {
    return this.#deps.random.below(8) > 0;
  }

  /** A pinned commit never changes, so computing at once and responding late equals computing late. */
  async run(task: StorageTask): Promise<StorageResult> {
    const { random, marks } = this.#deps;
    const result = runToEnd(runStorageTask(task, { file: () => this.#database.file.view(), rows: () => this.#rows() }));
    await this.#sleep(random.below(200) === 0 ? RARE_DELAY_MS : random.below(DELAY_MS_MAX));
    if (this.#isStopped || random.below(16) === 0) throw new Error('the thread has ended');
    marks.hit(MARK_OF[task.kind]);
    return result;
  }

  nextIteration(): Promise<void> {
    return this.#sleep(0);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopped.resolve();
    return this.#stopped.promise;
  }

  #rows(): BackendView {
    const file = this.#database.file.view();
    try {
      return new DatabaseView(file, readJournal(file));
    } catch (error) {
      file.close();
      throw error;
    }
  }

  #sleep(ms: number): Promise<void> {
    const { scheduler, isAlive } = this.#deps;
    return new Promise((resolve) => {
      scheduler.after(ms, 'storage thread', () => isAlive() && resolve());
      void this.#stopped.promise.then(resolve);
    });
  }
}
