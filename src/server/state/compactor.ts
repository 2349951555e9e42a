/** Deletes what compactions made unreachable, in slices, one compaction at a time. */
import type { RewriteBudget } from '#core/mvcc/compaction.ts';
import type { Job } from '#core/ports/job.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Histogram } from '#core/ports/metrics.ts';
import { BATCH_BYTES_MAX, CompactionPace, type CompactionPaceDeps, VERSION_BYTES } from './compaction-pace.ts';
import type { Flusher } from './flusher.ts';
import type { RevisionHolds } from './revision-holds.ts';
import type { JobRunner } from '../job-runner.ts';

interface BudgetedJob extends Job<unknown> {
  step(units: number, budget?: RewriteBudget): boolean;
}

export interface CompactorDeps extends CompactionPaceDeps {
  readonly jobs: JobRunner;
  readonly logger: Logger;
  /** Returns the remaining work of the latest accepted compaction, or undefined if there is none. */
  readonly nextJob: () => BudgetedJob | undefined;
  /** The reads that a compaction waits for. */
  readonly holds: RevisionHolds;
  /** Flushes the compaction's deletions, which accumulate in the write buffer. */
  readonly flusher: Flusher;
  /** Bytes in the write buffer. */
  readonly pendingBytes: () => number;
  /** Whether the volume or the quota is nearly used up, so that a delay could raise NOSPACE. */
  readonly needsSpace?: (() => boolean) | undefined;
  /** Whether the volume is nearly full. */
  readonly isShortOfSpace?: (() => boolean) | undefined;
  /** See VolumeGuard.rewriteBytesMax. */
  readonly rewriteBytesMax?: (() => number | undefined) | undefined;
  readonly metrics?: CompactionMetrics | undefined;
  /** Configured pauses. A compaction yields to requests with or without them. */
  readonly pauses?: CompactionPauses | undefined;
  /** Receives the error of a failed compaction. Default: it is an unhandled rejection. */
  readonly onUncaught?: ((error: unknown) => void) | undefined;
}

/** --compaction-batch-limit and --compaction-sleep-interval: a pause after so many revisions. */
export interface CompactionPauses {
  readonly batchRevisions: number;
  readonly sleepMs: number;
}

export interface CompactionMetrics {
  /** How long one step blocked the event loop. */
  readonly pauseMs: Histogram;
  readonly totalMs: Histogram;
  readonly finished: () => void;
}

/** Each deleted version may rewrite a block, so on a nearly full volume a batch must be small to fit. */
const SHORT_BATCH_BYTES = 16 * 1024;
/** Keeps the scan of live rows efficient while a batch is nearly full. */
const STEP_UNITS_MIN = 8;

export class Compactor {
  readonly #deps: CompactorDeps;
  #waiting: (() => void)[] = [];
  #running = false;
  /** The pace of the latest compaction. */
  #pace: CompactionPace | undefined;
  /** Set while the database is being replaced: called when no compaction is under way. */
  #onSuspended: (() => void) | undefined;

  constructor(deps: CompactorDeps) {
    this.#deps = deps;
  }

  get holds(): RevisionHolds {
    return this.#deps.holds;
  }

  /** Resumes an unfinished compaction at start-up, unless the replay has begun one. */
  start(): void {
    if (!this.#running) this.kick();
  }

  /** Starts any pending compaction. Call after one is accepted. */
  kick(): void {
    this.holds.noteCompaction();
    if (this.#running) this.#pace?.markOverdue();
    if (this.#running || this.#onSuspended !== undefined) return;
    const job = this.#deps.nextJob();
    if (job === undefined) {
      this.#settle();
      return;
    }
    this.#running = true;
    void this.#run(job).catch(this.#deps.onUncaught);
  }

  /** Resolves once all accepted compactions are finished and flushed. */
  whenDone(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.kick();
    });
  }

  /** Ends all holds, interrupts the compaction, and starts none until resume(). Resolves once it has stopped writing. */
  suspend(): Promise<void> {
    return new Promise((resolve) => {
      this.#onSuspended = resolve;
      this.holds.endAll();
      if (!this.#running) resolve();
    });
  }

  /** Continues any unfinished compaction. */
  resume(): void {
    this.#onSuspended = undefined;
    this.kick();
  }

  async #run(job: BudgetedJob): Promise<void> {
    const { jobs, logger, monotonicMs, metrics } = this.#deps;
    const released = this.holds.whenReleased();
    if (released !== undefined) await released;
    this.#pace = new CompactionPace(this.#deps);
    const flushed = new FlushedJob(
      job,
      this.#deps,
      this.#pace,
      () => this.#onSuspended !== undefined,
      () => this.#waiting.length > 0 || this.#deps.needsSpace?.() === true,
    );
    const startMs = monotonicMs();
    try {
      await jobs.run(flushed, () => flushed.mustWait);
      if (this.#onSuspended !== undefined) return;
      const tookMs = monotonicMs() - startMs;
      metrics?.totalMs.observe(tookMs);
      metrics?.finished();
      logger.info('finished scheduled compaction', { took: `${Math.round(tookMs)}ms` });
    } catch (error) {
      // The member is stopping. The next start resumes the compaction.
      if (jobs.isStopped) return;
      logger.error('compaction failed', { error: String(error) });
      throw error;
    } finally {
      this.#running = false;
      this.#onSuspended?.();
    }
    this.kick();
  }

  #settle(): void {
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = [];
    this.#deps.flusher.flush(() => {
      for (const done of waiting) done();
    });
  }
}

