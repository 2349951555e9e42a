/** The main thread's end of the storage thread (ADR 9). The thread starts when it is first needed. */
import { messageOf } from '#core/base/thrown.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import type { PackedLayer } from '#core/mvcc/packed-layer.ts';
import { PageCacheMonitor } from '../platform/page-cache.ts';
import { WorkerClient } from '../platform/worker-client.ts';
import { workerUrl } from '../platform/worker-url.ts';
import type { Logger } from '#core/ports/logger.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import type { StorageWorker } from '#server/state/storage-worker.ts';
import { Database } from '../storage/database/database.ts';
import { packKeys } from '../storage/database/prefetch-keys.ts';
import { LmdbBackend } from '../storage/lmdb/backend.ts';
import type { PinnedFile } from '../storage/lmdb/shared-pages.ts';

const RESTART_MS = 60_000;

export interface StorageApi {
  readonly request: { readonly keys: PackedLayer; readonly pinned: PinnedFile };
  readonly result: undefined;
}

/** Returns undefined if the backend is not a file. */
export function openStorageThread(backend: StoredBackend, logger: Logger): StorageWorker | undefined {
  if (!(backend instanceof Database && backend.file instanceof LmdbBackend)) return undefined;
  return new StorageThread(backend.file, logger);
}

export class StorageThread implements StorageWorker {
  readonly #file: LmdbBackend;
  readonly #logger: LimitedLogger;
  readonly #cache = new PageCacheMonitor(() => this.#file.sizeInUseBytes());
  /** Each holds a view of the file. */
  readonly #running = new Set<Promise<unknown>>();
  #worker: WorkerClient<StorageApi> | undefined;
  #startedMs = -Infinity;
  #isStopped = false;

  constructor(file: LmdbBackend, logger: Logger) {
    this.#file = file;
    this.#logger = new LimitedLogger(logger);
  }

  get isCold(): boolean {
    return this.#cache.isCold;
  }

  prefetch(keys: readonly Uint8Array[]): Promise<unknown> | undefined {
    if (this.#isStopped) return undefined;
    if (this.#worker === undefined && performance.now() - this.#startedMs >= RESTART_MS) this.#start();
    if (this.#worker?.isReady !== true) return undefined;
    // Only the main thread decides that data is damaged, from what it has read itself.
    const reading = this.#read(this.#worker, keys).catch((error: unknown) => {
      if (!this.#isStopped) this.#logger.warn('the storage thread failed to read ahead', { error: messageOf(error) });
    });
    this.#running.add(reading);
    return reading.finally(() => this.#running.delete(reading));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#worker?.terminate();
    await Promise.allSettled(this.#running);
  }

  async #read(worker: WorkerClient<StorageApi>, keys: readonly Uint8Array[]): Promise<void> {
    const { pinned, close } = this.#file.pinFile();
    try {
      await worker.call({ keys: packKeys(keys), pinned }).result;
    } finally {
      close();
    }
  }

  #start(): void {
    this.#startedMs = performance.now();
    const onExit = ({ message: error }: Error): void => {
      if (!this.#isStopped) this.#logger.warn('the storage thread has ended; the main thread does its work', { error });
      this.#worker = undefined;
    };
    try {
      const url = workerUrl(import.meta.url, './storage-worker.ts');
      this.#worker = new WorkerClient(url, { name: 'storage', isOptional: true, onExit });
    } catch (error) {
      this.#logger.warn('cannot start the storage thread; the main thread does its work', { error: messageOf(error) });
    }
  }
}
