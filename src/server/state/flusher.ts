/**
 * Moves what was applied from the write buffer to the backend: once a second (ADR 5), or earlier when much has gathered. The
 * applied index goes into the same commit, so that a restart knows from where to replay the log.
 */
import { assert } from '../../base/assert.ts';
import { NoSpaceError, type Backend, type Batch } from '../../mvcc/backend.ts';
import type { WriteBuffer } from '../../mvcc/write-buffer.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Histogram } from '../../ports/metrics.ts';
import type { WriteProgress } from '../disk/write-progress.ts';

/** Between two looks whether the disk has room again. */
const ROOM_LOOK_MS = 500;
/** Whether a commit fits is only estimated, and it may be what gives room back: so often it is tried all the same. */
const TRY_ANYWAY_MS = 15_000;
/** When so much of what may wait does, whoever holds commits back is asked to let them go: before applying gets much slower. */
const HELD_SHARE = 1 / 2;
/** A disk that goes on refusing may be broken, not full. Its system's error does not tell, so somebody has to hear of it until they act. */
const REMIND_MS = 60_000;

export interface FlusherOptions {
  readonly intervalMs: number;
  /** Pending bytes from which a flush does not wait for the interval. */
  readonly flushBytes: number;
  /** Pending bytes from which applying has to wait until a flush has ended: what bounds the buffer. */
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
  /** Whether a commit probably fits on the disk: if not, it waits, but not for ever. */
  readonly hasRoom?: (() => boolean) | undefined;
  /**
   * The disk did not take a commit, whatever it said before. It is tried again until it does, which `undefined` tells; until then this
   * is called once a minute, with how long it has lasted: 0 the first time.
   */
  readonly onNoSpace?: ((error: Error | undefined, lastedMs: number) => void) | undefined;
}

/** What a commit under way brings to disk. */
interface Flush {
  readonly batch: Batch;
  readonly appliedIndex: number;
  readonly waiting: readonly (() => void)[];
}

