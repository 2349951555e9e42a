/**
 * Flushes applied changes from the write buffer to the backend: once a second (ADR 5), or earlier if the buffer is
 * large. The applied index is part of the same commit, so that a restart knows where to begin replaying the log.
 */
import { assert } from '../../base/assert.ts';
import { NoSpaceError, type Backend, type Batch } from '../../mvcc/backend.ts';
import type { WriteBuffer } from '../../mvcc/write-buffer.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Histogram } from '../../ports/metrics.ts';
import type { WriteProgress } from '../disk/write-progress.ts';

/** How often a full disk is checked for free space. */
const SPACE_POLL_MS = 500;
/**
 * A commit is attempted this often even if it seems not to fit: that is only an estimate, and the commit may free
 * space.
 */
const TRY_ANYWAY_MS = 15_000;
/**
 * At this share of pendingBytesMax, the holder (see hold()) is asked to allow commits, before applying slows down much.
 */
const HELD_SHARE = 1 / 2;
/**
 * How often failing commits are reported again. The error does not distinguish a full disk from a broken one, so an
 * operator may have to act.
 */
const REMIND_MS = 60_000;

export interface FlusherOptions {
  readonly intervalMs: number;
  /** With this many pending bytes, a flush starts before the interval is over. */
  readonly flushBytes: number;
  /** With this many pending bytes, applying waits for a flush to end. This bounds the buffer. */
  readonly pendingBytesMax: number;
}

export interface FlusherDeps {
  readonly backend: Backend;
  readonly buffer: WriteBuffer;
  readonly clock: Clock;
  /** Writes the rows that must match what is flushed (applied index, term, conf state) into the buffer. */
  readonly stamp: () => { readonly appliedIndex: number };
  /** After each flush: everything up to this index is in the backend, durably. */
  readonly onFlushed: (appliedIndex: number) => void;
  /** The backend failed; nothing can be stored any more. */
  readonly onError: (error: Error) => void;
  readonly metrics: CommitMetrics;
  /** Where commits are reported, for the stall detector. */
  readonly progress?: WriteProgress | undefined;
  /** Whether a commit probably fits on the disk. If not, the commit waits for up to TRY_ANYWAY_MS. */
  readonly hasRoom?: (() => boolean) | undefined;
  /**
   * Reports that a commit failed for lack of space, whatever hasRoom said. The commit is retried until it succeeds.
   * Called at the first failure (`lastedMs` is 0), then once a minute, and with `undefined` on success.
   */
  readonly onNoSpace?: ((error: Error | undefined, lastedMs: number) => void) | undefined;
}

/** A commit in progress, and the callbacks that wait for it. */
interface Flush {
  readonly batch: Batch;
  readonly appliedIndex: number;
  readonly waiting: readonly (() => void)[];
}

/** etcd's commit histograms, in seconds. LMDB has no rebalance or spill phase, so those two record 0. */
export interface CommitMetrics {
  readonly backendCommitDuration: Histogram;
  readonly backendCommitWriteDuration: Histogram;
  readonly backendCommitRebalanceDuration: Histogram;
  readonly backendCommitSpillDuration: Histogram;
}

export class Flusher {
  readonly #options: FlusherOptions;
  readonly #deps: FlusherDeps;
  readonly #waiting: (() => void)[] = [];
  #flushing = false;
  /** The database file is being rewritten or replaced: commits wait until that is over. */
  #held = false;
  /** Asks the current holder whether commits may continue before it calls release(). */
  #tryResume: (() => boolean) | undefined;
  #hasResumed = false;
  /** Completes finish() once the holder has called release(), even if the holder has allowed commits. */
  #whenReleased: (() => void) | undefined;
  /** Callers of hold() that wait for the running commit, or for an earlier holder. */
  readonly #holders: { readonly ready: () => void; readonly tryResume: (() => boolean) | undefined }[] = [];
  #again = false;
  /** The backend failed, or the member stops: nothing is stored any more. */
  #isStopped = false;
  /** See abandonBuffer(). */
  #isAbandoned = false;
  /** The commit that failed for lack of space and is being retried. */
  #refused: Flush | undefined;
  /** When that commit first failed, and when the failure was last reported. */
  #refusedMs = 0;
  #reportedMs = 0;
  /** When space for a commit ran short, or when a commit was last attempted despite that. */
  #shortMs: number | undefined;
  /** The next flush is the last one, and is not retried. */
  #isLast = false;
  #cancelTimer: (() => void) | undefined;

