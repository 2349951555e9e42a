/** The store as the watch hub reads it. */
import type { MvccEvent } from '../../mvcc/event.ts';
import type { RevisionPart } from '../../mvcc/history.ts';
import type { MvccStore } from '../../mvcc/store.ts';
import type { HistoryChunk, WatchHistory } from '../../watch/ports.ts';
import type { WorkerHistory } from './worker-history.ts';

/** What others read takes this thread less time, and handing it over costs the same for few as for many. */
const WORKER_ROWS = 512;

export class WatchSource implements WatchHistory {
  readonly #store: MvccStore;
  readonly #distant: WorkerHistory | undefined;

  constructor(store: MvccStore, distant: WorkerHistory | undefined) {
    this.#store = store;
    this.#distant = distant;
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
    const distant = this.#distant?.take(fromRev, limits);
    if (distant !== undefined) return distant === 'reading' ? undefined : distant;
    const { revisions, nextRevision } = this.#store.history(fromRev, rowsMax, bytesMax, revisionRowsMax);
    if (nextRevision > fromRev) this.#distant?.readOn(nextRevision, limits);
    return { events: revisions.flatMap(({ events }) => events), nextRev: nextRevision };
  }

  readPart(revision: number, fromSub: number, rowsMax: number): RevisionPart {
    return this.#store.historyPart(revision, fromSub, rowsMax);
  }

  prevKv(event: MvccEvent): Uint8Array | undefined {
    return this.#store.prevKv(event);
  }
}
