/** Bounds the log: marks snapshots in the WAL, and drops entries that the database holds durably. */
import type { ConfState } from '#core/gen/raftpb.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { DurableLog } from './durable-log.ts';

export interface LogCompactorOptions {
  /** Applied entries between two marks (snapshot-count). */
  readonly snapshotCount: number;
  /** Entries kept in memory before a mark, for followers that lag slightly. */
  readonly catchupEntries: number;
  /**
   * Above this log size in memory, a mark is set early and fewer entries are kept before it. Below it, the leader keeps
   * every entry that its slowest follower lacks.
   */
  readonly memoryBytesMax: number;
}

export interface LogCompactorDeps {
  readonly raft: Raft;
  readonly log: DurableLog;
  readonly logger: Logger;
  /** The log cannot be written any more. */
  readonly onLogError: (error: Error) => void;
}

export class LogCompactor {
  readonly #options: LogCompactorOptions;
  readonly #raft: Raft;
  readonly #log: DurableLog;
  readonly #logger: Logger;
  readonly #onLogError: (error: Error) => void;
  #markedIndex: number;
  /** The next mark drops all entries up to this index, even if a follower lacks them. */
  #unwantedIndex = 0;
  /** The index of the last flush, and of the one before it. */
  #flushedIndex: number;
  #previousIndex = 0;
  #marking = false;
  #stopped = false;

  constructor(options: LogCompactorOptions, deps: LogCompactorDeps, markedIndex: number) {
    this.#options = options;
    this.#raft = deps.raft;
    this.#log = deps.log;
    this.#logger = deps.logger;
    this.#onLogError = deps.onLogError;
    this.#markedIndex = markedIndex;
    this.#flushedIndex = markedIndex;
  }

  /** Call after a snapshot has replaced the database. The log already has a mark at `markedIndex`. */
  restart(markedIndex: number): void {
    this.#markedIndex = markedIndex;
  }

  /** Call before the log is closed. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Drops all entries committed so far at the next mark, so that a follower that lacks them gets a snapshot. An etcd
   * 3.5 member that joins after a downgrade exits if it applies the old entry that set the cluster version to 3.6.
   */
  forgetCommitted(): void {
    this.#unwantedIndex = this.#raft.committed;
  }

  /** The limit of a trim. A repair may roll the database back by one commit, and then replays the entries after it. */
  get trimmableIndex(): number {
    return this.#previousIndex;
  }

  /** Whether another flush, even without changes, may let a trim go further. */
  get awaitsFlush(): boolean {
    const index = this.#flushedIndex;
    return this.#previousIndex < index || (index > this.#markedIndex && this.#log.wantsMark(index));
  }

  /** Reports that the database is durable up to `index`. `confState` is the configuration at that index. */
  flushed(index: number, confState: ConfState): void {
    if (this.#stopped) return;
    this.#previousIndex = this.#flushedIndex;
    this.#flushedIndex = index;
    this.#markIfDue(index, confState, this.#log.wantsMark(index));
  }

  #markIfDue(index: number, confState: ConfState, freesSpace: boolean): void {
    const isHeavy = this.#raft.logBytes > this.#options.memoryBytesMax;
    const isUnwanted = this.#unwantedIndex > this.#markedIndex && index >= this.#unwantedIndex;
    const isDue = isUnwanted || freesSpace || index - this.#markedIndex >= this.#options.snapshotCount;
    if (this.#marking || index <= this.#markedIndex || !(isDue || isHeavy)) return;
    const term = this.#raft.termAt(index);
    if (term === undefined) return;
    // Read now: by the end of the write, it may have moved to an entry that is not durable.
    const unwantedIndex = isUnwanted ? this.#unwantedIndex : 0;
    this.#marking = true;
    this.#log.markSnapshot({ index, term, confState }, (error) => {
      this.#marking = false;
      if (error !== undefined) {
        this.#onLogError(error);
        return;
      }
      this.#markedIndex = index;
      const through = Math.max(this.#compactable(index, isHeavy), unwantedIndex);
      this.#log.release(through);
      if (through >= this.#raft.firstIndex) this.#raft.compactLog(through);
      this.#logger.info('saved snapshot to disk', { 'snapshot-index': index, term });
    });
  }

  /** The index up to which the in-memory log can be dropped once `index` is marked. */
  #compactable(index: number, isHeavy: boolean): number {
    const slowest = this.#slowestFollower(index);
    if (!isHeavy) return Math.max(0, Math.min(index - this.#options.catchupEntries, slowest));
    // Drop at least half of the log, so that the space lasts a while. A follower further behind needs a snapshot.
    const half = Math.floor((this.#raft.firstIndex + index) / 2);
    return slowest < index ? Math.max(slowest, half) : index;
  }

  /** The lowest match index, at most `index`. Only a leader tracks progress, so other members return `index`. */
  #slowestFollower(index: number): number {
    let slowest = index;
    for (const { match } of this.#raft.status().progress.values()) slowest = Math.min(slowest, match);
    return slowest;
  }
}
