/**
 * Detects that the WAL or the database has stalled: a write is pending and the disk has completed nothing for it within the timeout.
 *
 * The WAL writes in bounded steps, so its own operations show progress. A database commit is one opaque call that may take long on a
 * healthy disk. While it lasts, small probe writes beside the database show whether the disk still responds. The same applies
 * while a defragmentation or a snapshot installation suspends commits. A full disk fails writes instead of holding them, so it is no stall.
 *
 * The same poll notices a deleted WAL (deleted-wal.ts).
 */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { DiskHealth } from '#core/raft/types.ts';
import type { WriteProgress } from './write-progress.ts';

const POLL_MS = 200;
/** The most that one poll counts. After a pause of the process, timers run before the disk's completions are delivered. */
const POLL_CREDIT_MS_MAX = 2 * POLL_MS;
const STALL_TIMEOUT_MS_MIN = 3000;
/** A write without progress for this long is suspect: a commit is probed, and lease expiry waits for the WAL. */
const SUSPECT_AFTER_MS = 400;
/**
 * Successful probes count as progress for this many timeouts, plus the commit's size at this rate. The limit exists
 * because a single file can hang on a disk that responds.
 */
const COMMIT_TIMEOUTS = 7;
const COMMIT_BYTES_PER_MS_MIN = 50;
/** A disk counts as slow from a wait of half the timeout until this many timeouts after it. */
const SLOW_FOR_TIMEOUTS = 2;
const REMIND_MS = 60_000;

export const DISK_WRITERS = ['wal', 'database'] as const;
export type DiskWriter = (typeof DISK_WRITERS)[number];

export interface StallDetectorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly electionMs: number;
  readonly wal: WriteProgress;
  readonly commits: WriteProgress;
  /** Size of the pending commit. */
  readonly commitBytes: () => number;
  /** Makes a small durable write beside the database; calls back after each step that the disk completes, even with an error. */
  readonly probe: (onStep: (isDone?: boolean) => void) => void;
  /** See DurableLog.checkDeleted. */
  readonly checkWalDeleted?: (done: (isDeleted: boolean) => void) => void;
}

export class StallDetector {
  /** A write without progress for this long has stalled. */
  readonly timeoutMs: number;
  /** Stalls since the process started. */
  total = 0;
  readonly #deps: StallDetectorDeps;
  readonly #wal: Wait;
  readonly #commit: Wait;
  readonly #listeners = new Set<() => void>();
  #stalled: readonly DiskWriter[] = [];
  #health: DiskHealth = 'healthy';
  /** Time since a probe returned or the pending commit or hold began, whichever was later. */
  #sinceProbeMs = 0;
  #isProbing = false;
  #walFile: 'present' | 'checking' | 'deleted' = 'present';
  #walWaitedMs = 0;
  #polledMs = 0;
  #slowUntilMs = -Infinity;
  #stalledAtMs = 0;
  #loggedMs = 0;
  #cancelPoll: (() => void) | undefined;

  constructor(deps: StallDetectorDeps) {
    this.#deps = deps;
    this.timeoutMs = Math.max(STALL_TIMEOUT_MS_MIN, 2 * deps.electionMs);
    this.#wal = new Wait(deps.wal);
    this.#commit = new Wait(deps.commits);
  }

  get health(): DiskHealth {
    return this.#health;
  }

  get isStalled(): boolean {
    return this.#health === 'stalled';
  }

  /** Once set, it stays set. */
  get isWalDeleted(): boolean {
    return this.#walFile === 'deleted';
  }

  /** A WAL write has made no progress for some polls. It may yet turn out to be a stall. */
  get isWalWaiting(): boolean {
    return this.#walWaitedMs >= SUSPECT_AFTER_MS;
  }

  hasStalled(writer: DiskWriter): boolean {
    return this.#stalled.includes(writer);
  }

