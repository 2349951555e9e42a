/**
 * A pool of threads that read the database. A thread reads a commit's pages directly from the file; newer writes are
 * sent along with the request. The main thread keeps a view open so that the pages are not overwritten, and forwards
 * the results.
 */
import { availableParallelism } from 'node:os';
import type { Worker } from 'node:worker_threads';
import { BlockPool } from '../base/block-pool.ts';
import { BLOCK_BYTES, FramedBlock } from '../base/framed-block.ts';
import { reuseAfterwards } from '../base/shared-memory.ts';
import { asError, messageOf } from '../base/thrown.ts';
import type { StoredBackend } from '../mvcc/backend.ts';
import type { RangeTask } from '../mvcc/range-task.ts';
import type { PackedLayer } from '../mvcc/packed-layer.ts';
import { memoryLimitBytes } from '../platform/memory-limit.ts';
import { startWorker } from '../platform/start-worker.ts';
import { workerUrl } from '../platform/worker-url.ts';
import type { Logger } from '../ports/logger.ts';
import type { WorkerRead } from '../server/api/large-reads.ts';
import { LimitedLogger } from '../server/limited-logger.ts';
import {
  LONG_RANGE_KEYS,
  type WorkerResponse,
  type WorkerTask,
  type PinnedBackend,
  type Readers,
} from '../server/state/readers.ts';
import { Database } from '../storage/database/database.ts';
import { LmdbBackend } from '../storage/lmdb/backend.ts';
import type { SharedPages } from '../storage/lmdb/shared-pages.ts';
import type { EncodedHistory, HistoryQuery } from '../watch/encoded-history.ts';
import {
  READY,
  SPARE_BLOCKS_MAX,
  type FromReader,
  type ReadOutput,
  type ReadEnd,
  type ReadOrder,
  type ToReader,
} from './reader-messages.ts';
import { SnapshotReading } from './snapshot-reading.ts';
import { tidyTimer } from './tidy-timer.ts';

/** More threads do not help, because the main thread has to send everything that they read. */
const THREADS_MAX = 8;
/** A busy thread uses about 40 MB. With little memory there are fewer threads, or none. */
const MEMORY_PER_THREAD = 256 * 1024 ** 2;
/** Readers are optional. Under an address-space limit they leave room for the threads that logins and backups need. */
const HEADROOM_BYTES = 256 * 1024 ** 2;
/** The blocks of sent responses are pooled for reuse, up to this size and this share of the memory limit. */
const POOL_BYTES_MAX = 64 * 1024 ** 2;
const POOL_SHARE_MAX = 1 / 32;

/** Returns undefined if reader threads are disabled or the machine is too small for them. */
export function openReaderThreads(
  backend: StoredBackend,
  threads: number | undefined,
  logger: Logger,
): Readers | undefined {
  const fitting = Math.floor(memoryLimitBytes() / MEMORY_PER_THREAD);
  const count = threads ?? Math.min(availableParallelism() - 1, fitting, THREADS_MAX);
  const file = backend instanceof Database ? backend.file : undefined;
  return count > 0 && file instanceof LmdbBackend ? new ReaderThreads(file, count, logger) : undefined;
}

/** Where the pages come from. */
export interface PagesSource {
  sharePages(): SharedPages | undefined;
}

/** Receives a thread's output for one request. */
interface Listener {
  onOutput(output: ReadOutput): void;
}

interface Thread {
  readonly worker: Worker;
  /** The thread has loaded its code. */
  isReady: boolean;
  readonly listeners: Map<number, Listener>;
  /** Number of blocks received from the thread for which it has not yet been sent a spare buffer. */
  owed: number;
}

