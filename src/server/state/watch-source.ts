/** Adapts the MVCC store to the watch hub's history interface. */
import type { MvccEvent } from '#core/mvcc/event.ts';
import type { RevisionPart } from '#core/mvcc/history.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import type { HistoryChunk, WatchHistory } from '#core/watch/ports.ts';
import type { WorkerHistory } from './worker-history.ts';

/** Rows per batch read by a worker. Batches are large because offloading costs the same for few rows as for many. */
const WORKER_ROWS = 512;

export class WatchSource implements WatchHistory {
  readonly #store: MvccStore;
  readonly #workerHistory: WorkerHistory | undefined;

  constructor(store: MvccStore, workerHistory: WorkerHistory | undefined) {
    this.#store = store;
    this.#workerHistory = workerHistory;
  }

  get currentRev(): number {
    return this.#store.currentRev;
  }

  get compactRev(): number {
    return this.#store.compactRev;
  }

  read(
    fromRev: number,
    rowsMax: number,
    bytesMax: number,
    revisionRowsMax: number,
    withPrev: boolean,
  ): HistoryChunk | undefined {
    const limits = { rowsMax: WORKER_ROWS, bytesMax, revisionRowsMax, withPrev };
    const batch = this.#workerHistory?.take(fromRev, limits);
    if (batch !== undefined) return batch === 'reading' ? undefined : batch;
    const { revisions, nextRevision } = this.#store.history(fromRev, rowsMax, bytesMax, revisionRowsMax);
    if (nextRevision > fromRev) this.#workerHistory?.prefetch(nextRevision, limits);
    return { events: revisions.flatMap(({ events }) => events), nextRev: nextRevision };
  }

  readPart(revision: number, fromSub: number, rowsMax: number): RevisionPart {
    return this.#store.historyPart(revision, fromSub, rowsMax);
  }

  kvAt(main: number, sub: number): Uint8Array | undefined {
    return this.#store.kvAt(main, sub);
  }

  prevKv(event: MvccEvent): Uint8Array | undefined {
    return this.#store.prevKv(event);
  }
}
