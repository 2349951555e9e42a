/** The storage thread on virtual time: it reads the real pages with arbitrary delays, and is sometimes unavailable. */
import type { SeededRandom } from '#core/base/random.ts';
import type { StorageWorker } from '#server/state/storage-worker.ts';
import type { Database } from '#adapters/storage/database/database.ts';
import { packKeys, prefetchKeys } from '#adapters/storage/database/prefetch-keys.ts';
import type { Marks } from './marks.ts';
import type { Scheduler } from './scheduler.ts';

const DELAY_MS_MAX = 8;
/** Longer than a prefetch's timeout. */
const RARE_DELAY_MS = 600;

interface SimStorageDeps {
  readonly scheduler: Scheduler;
  readonly marks: Marks;
  readonly random: SeededRandom;
  readonly isAlive: () => boolean;
}

export class SimStorageThread implements StorageWorker {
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

  prefetch(keys: readonly Uint8Array[]): Promise<unknown> | undefined {
    const { random, marks, scheduler, isAlive } = this.#deps;
    if (this.#isStopped || random.below(8) === 0) return undefined;
    try {
      prefetchKeys(packKeys(keys), this.#database.file.view());
      marks.hit('prefetched');
    } catch {
      // As on the real thread, a failed read only ends the prefetch.
    }
    const delayMs = random.below(200) === 0 ? RARE_DELAY_MS : random.below(DELAY_MS_MAX);
    return new Promise<void>((resolve) => {
      scheduler.after(delayMs, 'storage thread', () => isAlive() && resolve());
      void this.#stopped.promise.then(resolve);
    });
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopped.resolve();
    return this.#stopped.promise;
  }
}
