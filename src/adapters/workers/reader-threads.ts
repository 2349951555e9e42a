/**
 * A pool of threads that read the database. A thread reads a commit's pages directly from the file; newer writes are
 * sent along with the request. The main thread keeps a view open so that the pages are not overwritten, and forwards
 * the results.
 */
import { BlockPool } from '#core/base/block-pool.ts';
import { BLOCK_BYTES } from '#core/base/framed-block.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import type { RangeTask } from '#core/mvcc/range-task.ts';
import { buffersOf, type PackedLayer } from '#core/mvcc/packed-layer.ts';
import { WorkerClient } from '../platform/worker-client.ts';
import { workerUrl } from '../platform/worker-url.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { MemoryPlan } from '#server/memory-plan.ts';
import type { WorkerRead } from '#server/api/read-admission.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import {
  LONG_RANGE_KEYS,
  type WorkerResponse,
  type WorkerTask,
  type PinnedBackend,
  type Readers,
} from '#server/state/readers.ts';
import { Database } from '../storage/database/database.ts';
import { LmdbBackend } from '../storage/lmdb/backend.ts';
import type { SharedPages } from '../storage/lmdb/shared-pages.ts';
import type { EncodedHistory, HistoryQuery } from '#core/watch/encoded-history.ts';
import { ChunkedRead, RangeRead, type ReadCall, type ReadOptions } from './chunked-read.ts';
import {
  SPARE_BLOCKS_MAX,
  type ReadChunk,
  type ReaderApi,
  type ReadRequest,
  type ReadResults,
} from './reader-messages.ts';
import { tidyTimer } from './tidy-timer.ts';

/** Returns undefined if reader threads are disabled or the machine is too small for them. */
export function openReaderThreads(backend: StoredBackend, plan: MemoryPlan, logger: Logger): Readers | undefined {
  const file = backend instanceof Database ? backend.file : undefined;
  return plan.readerThreads > 0 && file instanceof LmdbBackend ? new ReaderThreads(file, plan, logger) : undefined;
}

/** Where the pages come from. */
export interface PagesSource {
  sharePages(): SharedPages | undefined;
}

/** Both change with the member's memory limit. */
type ReaderLimits = Pick<MemoryPlan, 'readerThreads' | 'blockPoolBytes'>;

interface Thread {
  readonly worker: WorkerClient<ReaderApi>;
  /** Number of blocks received from the thread for which it has not yet been sent a spare buffer. */
  owed: number;
}

export class ReaderThreads implements Readers {
  readonly keysMin = LONG_RANGE_KEYS;
  readonly #source: PagesSource;
  readonly #limits: ReaderLimits;
  readonly #logger: LimitedLogger;
  /** Oldest first. Those beyond the limit get no new work, and end once they are idle. */
  readonly #threads = new Set<Thread>();
  /**
   * Spare buffers are pooled here, not in the workers. V8 runs a full collection of this thread's heap whenever its
   * array buffers grow by about 16 MB from their lowest level, which would otherwise happen for nearly every large
   * response.
   */
  readonly #pool = new BlockPool(0);
  readonly #tidyLater = tidyTimer(() => {
    this.#pool.dropUnused();
    for (const { worker } of [...this.#threads].slice(this.#limits.readerThreads))
      if (worker.pendingCalls === 0) void worker.terminate();
    return this.#pool.size > 0 || this.#threads.size > 0;
  });
  #isStopped = false;

  /** Threads start on demand, when all existing ones are busy. */
  constructor(source: PagesSource, limits: ReaderLimits, logger: Logger) {
    this.#source = source;
    this.#limits = limits;
    this.#logger = new LimitedLogger(logger);
  }

