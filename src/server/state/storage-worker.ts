/** The interface to the storage thread (ADR 9). It returns no data, so its failure costs only time. */
export interface StorageWorker {
  /** Whether the database exceeds the available memory, and reads have recently missed the page cache. */
  readonly isCold: boolean;
  /**
   * Loads the index entries and the current values of the keys into the page cache. Returns undefined if the thread is
   * not available. Never rejects.
   */
  prefetch(keys: readonly Uint8Array[]): Promise<unknown> | undefined;
  /** Resolves once the thread no longer reads the database. */
  stop(): Promise<void>;
}