  constructor(options: FlusherOptions, deps: FlusherDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Whether applying must pause until a flush has freed capacity. onFlushed signals when it may continue. */
  get isFull(): boolean {
    return this.#deps.buffer.bytes >= this.#options.pendingBytesMax;
  }

  /** Call after applying entries. Starts or schedules a flush. */
  noteApplied(): void {
    if (this.#deps.buffer.bytes >= this.#options.flushBytes) this.#start();
    else this.#arm();
  }

  /** Calls `done` once everything applied so far is in the backend. */
  flush(done: () => void): void {
    this.#waiting.push(done);
    this.#start();
  }

  /**
   * Flushes for the last time, and calls `done` once no commit is running. Changes that do not fit on the disk remain
   * in the WAL.
   */
  finish(done: () => void): void {
    this.#isLast = true;
    const isBetweenTries = this.#refused !== undefined && this.#cancelTimer !== undefined;
    this.flush(done);
    if (isBetweenTries) this.#giveUp(this.#refused);
  }

  /**
   * Suspends commits until release(), and calls `ready` once no commit is running. If the buffer grows large, `tryResume`
   * is called, and commits continue if it returns true. Other holders and finish() wait for release() in either case.
   */
  hold(ready: () => void, tryResume?: () => boolean): void {
    this.#holders.push({ ready, tryResume });
    this.#beginHold();
  }

  /** Grants the next hold. Returns false if none is requested, or if a commit or another hold is in progress. */
  #beginHold(): boolean {
    if (this.#flushing || this.#held) return false;
    const holder = this.#holders.shift();
    if (holder === undefined) return false;
    this.#setHeld(true);
    this.#tryResume = holder.tryResume;
    this.#hasResumed = false;
    holder.ready();
    return true;
  }

  #setHeld(isHeld: boolean): void {
    const { progress } = this.#deps;
    this.#held = isHeld;
    if (progress !== undefined) progress.isHeld = isHeld;
  }

  release(): void {
    assert(this.#held, 'flusher not held');
    this.#setHeld(false);
    if (this.#whenReleased !== undefined) {
      this.#whenReleased();
      this.#whenReleased = undefined;
      return;
    }
    if (this.#beginHold()) return;
    if (this.#again || this.#waiting.length > 0) this.#start();
    else this.#arm();
  }

  /** Begins no more commits, because the buffer is inconsistent. A running commit completes, and finish() still ends. */
  abandonBuffer(): void {
    this.#isAbandoned = true;
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#isStopped = true;
  }

  #observe(seconds: number): void {
    const { metrics } = this.#deps;
    metrics.backendCommitDuration.observe(seconds);
    metrics.backendCommitWriteDuration.observe(seconds);
    metrics.backendCommitRebalanceDuration.observe(0);
    metrics.backendCommitSpillDuration.observe(0);
  }

  /** Whether commits are suspended by a holder that does not allow them to continue. */
  #mustWaitForHolder(): boolean {
    if (!this.#held) return false;
    if (this.#isLast) return true;
    const isCrowded = this.#deps.buffer.bytes >= this.#options.pendingBytesMax * HELD_SHARE;
    if (!this.#hasResumed && isCrowded) this.#hasResumed = this.#tryResume?.() === true;
    return !this.#hasResumed;
  }

  /** Whether a commit may be tried now. */
  #mayTry(): boolean {
    if (this.#deps.hasRoom?.() !== false) {
      this.#shortMs = undefined;
      return true;
    }
    const nowMs = this.#deps.clock.monotonicMs();
    this.#shortMs ??= nowMs;
    if (nowMs - this.#shortMs < TRY_ANYWAY_MS) return false;
    this.#shortMs = nowMs;
    return true;
  }

  /** Polls for free space. Callers of flush() keep waiting. */
  #waitForSpace(): void {
    this.#cancelTimer ??= this.#deps.clock.after(SPACE_POLL_MS, () => {
      this.#cancelTimer = undefined;
      this.#start();
    });
  }

  #arm(): void {
    if (this.#cancelTimer !== undefined || this.#flushing || this.#isStopped || this.#mustWaitForHolder()) return;
    this.#cancelTimer = this.#deps.clock.after(this.#options.intervalMs, () => {
      this.#cancelTimer = undefined;
      this.#start();
    });
  }

