/** History that other threads read for watchers that are far behind, one stretch ahead of what the hub asks for. */
import { messageOf } from '../../base/thrown.ts';
import type { HistoryLimits } from '../../mvcc/history.ts';
import { revisionMain } from '../../mvcc/revision.ts';
import { DELETED } from '../../mvcc/row-bytes.ts';
import type { MvccStore } from '../../mvcc/store.ts';
import { decodeHistory } from '../../watch/encoded-history.ts';
import type { HistoryChunk } from '../../watch/ports.ts';
import type { Server } from '../core.ts';
import { LimitedLogger } from '../limited-logger.ts';

/** The hub reads on at two places in turn, and each may have what comes after it. */
const STRETCHES_MAX = 4;
/** What nobody has asked for so long after it was read is forgotten: its watchers are gone, or wait for their clients. */
const KEPT_MS = 3000;
/** Threads that take longer are busy with what others want. Until they have answered, history is read here. */
const AWAITED_MS = 1000;

export interface WorkerHistoryDeps extends Pick<Server, 'clock' | 'jobs' | 'logger' | 'store'> {
  readonly readers: NonNullable<Server['readers']>;
}

/** How a stretch is to be read. */
export interface HistoryBatchLimits extends HistoryLimits {
  readonly withPrev: boolean;
}

interface HistoryBatch {
  /** Of the moment in which the reading began. Values before an event are not told once their revision is compacted. */
  readonly compactRev: number;
  /** late: a thread still reads it, but nobody waits for that any more. failed: it is to be read here. */
  state: HistoryChunk | 'reading' | 'late' | 'failed';
  /** Calls off what the passing of time would make of it. */
  cancel: () => void;
}

export class WorkerHistory {
  readonly #deps: WorkerHistoryDeps;
  readonly #logger: LimitedLogger;
  readonly #onRead: () => void;
  /** By the revision they begin at. What a thread reads stays until that has ended, so that there are never more of them at a time. */
  readonly #stretches = new Map<number, HistoryBatch>();

  /** `onRead`: there is something new to take. */
  constructor(deps: WorkerHistoryDeps, onRead: () => void) {
    this.#deps = deps;
    this.#logger = new LimitedLogger(deps.logger, () => deps.clock.monotonicMs());
    this.#onRead = onRead;
  }

  /** The stretch from `fromRev` on. undefined: it is to be read here. */
  take(fromRev: number, limits: HistoryBatchLimits): HistoryChunk | 'reading' | undefined {
    const { readers, store } = this.#deps;
    const stretch = this.#stretches.get(fromRev);
    if (stretch?.state === 'reading') return 'reading';
    if (stretch?.state === 'late') return undefined;
    this.#forget(fromRev);
    if (stretch?.state === 'failed') return undefined;
    if (stretch === undefined || stretch.compactRev !== store.compactRev) {
      const isLong = store.currentRev - fromRev > readers.keysMin;
      return isLong && this.readOn(fromRev, limits) ? 'reading' : undefined;
    }
    if (stretch.state.nextRev > fromRev) this.readOn(stretch.state.nextRev, limits);
    return stretch.state;
  }

  /** Has the stretch from `fromRev` on read, if it is there. Returns whether it is being read. */
  readOn(fromRev: number, limits: HistoryBatchLimits): boolean {
    const { clock, readers, store } = this.#deps;
    const lastRev = storedRev(store);
    if (lastRev < fromRev || this.#stretches.has(fromRev) || !this.#makeRoom()) return false;
    const { compactRev } = store;
    const reading = readers.readHistory({ fromRev, lastRev, compactRev, limits, withPrev: limits.withPrev });
    if (reading === undefined) return false;
    const cancel = clock.after(AWAITED_MS, () => {
      stretch.state = 'late';
      this.#onRead();
    });
    const stretch: HistoryBatch = { compactRev, state: 'reading', cancel };
    this.#stretches.set(fromRev, stretch);
    void reading.then(decodeHistory).then(
      (chunk) => this.#end(fromRev, stretch, chunk),
      (error: unknown) => {
        if (!this.#deps.jobs.isStopped)
          this.#logger.warn('a thread did not read history; it is read again', { error: messageOf(error) });
        this.#end(fromRev, stretch, 'failed');
      },
    );
    return true;
  }

  /** Nothing of it goes on. */
  stop(): void {
    for (const fromRev of this.#stretches.keys()) this.#forget(fromRev);
  }

  /** The thread has done what it was asked for. */
  #end(fromRev: number, stretch: HistoryBatch, state: HistoryChunk | 'failed'): void {
    if (this.#stretches.get(fromRev) !== stretch) return;
    stretch.cancel();
    stretch.state = state;
    stretch.cancel = this.#deps.clock.after(KEPT_MS, () => this.#forget(fromRev));
    this.#onRead();
  }

  #forget(fromRev: number): void {
    this.#stretches.get(fromRev)?.cancel();
    this.#stretches.delete(fromRev);
  }

  /** Whether there is room for one more stretch. One that was read may go: whoever still wants it has it read again. */
  #makeRoom(): boolean {
    const all = [...this.#stretches];
    if (all.some(([, { state }]) => state === 'late')) return false;
    if (all.length < STRETCHES_MAX) return true;
    const read = all.find(([, { state }]) => state !== 'reading');
    if (read !== undefined) this.#forget(read[0]);
    return read !== undefined;
  }
}

/** The last revision that the backend has, with all before it. */
function storedRev({ layers, currentRev }: Pick<MvccStore, 'currentRev' | 'layers'>): number {
  let last = currentRev;
  for (const { tables } of layers) {
    const rows = tables.get('rev')?.cursor();
    if (rows?.seek(DELETED) === true) last = Math.min(last, revisionMain(rows.key) - 1);
  }
  return last;
}