export class ReaderThreads implements Readers {
  readonly keysMin = LONG_RANGE_KEYS;
  readonly #source: PagesSource;
  readonly #threadsMax: number;
  readonly #logger: LimitedLogger;
  readonly #threads = new Set<Thread>();
  /**
   * Spare buffers are pooled here, not in the workers. V8 runs a full collection of this thread's heap whenever its
   * array buffers grow by about 16 MB from their lowest level, which would otherwise happen for nearly every large
   * response.
   */
  readonly #pool = new BlockPool(
    Math.floor(Math.min(POOL_BYTES_MAX, memoryLimitBytes() * POOL_SHARE_MAX) / BLOCK_BYTES),
  );
  readonly #tidyLater = tidyTimer(() => {
    this.#pool.dropUnused();
    return this.#pool.size > 0;
  });
  #nextId = 1;
  #isStopped = false;

  /** Threads start on demand, when all existing ones are busy. */
  constructor(source: PagesSource, threadsMax: number, logger: Logger) {
    this.#source = source;
    this.#threadsMax = threadsMax;
    this.#logger = new LimitedLogger(logger);
  }

  prepare(): void {
    if (this.#threads.size === 0 && !this.#isStopped) this.#start();
  }

  /** Returns undefined while the first thread is starting, because that takes longer than most ranges. */
  begin(range: RangeTask): WorkerRead<WorkerResponse> | undefined {
    const ready = this.#ready();
    if (ready === undefined) return undefined;
    const { thread, shared } = ready;
    const id = this.#nextId++;
    const reading = new Reading(shared, (isWanted) => this.#post(thread, { id, isWanted }), this.#reuse);
    this.#dispatch(thread, { id, range, pages: shared.pages }, reading);
    return reading;
  }

  readHistory(history: HistoryQuery): Promise<EncodedHistory> | undefined {
    const ready = this.#ready();
    if (ready === undefined) return undefined;
    const { thread, shared } = ready;
    return new Promise((resolve, reject) => {
      const onOutput = ({ pieces: [fields, facts], end }: ReadOutput): void => {
        shared.close();
        if (fields !== undefined && facts !== undefined && end !== undefined && 'nextRev' in end) {
          resolve({ fields, facts: new Float64Array(facts.buffer), nextRev: end.nextRev });
        } else
          reject(new Error(end !== undefined && 'error' in end ? end.error : 'the reader thread returned no history'));
      };
      this.#dispatch(thread, { id: this.#nextId++, history, pages: shared.pages }, { onOutput });
    });
  }

  readonly #reuse = (buffer: ArrayBuffer): void => {
    this.#pool.give(buffer);
    this.#tidyLater();
  };

  #dispatch(thread: Thread, order: ReadOrder, listener: Listener): void {
    thread.listeners.set(order.id, listener);
    thread.worker.ref();
    this.#post(thread, order);
  }

  #post(thread: Thread, message: ToReader): void {
    const spare = this.#pool.takeSpare(thread.owed);
    thread.owed -= spare.length;
    thread.worker.postMessage({ ...message, spare } satisfies ToReader, spare);
  }

  #ready(): { readonly thread: Thread; readonly shared: SharedPages } | undefined {
    const thread = this.#isStopped ? undefined : this.#leastBusy();
    const shared = thread?.isReady === true ? this.#share() : undefined;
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
    const shared = this.#isStopped || this.#threads.size === 0 ? undefined : this.#share();
    if (shared === undefined) return undefined;
    let isOpen = true;
    const release = (): void => {
      if (isOpen) shared.close();
      isOpen = false;
    };
    const run = (layers: readonly PackedLayer[], task: WorkerTask): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const thread = this.#isStopped ? undefined : this.#leastBusy();
        if (thread === undefined) return reject(new Error('no reader thread is available'));
        const onOutput = ({ end }: ReadOutput): void => {
          release();
          if (end !== undefined && 'answer' in end) resolve(end.answer);
          else
            reject(new Error(end !== undefined && 'error' in end ? end.error : 'the reader thread returned no result'));
        };
        this.#dispatch(thread, { id: this.#nextId++, task, layers, pages: shared.pages }, { onOutput });
      });
    const snapshot: PinnedBackend['snapshot'] = (layers, order) => {
      const thread = this.#isStopped ? undefined : this.#leastBusy();
      if (thread === undefined) return undefined;
      const id = this.#nextId++;
      const reading = new SnapshotReading(release, (isWanted) => this.#post(thread, { id, isWanted }));
      this.#dispatch(thread, { id, snapshot: order, layers, pages: shared.pages }, reading);
      return reading;
    };
    return { run: run as PinnedBackend['run'], snapshot, release };
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#threads].map(async ({ worker }) => worker.terminate()));
  }

  /** Returns the least busy thread, preferring those that are ready. Returns undefined if none can be started. */
  #leastBusy(): Thread | undefined {
    const threads = [...this.#threads];
    const ready = threads.filter(({ isReady }) => isReady);
    const [first, ...others] = ready.length > 0 ? ready : threads;
    if (first === undefined) return this.#start();
    const leastBusy = others.reduce(
      (best, thread) => (thread.listeners.size < best.listeners.size ? thread : best),
      first,
    );
    // Start another thread for later requests.
    const isStarting = ready.length < threads.length;
    if (leastBusy.listeners.size > 0 && !isStarting && threads.length < this.#threadsMax) this.#start();
    return leastBusy;
  }

  #start(): Thread | undefined {
    const url = workerUrl(import.meta.url, './reader-worker.ts');
    const worker = this.#orNone(() => startWorker(url, { headroomBytes: HEADROOM_BYTES }));
    if (worker === undefined) return undefined;
    const thread: Thread = { worker, isReady: false, listeners: new Map(), owed: 0 };
    this.#threads.add(thread);
    let error = new Error('the thread that reads the database has ended');
    worker.unref();
    worker.on('message', (message: FromReader | typeof READY) => {
      if (message === READY) {
        thread.isReady = true;
        return;
      }
      const blocks = message.pieces.filter(({ buffer }) => buffer.byteLength === BLOCK_BYTES);
      thread.owed = Math.min(thread.owed + blocks.length, SPARE_BLOCKS_MAX);
      const listener = thread.listeners.get(message.id);
      if (message.end !== undefined) thread.listeners.delete(message.id);
      // An idle thread must not keep the process alive.
      if (thread.listeners.size === 0) worker.unref();
      listener?.onOutput(message);
    });
    worker.on('error', (reason) => {
      error = asError(reason);
    });
    worker.on('exit', () => {
      this.#threads.delete(thread);
      for (const listener of thread.listeners.values())
        listener.onOutput({ pieces: [], end: { error: error.message } });
    });
    return thread;
  }
}