/** Seconds of each commit: the whole, and etcd's parts of it. LMDB writes; it has nothing to rebalance or spill first. */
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
  /** Asks who holds commits back whether they may go on before it is done. */
  #letGo: (() => boolean) | undefined;
  #isLetGo = false;
  /** The end, which waits for whoever let commits go on but is not done. */
  #whenReleased: (() => void) | undefined;
  /** Those who wait to hold commits back: until the one under way has ended, and until others who hold them let go. */
  readonly #holders: { readonly ready: () => void; readonly letGo: (() => boolean) | undefined }[] = [];
  #again = false;
  /** The backend failed, or the member stops: nothing is stored any more. */
  #isOver = false;
  /** The disk did not take it: it is tried again. */
  #refused: Flush | undefined;
  /** When it first did not, and when that was last told. */
  #refusedMs = 0;
  #toldMs = 0;
  /** Since when there has been no room for a commit, or when one was last tried without. */
  #shortMs: number | undefined;
  /** Nothing comes after the next flush: it is not tried again. */
  #isLast = false;
  #cancelTimer: (() => void) | undefined;

  constructor(options: FlusherOptions, deps: FlusherDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Whether applying has to pause until a flush has made room; onFlushed tells when it may go on. */
  get isFull(): boolean {
    return this.#deps.buffer.bytes >= this.#options.pendingBytesMax;
  }

  /** After something was applied. */
  noteApplied(): void {
    if (this.#deps.buffer.bytes >= this.#options.flushBytes) this.#start();
    else this.#arm();
  }

  /** Calls `done` once everything applied so far is in the backend. */
  flush(done: () => void): void {
    this.#waiting.push(done);
    this.#start();
  }

  /** Flushes for the last time. Calls `done` when no commit is under way; what the disk does not take is in the log. */
  finish(done: () => void): void {
    this.#isLast = true;
    const isBetweenTries = this.#refused !== undefined && this.#cancelTimer !== undefined;
    this.flush(done);
    if (isBetweenTries) this.#giveUp(this.#refused);
  }

  /**
   * Keeps commits back until release; calls `ready` when none is under way. When much waits, `letGo` is called, and commits go on if it
   * returns true. Others who want to hold them, and the end of the flusher, wait for release all the same.
   */
  hold(ready: () => void, letGo?: () => boolean): void {
    this.#holders.push({ ready, letGo });
    this.#beginHold();
  }

  /** False when nobody waits for it, or it has to wait: for a commit, or for who holds commits back already. */
  #beginHold(): boolean {
    if (this.#flushing || this.#held) return false;
    const holder = this.#holders.shift();
    if (holder === undefined) return false;
    this.#held = true;
    this.#letGo = holder.letGo;
    this.#isLetGo = false;
    holder.ready();
    return true;
  }

  release(): void {
    assert(this.#held, 'flusher not held');
    this.#held = false;
    if (this.#whenReleased !== undefined) {
      this.#whenReleased();
      this.#whenReleased = undefined;
      return;
    }
    if (this.#beginHold()) return;
    if (this.#again || this.#waiting.length > 0) this.#start();
    else this.#arm();
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#isOver = true;
  }

  #observe(seconds: number): void {
    const { metrics } = this.#deps;
    metrics.backendCommitDuration.observe(seconds);
    metrics.backendCommitWriteDuration.observe(seconds);
    metrics.backendCommitRebalanceDuration.observe(0);
    metrics.backendCommitSpillDuration.observe(0);
  }

  /** Whether somebody holds commits back who does not let them go either. */
  #mustWaitForHolder(): boolean {
    if (!this.#held) return false;
    if (this.#isLast) return true;
    const isCrowded = this.#deps.buffer.bytes >= this.#options.pendingBytesMax * HELD_SHARE;
    if (!this.#isLetGo && isCrowded) this.#isLetGo = this.#letGo?.() === true;
    return !this.#isLetGo;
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

  /** What waits for a flush goes on waiting. */
  #waitForRoom(): void {
    this.#cancelTimer ??= this.#deps.clock.after(ROOM_LOOK_MS, () => {
      this.#cancelTimer = undefined;
      this.#start();
    });
  }

  #arm(): void {
    if (this.#cancelTimer !== undefined || this.#flushing || this.#isOver || this.#mustWaitForHolder()) return;
    this.#cancelTimer = this.#deps.clock.after(this.#options.intervalMs, () => {
      this.#cancelTimer = undefined;
      this.#start();
    });
  }

  #start(): void {
    if (this.#flushing || this.#isOver || this.#mustWaitForHolder()) {
      this.#again = true;
      return;
    }
    if (!this.#mayTry()) {
      if (this.#isLast) this.#giveUp();
      else this.#waitForRoom();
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

  /** Whether somebody wants the commit under way to end. */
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
        this.#isOver = true;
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
    // Whoever was told of the end may have begun the next commit, or hold it back.
    this.#beginHold();
    if (this.#again) this.#start();
    else if (this.#deps.buffer.bytes > 0) this.#arm();
  }

  #tryAgain(flush: Flush, error: Error): void {
    this.#tellOfRefusal(error);
    this.#refused = flush;
    if (this.#isLast) {
      this.#giveUp(flush);
      return;
    }
    this.#commitLater(flush);
  }

  #commitLater(flush: Flush): void {
    this.#cancelTimer = this.#deps.clock.after(ROOM_LOOK_MS, () => {
      this.#cancelTimer = undefined;
      if (this.#mayTry()) this.#commit(flush);
      else this.#commitLater(flush);
    });
  }

  #tellOfRefusal(error: Error): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (this.#refused === undefined) this.#refusedMs = nowMs;
    else if (nowMs - this.#toldMs < REMIND_MS) return;
    this.#toldMs = nowMs;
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
