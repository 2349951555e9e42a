/** When automatic compaction is due, and up to which revision: etcd's two modes (etcd-behaviour §2.6). Pure arithmetic. */
import { assert } from '#core/base/assert.ts';

/** What --auto-compaction-mode and --auto-compaction-retention ask for. */
export type AutoCompaction =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly retentionRevisions: number };

/** Polled every `intervalMs` on every member, so that a new leader already has the revision samples. */
export interface CompactionSchedule {
  readonly intervalMs: number;
  /** Returns the revision to compact at, or undefined if no compaction is due. `rev` is the current revision. */
  due(nowMs: number, rev: number): number | undefined;
  /** Records a completed compaction. Without this call, it is still due at the next poll. */
  done(nowMs: number, rev: number): void;
}

const HOUR_MS = 3_600_000;
/** Polls per compaction period. */
const POLLS_PER_PERIOD = 10;
const REVISION_INTERVAL_MS = 300_000;

export function compactionSchedule(wanted: AutoCompaction, nowMs: number, rev: number): CompactionSchedule {
  return wanted.mode === 'periodic'
    ? new PeriodicSchedule(wanted.retentionMs, nowMs, rev)
    : new RevisionSchedule(wanted.retentionRevisions);
}

/**
 * Retains the revisions of one retention period, using the revision sampled at each poll. The first compaction comes
 * after a full period, and later ones at most an hour apart.
 */
class PeriodicSchedule implements CompactionSchedule {
  readonly intervalMs: number;
  readonly #compactEveryMs: number;
  readonly #samplesMax: number;
  /** The revisions at the latest polls, oldest first. Never empty. */
  readonly #samples: number[];
  /** The time from #doneMs to the next compaction. */
  #waitMs: number;
  #doneMs: number;
  #doneRev = 0;

  constructor(retentionMs: number, nowMs: number, rev: number) {
    assert(retentionMs > 0, 'a retention without length', { retentionMs });
    this.#compactEveryMs = Math.min(retentionMs, HOUR_MS);
    this.intervalMs = this.#compactEveryMs / POLLS_PER_PERIOD;
    this.#samplesMax = Math.floor(retentionMs / this.intervalMs + 1e-6) + 1;
    this.#samples = [rev];
    this.#waitMs = retentionMs;
    this.#doneMs = nowMs;
  }

  due(nowMs: number, rev: number): number | undefined {
    const [oldest = rev] = this.#samples;
    this.#samples.push(rev);
    if (this.#samples.length > this.#samplesMax) this.#samples.shift();
    // Allow for rounding: ten intervals may add up to slightly less than the period.
    const isTime = nowMs - this.#doneMs >= this.#waitMs - 1e-3;
    return isTime && oldest !== this.#doneRev ? oldest : undefined;
  }

  done(nowMs: number, rev: number): void {
    this.#doneMs = nowMs;
    this.#doneRev = rev;
    this.#waitMs = this.#compactEveryMs;
  }
}

/** Retains a fixed number of revisions. */
class RevisionSchedule implements CompactionSchedule {
  readonly intervalMs = REVISION_INTERVAL_MS;
  readonly #retention: number;
  #doneRev = 0;

  constructor(retention: number) {
    assert(retention > 0, 'a retention without revisions', { retention });
    this.#retention = retention;
  }

  due(_nowMs: number, rev: number): number | undefined {
    const target = rev - this.#retention;
    return target > 0 && target !== this.#doneRev ? target : undefined;
  }

  done(_nowMs: number, rev: number): void {
    this.#doneRev = rev;
  }
}
