import type { MetadataInit } from '#core/gen/etcdserver.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Counter, Histogram } from '#core/ports/metrics.ts';
import type { WriteProgress } from '#server/disk/write-progress.ts';

export interface WalOptions {
  readonly fs: FileSystem;
  readonly dir: string;
  /**
   * Called with the log's member and cluster IDs before any file is created or changed. If it throws, the log is
   * untouched.
   */
  readonly beforeChange?: ((owner: MetadataInit) => void) | undefined;
  /** Holds the lock on this log's newest file. */
  readonly lock?: LogLock | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics?: WalMetrics;
  /** Number of files to keep even if they are no longer needed; 0 keeps all (etcd's --max-wals). */
  readonly filesMax?: number;
  /** File length at which the WAL starts a new file. */
  readonly segmentBytes?: number;
  /** Runs `run` after the caller's current work, so that appends made together share one group commit. */
  readonly schedule?: (run: () => void) => void;
  /** Where the log reports its writes, for the stall detector. */
  readonly progress?: WriteProgress | undefined;
  /**
   * Called each time a write fails because the disk is full. The WAL retries the write until there is space. Without
   * this callback, a full disk fails the log like any other error.
   */
  readonly onDiskFull?: (() => void) | undefined;
  /** Called between the steps of opening the log. They drop old entries, and no timer runs that could collect them. */
  readonly checkGarbage?: (() => void) | undefined;
  /** Whether zeros are written ahead of the log's end. */
  readonly fillAhead?: boolean;
}

/** Holds the lock on the log's newest file, and moves it when the WAL starts a new file. */
export interface LogLock {
  /**
   * Locks the next file before it gets its final name, so that the newest file is never unlocked. Releases any file
   * that was prepared before.
   */
  prepare(path: string): void;
  /** The file that was prepared last is the newest now. */
  advance(): void;
}

export interface WalMetrics {
  /** Seconds from the start of a group's write until it is on disk. */
  readonly fsyncSeconds: Histogram;
  /** Equal to fsyncSeconds, because one call both writes and syncs. */
  readonly writeSeconds: Histogram;
  readonly writtenBytes: Counter;
}

export const WAL_FILES_MAX = 5;
