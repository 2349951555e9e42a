/** Deletes what compactions made unreachable, in slices, one compaction at a time. */
import type { Job } from '../../ports/job.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Histogram } from '../../ports/metrics.ts';
import type { Flusher } from './flusher.ts';
import type { JobRunner } from '../job-runner.ts';

export interface CompactorDeps {
  readonly jobs: JobRunner;
  readonly logger: Logger;
  /** The work that the newest accepted compaction leaves; undefined when there is none. */
  readonly nextJob: () => Job<unknown> | undefined;
  /** What the compaction deletes gathers in the write buffer, which this empties. */
  readonly flusher: Flusher;
  /** Bytes in the write buffer. */
  readonly pendingBytes: () => number;
  readonly monotonicMs: () => number;
  readonly metrics?: CompactionMetrics | undefined;
  /** Besides giving way to requests, as it always does. */
  readonly pauses?: CompactionPauses | undefined;
}

/** --compaction-batch-limit and --compaction-sleep-interval: a pause after so many revisions. */
export interface CompactionPauses {
  readonly batchRevisions: number;
  readonly sleepMs: number;
}

export interface CompactionMetrics {
  /** Milliseconds that one slice held up everything else. */
  readonly pauseMs: Histogram;
  readonly totalMs: Histogram;
  readonly finished: () => void;
}

/**
 * What a compaction gathers for one commit. Small commits: while a large one is synced, the log's
 * writes wait for the same disk, and the puts with them.
 */
const UNFLUSHED_BYTES_MAX = 1024 * 1024;

export class Compactor {
  readonly #deps: CompactorDeps;
  #waiting: (() => void)[] = [];
  #running = false;
  /** Set while the database is being replaced: called when no compaction is under way. */
  #onSuspended: (() => void) | undefined;

  constructor(deps: CompactorDeps) {
    this.#deps = deps;
  }

  /** After a compaction was accepted, and at the start, when one may be unfinished. */
  kick(): void {
    if (this.#running || this.#onSuspended !== undefined) return;
    const job = this.#deps.nextJob();
    if (job === undefined) {
      this.#settle();
      return;
    }
    this.#running = true;
    void this.#run(job);
  }

  /** Resolves when no compaction is unfinished and that is on disk. */
  whenDone(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.kick();
    });
  }

  /** Cuts the compaction under way short, and begins none until resume(). Resolves when none writes any more. */
  suspend(): Promise<void> {
    return new Promise((resolve) => {
      this.#onSuspended = resolve;
      if (!this.#running) resolve();
    });
  }

  /** Goes on with what is left to do. */
  resume(): void {
    this.#onSuspended = undefined;
    this.kick();
  }

  async #run(job: Job<unknown>): Promise<void> {
    const { jobs, logger, monotonicMs, metrics } = this.#deps;
    const flushed = new FlushedJob(job, this.#deps, () => this.#onSuspended !== undefined);
    const startMs = monotonicMs();
    try {
      await jobs.run(flushed, () => flushed.mustWait);
      if (this.#onSuspended !== undefined) return;
      const tookMs = monotonicMs() - startMs;
      metrics?.totalMs.observe(tookMs);
      metrics?.finished();
      logger.info('finished scheduled compaction', { took: `${Math.round(tookMs)}ms` });
    } catch (error) {
      // The next start goes on with it.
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

/** Has what it adds to the write buffer flushed, so much at a time. */
class FlushedJob implements Job<undefined> {
  #isFlushing = false;
  /** Until when it pauses, and how many revisions may be looked at before the next pause. */
  #pausedUntilMs = 0;
  #batchLeft: number;
  readonly #job: Job<unknown>;
  readonly #deps: CompactorDeps;
  readonly #isCutShort: () => boolean;
  /** Added since the last flush that this asked for. */
  #addedBytes = 0;
  /** What the write buffer held after the last step. If it holds more before the next, somebody else has written. */
  #leftBytes = 0;
  #haveOthersWritten = false;
  /**
   * Nobody else wrote while the last batch gathered. Only then does the next one gather during its commit: that keeps two processors busy,
   * and makes writes wait half as long again.
   */
  #isAlone = true;

  constructor(job: Job<unknown>, deps: CompactorDeps, isCutShort: () => boolean) {
    this.#job = job;
    this.#deps = deps;
    this.#isCutShort = isCutShort;
    this.#batchLeft = deps.pauses?.batchRevisions ?? Infinity;
  }

  /** No step should be made just now. */
  get mustWait(): boolean {
    if (this.#isFlushing && (!this.#isAlone || this.#addedBytes >= UNFLUSHED_BYTES_MAX)) return true;
    return this.#pausedUntilMs > 0 && this.#deps.monotonicMs() < this.#pausedUntilMs;
  }

  step(units: number): boolean {
    if (this.#isCutShort()) return true;
    const { pendingBytes, monotonicMs, flusher, metrics } = this.#deps;
    const before = pendingBytes();
    if (before > this.#leftBytes) this.#haveOthersWritten = true;
    const startMs = monotonicMs();
    const batch = Math.min(units, this.#batchLeft);
    const isOver = this.#job.step(batch);
    this.#count(batch);
    metrics?.pauseMs.observe(monotonicMs() - startMs);
    this.#addedBytes += pendingBytes() - before;
    if (!this.#isFlushing) {
      if (this.#addedBytes < UNFLUSHED_BYTES_MAX) flusher.noteApplied();
      else this.#flush();
    }
    this.#leftBytes = pendingBytes();
    return isOver;
  }

  #count(revisions: number): void {
    const { pauses, monotonicMs } = this.#deps;
    this.#batchLeft -= revisions;
    if (pauses === undefined || this.#batchLeft > 0) return;
    this.#batchLeft = pauses.batchRevisions;
    this.#pausedUntilMs = monotonicMs() + pauses.sleepMs;
  }

  /** Only a step asks for the next flush. If the end of the last one did, a defragmentation would never find a gap between two. */
  #flush(): void {
    this.#addedBytes = 0;
    this.#isAlone = !this.#haveOthersWritten;
    this.#haveOthersWritten = false;
    this.#isFlushing = true;
    this.#deps.flusher.flush(() => {
      this.#isFlushing = false;
    });
  }

  result(): undefined {}

  close(): void {
    this.#job.close();
  }
}
