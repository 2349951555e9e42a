/**
 * Reports a WAL that is much slower than those of the peers. Clients do not notice one until a second member fails.
 *
 * An entry commits when a quorum has synced it, so the time until its commit measures the peers' disks, etcd's
 * included. The detector follows one entry at a time, and compares that time with the time until the local sync.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Raft } from '#core/raft/raft.ts';

/** A sync is slow if it takes at least this long, and this many times as long as the commit. */
const SLOW_MS_MIN = 50;
const SLOW_FACTOR = 5;
/** The verdict changes after this many consecutive samples against it. */
const SAMPLES_MIN = 5;

export interface SlowDiskDetectorDeps {
  readonly raft: Pick<Raft, 'committed' | 'durableIndex' | 'lastIndex'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Sample {
  readonly index: number;
  readonly startMs: number;
  /** How long the entry took to commit, if it did so before the local sync. */
  commitMs: number | undefined;
}

export class SlowDiskDetector {
  readonly #deps: SlowDiskDetectorDeps;
  #sample: Sample | undefined;
  /** The last index at the previous call of observe(). Only an entry that is new since then has a known age. */
  #lastIndex = 0;
  #isSlow = false;
  #contrarySamples = 0;

  constructor(deps: SlowDiskDetectorDeps) {
    this.#deps = deps;
  }

  /** Keeps its value while nothing is written. */
  get isSlow(): boolean {
    return this.#isSlow;
  }

  /** Call whenever entries may have been appended, committed or synced. */
  observe(): void {
    const { raft, clock } = this.#deps;
    const { committed, durableIndex, lastIndex } = raft;
    const sample = this.#sample;
    if (sample === undefined) {
      if (lastIndex > Math.max(this.#lastIndex, durableIndex)) {
        this.#sample = { index: lastIndex, startMs: clock.monotonicMs(), commitMs: undefined };
      }
    } else if (sample.index > lastIndex) {
      // A new leader has truncated the log.
      this.#sample = undefined;
    } else if (sample.index <= durableIndex) {
      this.#sample = undefined;
      this.#judge(clock.monotonicMs() - sample.startMs, sample.commitMs ?? Infinity);
    } else if (sample.index <= committed) {
      sample.commitMs ??= clock.monotonicMs() - sample.startMs;
    }
    this.#lastIndex = lastIndex;
  }

  #judge(syncMs: number, commitMs: number): void {
    const isSlow = syncMs >= Math.max(SLOW_MS_MIN, SLOW_FACTOR * commitMs);
    this.#contrarySamples = isSlow === this.#isSlow ? 0 : this.#contrarySamples + 1;
    if (this.#contrarySamples < SAMPLES_MIN) return;
    this.#contrarySamples = 0;
    this.#isSlow = isSlow;
    const { logger } = this.#deps;
    if (!isSlow) return logger.info('disk keeps up with its peers again');
    logger.warn('disk is much slower than its peers: check the volume of this member', {
      took: `${Math.round(syncMs)}ms`,
      'quorum-took': `${Math.round(commitMs)}ms`,
    });
  }
}