/** Wraps a compaction job and flushes its changes in batches. */
class FlushedJob implements Job<undefined> {
  #isFlushing = false;
  /** The end of the current pause, and the revisions left to scan before the next one. */
  #pausedUntilMs = 0;
  #batchLeft: number;
  readonly #job: BudgetedJob;
  readonly #deps: CompactorDeps;
  readonly #isCutShort: () => boolean;
  /** A caller waits for the compaction, or space is short, so it runs at full speed. */
  readonly #isUrgent: () => boolean;
  readonly #pace: CompactionPace;
  /** Bytes added since this job last requested a flush. */
  #addedBytes = 0;
  /** For the current batch. undefined if space sets no limit. */
  #budget: RewriteBudget | undefined;
  /** The write buffer's size after the last step. If it is larger before the next step, a client has written. */
  #leftBytes = 0;
  #haveOthersWritten = false;
  /**
   * No client wrote while the last batch accumulated. Only then is the next batch prepared during the commit: that
   * overlap uses two cores, but raises write latency by half.
   */
  #isAlone = true;

  constructor(
    job: BudgetedJob,
    deps: CompactorDeps,
    pace: CompactionPace,
    isCutShort: () => boolean,
    isUrgent: () => boolean,
  ) {
    this.#isUrgent = isUrgent;
    this.#pace = pace;
    this.#job = job;
    this.#deps = deps;
    this.#isCutShort = isCutShort;
    this.#batchLeft = deps.pauses?.batchRevisions ?? Infinity;
  }

  /** Whether the job must wait: for a flush, its pace or a configured pause. */
  get mustWait(): boolean {
    if (this.#isCutShort()) return false;
    if (!this.#isUrgent() && this.#pace.isAhead()) return true;
    if (this.#isFlushing && this.#deps.rewriteBytesMax?.() !== undefined) return true;
    if (this.#isFlushing && (!this.#isAlone || this.#addedBytes >= this.#batchBytes())) return true;
    return this.#pausedUntilMs > 0 && this.#deps.monotonicMs() < this.#pausedUntilMs;
  }

  step(units: number): boolean {
    if (this.#isCutShort()) return true;
    const { pendingBytes, monotonicMs, flusher, metrics } = this.#deps;
    const before = pendingBytes();
    if (before > this.#leftBytes) this.#haveOthersWritten = true;
    const startMs = monotonicMs();
    // The runner sizes a step by its time, which may be that of many small batches.
    const fitting = Math.max(STEP_UNITS_MIN, Math.ceil((this.#batchBytes() - this.#addedBytes) / VERSION_BYTES));
    const batch = Math.min(units, fitting, this.#batchLeft);
    const leftBytes = this.#deps.rewriteBytesMax?.();
    this.#budget = leftBytes === undefined ? undefined : (this.#budget ?? { leftBytes });
    const isOver = this.#job.step(batch, this.#budget);
    this.#count(batch);
    metrics?.pauseMs.observe(monotonicMs() - startMs);
    const after = pendingBytes();
    this.#addedBytes += after - before;
    this.#pace.add(batch, after - before);
    if (!this.#isFlushing) {
      if (this.#addedBytes < this.#batchBytes() && (this.#budget?.leftBytes ?? Infinity) > 0) flusher.noteApplied();
      else this.#flush();
    }
    this.#leftBytes = pendingBytes();
    return isOver;
  }

  #batchBytes(): number {
    const { isShortOfSpace, pendingBytes } = this.#deps;
    if (isShortOfSpace?.() === true) return SHORT_BATCH_BYTES;
    const bytes = this.#isUrgent() ? BATCH_BYTES_MAX : this.#pace.batchBytes;
    // While slow commits let the buffer grow, the compaction must keep its share of each.
    return bytes < BATCH_BYTES_MAX ? bytes : Math.max(bytes, pendingBytes() / 2);
  }

  #count(revisions: number): void {
    const { pauses, monotonicMs } = this.#deps;
    this.#batchLeft -= revisions;
    if (pauses === undefined || this.#batchLeft > 0) return;
    this.#batchLeft = pauses.batchRevisions;
    this.#pausedUntilMs = monotonicMs() + pauses.sleepMs;
  }

  /**
   * Only a step requests a flush. If flushes were chained directly, a defragmentation would never find a gap between
   * two.
   */
  #flush(): void {
    const bytes = this.#addedBytes;
    this.#addedBytes = 0;
    this.#budget = undefined;
    this.#isAlone = !this.#haveOthersWritten;
    this.#haveOthersWritten = false;
    this.#isFlushing = true;
    this.#deps.flusher.flush(() => {
      this.#isFlushing = false;
      this.#pace.committed(bytes);
    });
  }

  result(): undefined {}

  close(): void {
    this.#job.close();
  }
}