  prepare(): void {
    if (this.#threads.size === 0 && !this.#isStopped) this.#start();
  }

  starting(): Promise<void> | undefined {
    this.prepare();
    const threads = this.#usable();
    return threads.some(({ worker }) => worker.isReady) ? undefined : threads[0]?.worker.started;
  }

  /** Returns undefined while the first thread is starting, because the caller holds a slot. */
  begin(range: RangeTask): WorkerRead<WorkerResponse> | undefined {
    const ready = this.#ready();
    if (ready === undefined) return undefined;
    const { thread, shared } = ready;
    const chunks = new ChunkedRead((options) => this.#read(thread, shared, { kind: 'range', range }, options));
    return new RangeRead(chunks, this.#reuse);
  }

  readHistory(query: HistoryQuery): Promise<EncodedHistory> | undefined {
    const ready = this.#ready();
    if (ready === undefined) return undefined;
    const { result } = this.#read(ready.thread, ready.shared, { kind: 'history', query });
    return result.then(({ segments: [fields, facts], nextRev }) => ({
      fields,
      facts: new Float64Array(facts.buffer),
      nextRev,
    }));
  }

  readonly #reuse = (buffer: ArrayBuffer): void => {
    this.#pool.spareMax = Math.floor(this.#limits.blockPoolBytes / BLOCK_BYTES);
    this.#pool.give(buffer);
    this.#tidyLater();
  };

  /** Closes `shared` once the thread has stopped reading its pages, which may be well after an abort. */
  #read<R extends ReadRequest>(
    thread: Thread,
    shared: SharedPages,
    request: R,
    { signal, onChunk }: ReadOptions = {},
  ): ReadCall<ReadResults[R['kind']]> {
    const countBlocks = (chunk: ReadChunk): ReadChunk => {
      const blocks = chunk.segments.filter(({ buffer }) => buffer.byteLength === BLOCK_BYTES);
      thread.owed = Math.min(thread.owed + blocks.length, SPARE_BLOCKS_MAX);
      return chunk;
    };
    const spare = this.#takeSpare(thread);
    const transfer = 'layers' in request ? [...spare, ...buffersOf(request.layers)] : spare;
    const call = thread.worker.call(
      { ...request, pages: shared.pages, spare },
      { transfer, signal, onProgress: (chunk) => onChunk?.(countBlocks(chunk)) },
    );
    return {
      result: call.result.finally(shared.close).then(countBlocks) as Promise<ReadResults[R['kind']]>,
      addCredit: () => {
        const buffers = this.#takeSpare(thread);
        call.send(buffers, buffers);
      },
    };
  }

  #takeSpare(thread: Thread): ArrayBuffer[] {
    const spare = this.#pool.takeSpare(thread.owed);
    thread.owed -= spare.length;
    return spare;
  }

  #ready(): { readonly thread: Thread; readonly shared: SharedPages } | undefined {
    const thread = this.#leastBusy();
    const shared = thread?.worker.isReady === true ? this.#share() : undefined;
    return thread && shared && { thread, shared };
  }

  /**
   * Returns undefined if `get` fails, for example for lack of file descriptors or threads. The main thread then reads.
   */
  #orNone<T>(get: () => T): T | undefined {
    try {
      return get();
    } catch (error) {
      this.#logger.warn('no thread can read the database now; the main thread does', { error: messageOf(error) });
      return undefined;
    }
  }

  #share(): SharedPages | undefined {
    return this.#orNone(() => this.#source.sharePages());
  }

  hold(): PinnedBackend | undefined {
    // Without a thread the caller has to do the work itself, and must learn that before it hands the work over.
    this.prepare();
    const shared = this.#isStopped || this.#usable().length === 0 ? undefined : this.#share();
    if (shared === undefined) return undefined;
    let isOpen = true;
    const release = (): void => {
      if (isOpen) shared.close();
      isOpen = false;
    };
    const pinned: SharedPages = { pages: shared.pages, close: release };
    const run = async (layers: readonly PackedLayer[], task: WorkerTask, signal?: AbortSignal): Promise<unknown> => {
      const thread = this.#leastBusy();
      if (thread === undefined) throw new Error('no reader thread is available');
      return (await this.#read(thread, pinned, { kind: 'task', task, layers }, { signal }).result).value;
    };
    const snapshot: PinnedBackend['snapshot'] = (layers, order) => {
      const thread = this.#leastBusy();
      return (
        thread && new ChunkedRead((options) => this.#read(thread, pinned, { kind: 'snapshot', order, layers }, options))
      );
    };
    return { run: run as PinnedBackend['run'], snapshot, release };
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#threads].map(async ({ worker }) => worker.terminate()));
  }

  #usable(): Thread[] {
    return [...this.#threads].slice(0, this.#limits.readerThreads);
  }

  /** Returns the least busy thread, preferring those that are ready. Returns undefined if none can be started. */
  #leastBusy(): Thread | undefined {
    if (this.#isStopped) return undefined;
    const threads = this.#usable();
    const ready = threads.filter(({ worker }) => worker.isReady);
    const [first, ...others] = ready.length > 0 ? ready : threads;
    if (first === undefined) return this.#start();
    const leastBusy = others.reduce(
      (best, thread) => (thread.worker.pendingCalls < best.worker.pendingCalls ? thread : best),
      first,
    );
    // Start another thread for later requests.
    const isStarting = ready.length < threads.length;
    if (leastBusy.worker.pendingCalls > 0 && !isStarting) this.#start();
    return leastBusy;
  }

  #start(): Thread | undefined {
    if (this.#threads.size >= this.#limits.readerThreads) return undefined;
    this.#tidyLater();
    const url = workerUrl(import.meta.url, './reader-worker.ts');
    return this.#orNone(() => {
      const onExit = (): void => void this.#threads.delete(thread);
      const thread: Thread = {
        worker: new WorkerClient(url, { name: 'reader', isOptional: true, onExit }),
        owed: 0,
      };
      this.#threads.add(thread);
      return thread;
    });
  }
}
