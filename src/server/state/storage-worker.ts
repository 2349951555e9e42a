/**
 * The interface to the storage thread (ADR 9). It only reads committed data, so the main thread can do any of its tasks
 * instead. Each method returns undefined if the thread is not available, and no promise rejects.
 */
import type { CompactionScan, ScanResult } from '#core/mvcc/compaction-scan.ts';

export interface StorageWorker {
  /** Whether the database exceeds the available memory, and reads have recently missed the page cache. */
  readonly isCold: boolean;
  /** Scans the next rows in the newest commit. Resolves to undefined if the thread has failed. */
  scanCompaction(scan: CompactionScan): Promise<ScanResult | undefined> | undefined;
  /** Loads the index entries and the current values of the keys into the page cache. */
  prefetch(keys: readonly Uint8Array[]): Promise<unknown> | undefined;
  /** Resolves once the thread no longer reads the database. */
  stop(): Promise<void>;
}
