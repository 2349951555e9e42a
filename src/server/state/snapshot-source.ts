import type { SnapshotMetadata } from '#core/gen/raftpb.ts';

/** Where Maintenance.Snapshot gets a consistent copy of the database from. */
export interface SnapshotSource {
  /** Whether the open snapshots keep so many unflushed rows in memory that a further one should wait. */
  readonly isFull?: boolean;
  /**
   * Opens a copy of everything applied at the time of the call. `pieceBytes` is the segment size: a power of two, so
   * that each event-loop iteration handles whole segments. The copy may be ahead of this member's WAL.
   */
  open(pieceBytes?: number): Promise<DatabaseSnapshot>;
}

export interface DatabaseSnapshot {
  /** A multiple of 512. */
  readonly sizeBytes: number;
  /** The version of the storage schema, `3.6.0`. */
  readonly version: string;
  /** The file's content, readable only once. The caller owns each segment and its underlying buffer. */
  pieces(): AsyncIterable<Uint8Array>;
  /** Unpins the state, or removes the temporary copy. */
  close(): void;
}

/** Provides the database file itself, for members that use the same storage format. */
export interface ImageSource {
  /** Identifies the format. Another member can open an image only if its own value is equal. */
  readonly form: string;
  /** undefined: the caller should send a bbolt snapshot instead. */
  open(): Promise<DatabaseImage | undefined>;
  /** Closes the open images and opens no more. */
  stop(): void;
}

export interface DatabaseImage {
  /** The log position that the image covers. */
  readonly metadata: SnapshotMetadata;
  readonly sizeBytes: number;
  /** An image is sent without being read through its checksums. Its transfer may end only if this resolves to true. */
  readonly isVerified: Promise<boolean>;
  /** Rejects when the image is closed meanwhile. */
  pieces(): AsyncIterable<Uint8Array>;
  /** Idempotent. */
  close(): void;
}
