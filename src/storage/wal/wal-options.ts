import type { MetadataInit } from '../../gen/etcdserver.ts';
import type { Clock } from '../../ports/clock.ts';
import type { FileSystem } from '../../ports/file-system.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Counter, Histogram } from '../../ports/metrics.ts';
import type { WriteProgress } from '../../server/disk/write-progress.ts';

export interface WalOptions {
  readonly fs: FileSystem;
  readonly dir: string;
  /** Called with whose log it is before anything of it is made or changed. What it throws leaves the log as it was. */
  readonly beforeChange?: ((owner: MetadataInit) => void) | undefined;
  /** Holds the lock on this log's newest file. */
  readonly lock?: LogLock | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics?: WalMetrics;
  /** Files to keep although nothing needs them any more; 0: never delete any (etcd's --max-wals). */
  readonly filesMax?: number;
  /** Length from which a file is followed by a new one. */
  readonly segmentBytes?: number;
  /** Runs what was given once the caller's own work is done: how appends made together form one group. */
  readonly schedule?: (run: () => void) => void;
  /** Where the log reports its writes, for the stall detector. */
  readonly progress?: WriteProgress | undefined;
  /**
   * The disk is full: called at each attempt to write what then waits until there is room. Without, a full disk is an error
   * as any other.
   */
  readonly onDiskFull?: (() => void) | undefined;
  /** Whether zeros are written ahead of the log's end. */
  readonly fillAhead?: boolean;
}

/** Whoever has the newest file of the log locked, and has to move on with it. */
export interface LogLock {
  /** Called with the next file before it gets its name, so that no moment is without a lock. A file that was prepared before is given up. */
  prepare(path: string): void;
  /** The file that was prepared last is the newest now. */
  advance(): void;
}

export interface WalMetrics {
  /** Seconds from the start of a group's write until it is on disk. */
  readonly fsyncSeconds: Histogram;
  /** The same: the write and the sync are one call. */
  readonly writeSeconds: Histogram;
  readonly writtenBytes: Counter;
}

export const WAL_FILES_MAX = 5;
