/** Reads history on worker threads for watchers that are far behind, prefetching one batch ahead of the hub. */
import { messageOf } from '#core/base/thrown.ts';
import type { HistoryLimits } from '#core/mvcc/history.ts';
import { revisionMain } from '#core/mvcc/revision.ts';
import { DELETED } from '#core/mvcc/row-bytes.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import { decodeHistory } from '#core/watch/encoded-history.ts';
import type { HistoryChunk } from '#core/watch/ports.ts';
import type { Server } from '../core.ts';
import { LimitedLogger } from '../limited-logger.ts';

/** The hub alternates between two positions in the history, and each may have its next batch prefetched. */
const BATCHES_MAX = 4;
/** A batch that is not taken within this time is dropped: its watchers are gone or are waiting for their clients. */
const KEPT_MS = 3000;
/** A slower thread is busy with other work. Until it responds, history is read on the main thread. */
const WORKER_TIMEOUT_MS = 1000;

export interface WorkerHistoryDeps extends Pick<Server, 'clock' | 'jobs' | 'logger' | 'store'> {
  readonly readers: NonNullable<Server['readers']>;
}

export interface HistoryBatchLimits extends HistoryLimits {
  readonly withPrev: boolean;
}

interface HistoryBatch {
  /**
   * The compact revision when the read began. A later compaction invalidates the batch, because compacted previous
   * values must not be sent.
   */
  readonly compactRev: number;
  /** late: a thread is still reading, but the hub no longer waits for it. failed: read the batch on the main thread. */
  state: HistoryChunk | 'reading' | 'late' | 'failed';
  /** Cancels the batch's current timer. */
  cancel: () => void;
}

export class WorkerHistory {
  readonly #deps: WorkerHistoryDeps;
  readonly #logger: LimitedLogger;
  readonly #onRead: () => void;
  /**
   * By first revision. A batch stays here until its thread has finished, which bounds the number of concurrent reads.
   */
  readonly #batches = new Map<number, HistoryBatch>();

  /** `onRead` is called when take() may have a new result. */
  constructor(deps: WorkerHistoryDeps, onRead: () => void) {
    this.#deps = deps;
    this.#logger = new LimitedLogger(deps.logger, () => deps.clock.monotonicMs());
    this.#onRead = onRead;
  }

  /** Returns the batch that begins at `fromRev`. undefined: the caller must read it on the main thread. */
  take(fromRev: number, limits: HistoryBatchLimits): HistoryChunk | 'reading' | undefined {
    const { readers, store } = this.#deps;
    const batch = this.#batches.get(fromRev);
    if (batch?.state === 'reading') return 'reading';
    if (batch?.state === 'late') return undefined;
    this.#forget(fromRev);
    if (batch?.state === 'failed') return undefined;
    if (batch === undefined || batch.compactRev !== store.compactRev) {
      const isLong = store.currentRev - fromRev > readers.keysMin;
      return isLong && this.prefetch(fromRev, limits) ? 'reading' : undefined;
    }
    if (batch.state.nextRev > fromRev) this.prefetch(batch.state.nextRev, limits);
    return batch.state;
  }

  /** Starts reading the batch that begins at `fromRev`, if it is flushed. Returns whether a read was started. */
  prefetch(fromRev: number, limits: HistoryBatchLimits): boolean {
    const { clock, readers, store } = this.#deps;
    const lastRev = storedRev(store);
    if (lastRev < fromRev || this.#batches.has(fromRev) || !this.#freeSlot()) return false;
    const { compactRev } = store;
    const reading = readers.readHistory({ fromRev, lastRev, compactRev, limits, withPrev: limits.withPrev });
    if (reading === undefined) return false;
    const cancel = clock.after(WORKER_TIMEOUT_MS, () => {
      batch.state = 'late';
      this.#onRead();
    });
    const batch: HistoryBatch = { compactRev, state: 'reading', cancel };
    this.#batches.set(fromRev, batch);
    void reading.then(decodeHistory).then(
      (chunk) => this.#end(fromRev, batch, chunk),
      (error: unknown) => {
        if (!this.#deps.jobs.isStopped)
          this.#logger.warn('a reader thread failed to read watch history; retrying on the main thread', {
            error: messageOf(error),
          });
        this.#end(fromRev, batch, 'failed');
      },
    );
    return true;
  }

  /** Drops all batches and cancels their timers. */
  stop(): void {
    for (const fromRev of this.#batches.keys()) this.#forget(fromRev);
  }

  /** Records the outcome of a thread's read. */
  #end(fromRev: number, batch: HistoryBatch, state: HistoryChunk | 'failed'): void {
    if (this.#batches.get(fromRev) !== batch) return;
    batch.cancel();
    batch.state = state;
    batch.cancel = this.#deps.clock.after(KEPT_MS, () => this.#forget(fromRev));
    this.#onRead();
  }

  #forget(fromRev: number): void {
    this.#batches.get(fromRev)?.cancel();
    this.#batches.delete(fromRev);
  }

  /** Whether another batch may be read. May evict a finished batch, which is read again if it is still needed. */
  #freeSlot(): boolean {
    const all = [...this.#batches];
    if (all.some(([, { state }]) => state === 'late')) return false;
    if (all.length < BATCHES_MAX) return true;
    const read = all.find(([, { state }]) => state !== 'reading');
    if (read !== undefined) this.#forget(read[0]);
    return read !== undefined;
  }
}

/** The last revision up to which the backend is complete. */
function storedRev({ layers, currentRev }: Pick<MvccStore, 'currentRev' | 'layers'>): number {
  let last = currentRev;
  for (const { tables } of layers) {
    const rows = tables.get('rev')?.cursor();
    if (rows?.seek(DELETED) === true) last = Math.min(last, revisionMain(rows.key) - 1);
  }
  return last;
}
