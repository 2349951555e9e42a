/** The main thread's end of the storage thread (ADR 9). The thread starts when it is first needed. */
import { availableParallelism } from 'node:os';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { must } from '#core/base/assert.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import { memoryLimitBytes } from '../platform/memory-limit.ts';
import { PageCacheMonitor } from '../platform/page-cache.ts';
import { WorkerClient } from '../platform/worker-client.ts';
import { workerUrl } from '../platform/worker-url.ts';
import type { Logger } from '#core/ports/logger.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import type { StorageWorker } from '#server/state/storage-worker.ts';
import { Database } from '../storage/database/database.ts';
import { OffloadedStorage, type TaskThread } from '../storage/database/offloaded-storage.ts';
import type { StorageResult, StorageTask } from '../storage/database/storage-tasks.ts';
import { LmdbBackend } from '../storage/lmdb/backend.ts';
import type { PinnedFile } from '../storage/lmdb/shared-pages.ts';

/** With its copy of the index journal, the thread uses up to about 70 MB. */
const MEMORY_BYTES_MIN = 512 * 1024 ** 2;
/** As for reader threads. */
const HEADROOM_BYTES = 256 * 1024 ** 2;
const RESTART_MS = 60_000;

export interface StorageApi {
  readonly request: { readonly task: StorageTask; readonly pinned: PinnedFile };
  readonly result: StorageResult;
}

/** Returns undefined if the machine is too small for the thread. */
export function openStorageThread(backend: StoredBackend, logger: Logger): StorageWorker | undefined {
  if (availableParallelism() < 2 || memoryLimitBytes() < MEMORY_BYTES_MIN) return undefined;
  if (!(backend instanceof Database && backend.file instanceof LmdbBackend)) return undefined;
  const storage = new OffloadedStorage(new StorageThread(backend.file, logger), new LimitedLogger(logger));
  backend.rewriter = storage;
  return storage;
}

export class StorageThread implements TaskThread {
  readonly scanRows = 1024;
  readonly nextIteration = nextIteration;
  readonly #file: LmdbBackend;
  readonly #logger: Logger;
  readonly #cache = new PageCacheMonitor(() => this.#file.sizeInUseBytes());
  /** Each holds a view of the file. */
  readonly #running = new Set<Promise<unknown>>();
  #worker: WorkerClient<StorageApi> | undefined;
  #startedMs = -Infinity;
  #isStopped = false;

  constructor(file: LmdbBackend, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
  }

  get isCold(): boolean {
    return this.#cache.isCold;
  }

  /** With cached pages, no task gains 10%, and the thread costs CPU time and memory. */
  isReady(): boolean {
    if (!this.isCold) return false;
    if (this.#worker === undefined && performance.now() - this.#startedMs >= RESTART_MS) this.#start();
    return this.#worker?.isReady === true;
  }

  async run(task: StorageTask): Promise<StorageResult> {
    const worker = must(this.#worker, 'storage thread');
    const segments = task.kind === 'rewrite' ? [...task.tables.values()].flat() : [];
    const transfer = segments.map(({ buffer }) => buffer as ArrayBuffer);
    const { pinned, close } = this.#file.pinFile();
    const result = worker.call({ task, pinned }, { transfer }).result.finally(close);
    this.#running.add(result);
    return result.finally(() => this.#running.delete(result));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#worker?.terminate();
    await Promise.allSettled(this.#running);
  }

  #start(): void {
    this.#startedMs = performance.now();
    const onExit = ({ message: error }: Error): void => {
      if (!this.#isStopped) this.#logger.warn('the storage thread has ended; the main thread does its work', { error });
      this.#worker = undefined;
    };
    try {
      const url = workerUrl(import.meta.url, './storage-worker.ts');
      this.#worker = new WorkerClient(url, { name: 'storage', headroomBytes: HEADROOM_BYTES, onExit });
    } catch (error) {
      this.#logger.warn('cannot start the storage thread; the main thread does its work', { error: messageOf(error) });
    }
  }
}
