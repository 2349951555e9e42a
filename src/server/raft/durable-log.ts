/**
 * The server's interface to the Raft log on disk. src/adapters/storage/wal implements it in etcd's WAL format.
 *
 * Guarantees:
 * - `done` without an error means that this append and all earlier ones survive a process or machine crash.
 * - The `done` callbacks run in call order, and never synchronously.
 * - The first error is final: every pending and later call fails, and nothing more is written. The process must exit; a
 *   restart reads whatever reached the disk.
 */
import type { Metadata } from '#core/gen/etcdserver.ts';
import type { Entry, EntryInit, HardState } from '#core/gen/raftpb.ts';
import type { ConfStateInit } from '#core/gen/raftpb.ts';
import type { Snapshot } from '#core/gen/walpb.ts';

/** `error` is undefined on success. */
export type LogDone = (error?: Error) => void;

/** A log position from which a restart can begin: the state machine holds everything up to and including `index`. */
export type SnapshotMark = Snapshot;

export interface SnapshotMarkInit {
  readonly index: number;
  readonly term: number;
  /** The members at `index`; etcd's tools read it. */
  readonly confState?: ConfStateInit | undefined;
}

/** Whether an append waits for the disk. */
export type AppendMode = 'sync' | 'lazy';

export interface LogUsage {
  /** Totals since the log was opened. */
  readonly writtenBytes: number;
  readonly deletedBytes: number;
  /** The size of the segments that neither the newest mark nor hold() needs. */
  readonly trimmableBytes: number;
  /** The size of the segments that release() would have deleted but for holdBacklog(). */
  readonly backlogBytes: number;
  /** The size of all segments. The open one and the next, which is prepared early, count as full. */
  readonly storedBytes: number;
}

export interface Backlog {
  /** The first entry to keep. */
  readonly index: number;
  /** The limit of LogUsage.backlogBytes. Beyond it, the oldest segments are deleted. */
  readonly bytesMax: number;
  /** Receives the last index of each segment that is deleted for that reason. */
  readonly onOverflow: (lastIndex: number) => void;
}

export interface DurableLog {
  /**
   * Appends `entries` and then `hardState`. The entries either follow the last entry without a gap, or replace the log
   * from their first index on. The bytes are copied before the call returns, so the caller may reuse them.
   *
   * `lazy` is for a hard state in which only the commit index changed. `done` does not wait for the disk, and the state
   * is written with the next synced write. After a crash the commit index may therefore be stale, but no entry is lost.
   */
  append(hardState: HardState | undefined, entries: readonly EntryInit[], mode: AppendMode, done: LogDone): void;

  /**
   * Records that the state up to `mark.index` is durable elsewhere: a restart may begin there. A mark ahead of the log (a
   * snapshot from the leader) replaces the log, and raises the commit index to its own; entries go on after it.
   */
  markSnapshot(mark: SnapshotMarkInit, done: LogDone): void;

  /**
   * Deletes the segments that are needed neither for a restart from `index` nor for one from the newest durable mark.
   * The configured amount of log is always kept. Segments are deleted one at a time. A call during a deletion does
   * nothing; a later call deletes those segments.
   */
  release(index: number): void;

  /**
   * For a nearly full volume. As release(), but deletes until `bytes` are freed, whatever amount is configured, unless
   * that keeps all. `onDeleted` receives the last index of each deleted segment.
   */
  trim(index: number, bytes: number, onDeleted: (lastIndex: number) => void): void;

  /** Prepares for trim(): an append begins a new segment after `bytes`. undefined restores the usual size. */
  limitSegments(bytes: number | undefined): void;

  /** Whether segments are limited, and a mark at `index` would let trim() delete another one. */
  wantsMark(index: number): boolean;

  usage(): LogUsage;

  /**
   * Whether another program has deleted the open segment. Appends then still complete, so that the member can hand out
   * its state, but nothing survives the process. `done` may be called synchronously.
   */
  checkDeleted?(done: (isDeleted: boolean) => void): void;

  /**
   * Retains the segments with entries after `index` despite release(), for a follower that is receiving a snapshot. The
   * number of retained segments is bounded. `undefined` ends the hold.
   */
  hold(index: number | undefined): void;

  /**
   * Retains the segments that the backup needs despite release(), but not despite trim(). Replaces the previous call, and
   * deletes what only that one retained.
   */
  holdBacklog(backlog: Backlog): void;

  /**
   * Reads committed entries after `index` that are no longer in memory. Throws if they have been deleted. The reader
   * throws if they are deleted later.
   */
  read(index: number): EntryReader;

  /** Flushes pending writes, closes the files and then calls `done`. Later calls fail. */
  close(done: LogDone): void;
}

export interface EntryReader {
  /**
   * Returns about `bytesMax` of the next entries, up to index `through`, which must be committed and durable. An empty
   * result means that the reader is still scanning: call again in a later event-loop iteration.
   */
  next(through: number, bytesMax: number): Entry[];
}

/** What the log held when it was opened. */
export interface RecoveredLog {
  readonly metadata: Metadata;
  /** All zero when none was ever written. The commit index is at least `start.index`. */
  readonly hardState: HardState;
  /**
   * The position just before `entries`: the requested index, or the newest usable mark. An index above the requested
   * one means that a snapshot has replaced the log in between. `term` is undefined if the log does not record it.
   * `isRestored` is set if this member was restored from that snapshot.
   */
  readonly start: { readonly index: number; readonly term: number | undefined; readonly isRestored?: boolean };
  /** The entries after `start.index`, without a gap. */
  readonly entries: Entry[];
  /** The usable marks (not beyond the commit index) that were read, oldest first. */
  readonly marks: SnapshotMark[];
}