  #start(): void {
    if (this.#flushing || this.#isStopped || this.#mustWaitForHolder()) {
      this.#again = true;
      return;
    }
    if (this.#isAbandoned) {
      if (this.#isLast) this.#giveUp();
      return;
    }
    if (!this.#mayTry()) {
      if (this.#isLast) this.#giveUp();
      else this.#waitForSpace();
      return;
    }
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#again = false;
    const { appliedIndex } = this.#deps.stamp();
    const waiting = this.#waiting.splice(0);
    const batch = this.#deps.buffer.beginFlush(() => waiting.length > 0 || this.#isAwaited());
    if (batch === undefined) {
      for (const done of waiting) done();
      return;
    }
    this.#flushing = true;
    this.#commit({ batch, appliedIndex, waiting });
  }

  /** Whether a caller, a holder or a filling buffer is waiting for the running commit. */
  #isAwaited(): boolean {
    const { buffer } = this.#deps;
    return this.#waiting.length > 0 || this.#holders.length > 0 || buffer.bytes >= this.#options.flushBytes;
  }

  #commit(flush: Flush): void {
    const { clock, backend, onError, onNoSpace, progress } = this.#deps;
    const startMs = clock.monotonicMs();
    progress?.begin();
    backend.commit(flush.batch, (error) => {
      progress?.end();
      if (error instanceof NoSpaceError) {
        this.#tryAgain(flush, error);
      } else if (error !== undefined) {
        this.#flushing = false;
        this.#isStopped = true;
        onError(error);
      } else {
        this.#observe((clock.monotonicMs() - startMs) / 1000);
        if (this.#refused !== undefined) onNoSpace?.(undefined, clock.monotonicMs() - this.#refusedMs);
        this.#refused = undefined;
        this.#flushing = false;
        this.#ended(flush);
      }
    });
  }

  #ended({ appliedIndex, waiting }: Flush): void {
    this.#deps.buffer.endFlush();
    this.#deps.onFlushed(appliedIndex);
    for (const done of waiting) done();
    // The callbacks above may have started the next commit, or taken a hold.
    this.#beginHold();
    if (this.#again) this.#start();
    else if (this.#deps.buffer.bytes > 0) this.#arm();
  }

  #tryAgain(flush: Flush, error: Error): void {
    this.#reportNoSpace(error);
    this.#refused = flush;
    if (this.#isLast) {
      this.#giveUp(flush);
      return;
    }
    this.#commitLater(flush);
  }

  #commitLater(flush: Flush): void {
    this.#cancelTimer = this.#deps.clock.after(SPACE_POLL_MS, () => {
      this.#cancelTimer = undefined;
      if (this.#mayTry()) this.#commit(flush);
      else this.#commitLater(flush);
    });
  }

  #reportNoSpace(error: Error): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (this.#refused === undefined) this.#refusedMs = nowMs;
    else if (nowMs - this.#reportedMs < REMIND_MS) return;
    this.#reportedMs = nowMs;
    this.#deps.onNoSpace?.(error, nowMs - this.#refusedMs);
  }

  #giveUp(refused?: Flush): void {
    this.stop();
    const end = (): void => {
      for (const done of [...(refused?.waiting ?? []), ...this.#waiting.splice(0)]) done();
    };
    if (this.#held) this.#whenReleased = end;
    else end();
  }
}