  /** Calls `listener` after each change of `health` or `isWalDeleted`. The returned function unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  start(): void {
    this.#polledMs = this.#deps.clock.monotonicMs();
    this.#arm();
  }

  stop(): void {
    this.#cancelPoll?.();
  }

  #arm(): void {
    this.#cancelPoll = this.#deps.clock.after(POLL_MS, () => {
      this.#arm();
      this.#poll();
      this.#checkWalFile();
    });
  }

  /** One check at a time, so that a hung volume takes one thread of the pool. */
  #checkWalFile(): void {
    if (this.#walFile !== 'present') return;
    this.#walFile = 'checking';
    this.#deps.checkWalDeleted?.((isDeleted) => {
      this.#walFile = isDeleted ? 'deleted' : 'present';
      if (isDeleted) for (const listener of this.#listeners) listener();
    });
  }

  #poll(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const elapsedMs = Math.min(nowMs - this.#polledMs, POLL_CREDIT_MS_MAX);
    this.#polledMs = nowMs;
    const waitedMs = { wal: this.#wal.poll(elapsedMs), database: this.#pollDatabase(elapsedMs) };
    this.#walWaitedMs = waitedMs.wal;
    if (Math.max(waitedMs.wal, waitedMs.database) >= this.timeoutMs / 2) {
      this.#slowUntilMs = nowMs + SLOW_FOR_TIMEOUTS * this.timeoutMs;
    }
    this.#stalled = DISK_WRITERS.filter((writer) => waitedMs[writer] >= this.timeoutMs);
    const health = this.#stalled.length > 0 ? 'stalled' : nowMs < this.#slowUntilMs ? 'slow' : 'healthy';
    this.#log(health, nowMs);
    if (health === this.#health) return;
    this.#health = health;
    if (health === 'stalled') this.total++;
    for (const listener of this.#listeners) listener();
  }

  /** Returns how long the pending commit or hold has gone without a sign of progress. */
  #pollDatabase(elapsedMs: number): number {
    const { commitBytes, commits, probe } = this.#deps;
    const commitMs = this.#commit.poll(elapsedMs);
    this.#sinceProbeMs = Math.min(this.#sinceProbeMs + elapsedMs, commits.isHeld ? Infinity : commitMs);
    if (commitMs > COMMIT_TIMEOUTS * this.timeoutMs + commitBytes() / COMMIT_BYTES_PER_MS_MIN) return commitMs;
    if (this.#sinceProbeMs >= SUSPECT_AFTER_MS && !this.#isProbing) {
      this.#isProbing = true;
      probe((isDone = true) => {
        this.#isProbing = !isDone;
        this.#sinceProbeMs = 0;
      });
    }
    return this.#sinceProbeMs;
  }

  /** Call before #health changes to `health`. */
  #log(health: DiskHealth, nowMs: number): void {
    const { logger } = this.#deps;
    const begins = health === 'stalled' && !this.isStalled;
    if (health !== 'stalled' && !this.isStalled) return;
    if (begins) this.#stalledAtMs = nowMs - this.timeoutMs;
    const duration = `${Math.round((nowMs - this.#stalledAtMs) / 1000)}s`;
    if (health !== 'stalled') {
      logger.info('disk recovered from a stall', { duration });
    } else if (begins || nowMs - this.#loggedMs >= REMIND_MS) {
      this.#loggedMs = nowMs;
      const writes = this.#stalled.join();
      logger.error('disk stalled: writes do not complete; check the volume of this member', { writes, duration });
    }
  }
}

/** How long one writer has waited for the same disk operation. */
class Wait {
  readonly #progress: WriteProgress;
  /** `completed` at the last poll; undefined if no write was pending then. */
  #seen: number | undefined;
  #waitedMs = 0;

  constructor(progress: WriteProgress) {
    this.#progress = progress;
  }

  poll(elapsedMs: number): number {
    const { isPending, completed } = this.#progress;
    this.#waitedMs = isPending && completed === this.#seen ? this.#waitedMs + elapsedMs : 0;
    this.#seen = isPending ? completed : undefined;
    return this.#waitedMs;
  }
}
