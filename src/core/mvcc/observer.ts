import type { KeyVersion } from './key-index.ts';

/**
 * Receives every change of table `hist` as it is made. An observer must not use the store during a call, and must copy
 * the bytes that it keeps. It learns of a large write's changes before they are readable: see MvccStore.isWriting.
 */
export interface StoreObserver {
  put(key: Uint8Array, version: KeyVersion, previous: KeyVersion | undefined): void;
  delete(key: Uint8Array, previous: KeyVersion): void;
  /** A compaction removed the version or tombstone with this key in `hist`. */
  compacted(histRow: Uint8Array, valueBytes: number): void;
  /** The changes so far no longer describe the store: a snapshot replaced it, or a large write was aborted. */
  reset(): void;
}
