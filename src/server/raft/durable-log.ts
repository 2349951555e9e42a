/**
 * The Raft log on disk, as the server uses it. One adapter: the WAL in etcd's file format (src/storage/wal).
 *
 * What the log promises:
 * - `done` without an error means: this append and every one before it survives a crash of the process and of the machine.
 * - The `done`s come in the order of the calls, never from inside the call.
 * - After the first error the log has failed: every waiting and later call gets an error, and nothing is written any more.
 *   The process has to end; a restart reads what did reach the disk.
 */
import type { Metadata } from '../../gen/etcdserver.ts';
import type { Entry, EntryInit, HardState } from '../../gen/raftpb.ts';
import type { ConfStateInit } from '../../gen/raftpb.ts';
import type { Snapshot } from '../../gen/walpb.ts';

/** `error` is undefined when the call did what it says. */
export type LogDone = (error?: Error) => void;

/** A place in the log that a state machine can start from: its state holds everything up to and including `index`. */
export type SnapshotMark = Snapshot;

export interface SnapshotMarkInit {
  readonly index: number;
  readonly term: number;
  /** The members at `index`; etcd's tools read it. */
  readonly confState?: ConfStateInit | undefined;
}

/** Whether an append waits for the disk. */
export type AppendMode = 'sync' | 'lazy';

export interface DurableLog {
  /**
   * Appends `entries` and then `hardState`. Entries follow the last one without a gap, or start at or below it: then the
   * old tail from there on is replaced. The bytes are taken before the call returns; the caller may reuse them.
   *
   * With `lazy`, which is for a hard state of which only the commit index changed, `done` does not wait for the disk, and the
   * state is written together with whatever has to be durable next. After a crash the commit index may therefore be older than
   * what was seen; the entries are not.
   */
  append(hardState: HardState | undefined, entries: readonly EntryInit[], mode: AppendMode, done: LogDone): void;

  /**
   * Records that the state up to `mark.index` is durable elsewhere: a restart may begin there. A mark ahead of the log (a
   * snapshot from the leader) replaces the log, and raises the commit index to its own; entries go on after it.
   */
  markSnapshot(mark: SnapshotMarkInit, done: LogDone): void;

  /**
   * Lets go of what a restart from `index`, and one from the newest mark that is durable, does not need. Whole segments
   * are deleted, one after the other, and only those beyond the configured number of segments to keep. Does nothing while
   * that goes on: what is let go of meanwhile is deleted after a later call.
   */
  release(index: number): void;

  /**
   * The files with entries after `index` are kept, whatever release() is told, for a member that is taking a snapshot; but
   * no more than a stated number of files. Undefined: no longer.
   */
  hold(index: number | undefined): void;

  /**
   * Reads entries after `index` from the disk: committed ones that are no longer in memory. Throws where they are not
   * kept any more; so does the reader, where they are deleted meanwhile.
   */
  read(index: number): EntryReader;

  /** Writes what waits and frees the files; `done` is called last. Calls after it get an error. */
  close(done: LogDone): void;
}

export interface EntryReader {
  /**
   * The entries that follow those given out before, up to `through`, which is committed and durable; about `bytesMax` of
   * them. None where it has only come a little further in the files: ask again, in another turn of the event loop.
   */
  next(through: number, bytesMax: number): Entry[];
}

/** What the log held when it was opened. */
export interface RecoveredLog {
  readonly metadata: Metadata;
  /** All zero when none was ever written. The commit index is at least `start.index`. */
  readonly hardState: HardState;
  /**
   * Where `entries` begin: the index asked for, or the newest usable mark. A higher index than the one asked for means
   * that a snapshot was marked which replaced the log in between. `term` is undefined when nothing in the log tells it.
   * `isRestored`: that snapshot is the one from which this member was restored.
   */
  readonly start: { readonly index: number; readonly term: number | undefined; readonly isRestored?: boolean };
  /** The entries after `start.index`, without a gap. */
  readonly entries: Entry[];
  /** The usable marks (not beyond the commit index) that were read, oldest first. */
  readonly marks: SnapshotMark[];
}