class Reading implements WorkerRead<WorkerResponse>, Listener {
  readonly #shared: SharedPages;
  readonly #want: (isWanted: boolean) => void;
  readonly #reuse: (buffer: ArrayBuffer) => void;
  readonly #pieces: Uint8Array[] = [];
  #pieceBytes = 0;
  #sortBytes = 0;
  /** Chunks that have arrived and that next() has not yet reported. */
  #pendingChunks = 0;
  #end: ReadEnd | undefined;
  #wake: (() => void) | undefined;
  #isClosed = false;

  /**
   * `want` grants the thread credit (true) or cancels the read. `reuse` receives the buffer of each block once it is
   * sent.
   */
  constructor(shared: SharedPages, want: (isWanted: boolean) => void, reuse: (buffer: ArrayBuffer) => void) {
    this.#reuse = reuse;
    this.#shared = shared;
    this.#want = want;
  }

  get heldBytes(): number {
    return this.#pieceBytes + this.#sortBytes;
  }

  onOutput({ pieces: blocks, end, sortBytes = 0 }: ReadOutput): void {
    this.#sortBytes = sortBytes;
    if (end !== undefined) {
      this.#end = end;
      this.#shared.close();
    }
    if (this.#isClosed) return;
    for (const block of blocks) {
      reuseAfterwards(block, this.#reuse);
      this.#pieces.push(...new FramedBlock(block).pieces);
      this.#pieceBytes += block.buffer.byteLength;
    }
    this.#pendingChunks++;
    this.#wake?.();
  }

  async next(): Promise<boolean> {
    if (this.#pendingChunks === 0) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
    this.#pendingChunks--;
    if (this.#end === undefined) this.#want(true);
    else if (this.#pendingChunks === 0) {
      if ('error' in this.#end) throw new Error(this.#end.error);
      return true;
    }
    return false;
  }

  result(): WorkerResponse {
    const end = this.#end;
    if (end === undefined || !('count' in end)) throw new Error('result of an unfinished read');
    return { pieces: this.#pieces, count: end.count, more: end.more, cut: end.cut };
  }

  /** The pages stay pinned until the thread confirms that it has stopped reading them. */
  close(): void {
    this.#isClosed = true;
    if (this.#end === undefined) this.#want(false);
  }
}
