import type { SnapshotMetadata } from '../../gen/raftpb.ts';

/** Where Maintenance.Snapshot gets a consistent copy of the database from. */
export interface SnapshotSource {
  /** A copy of everything applied when it was called. Its pieces have `pieceBytes`: a power of two, so that a turn of the event loop takes whole ones. */
  open(pieceBytes?: number): Promise<DatabaseSnapshot>;
}

export interface DatabaseSnapshot {
  /** A multiple of 512. */
  readonly sizeBytes: number;
  /** The version of the storage schema, `3.6.0`. */
  readonly version: string;
  /** The file from start to end. It can be read only once. Each piece is the caller's, with its whole buffer. */
  pieces(): AsyncIterable<Uint8Array>;
  /** Lets go of the state, or removes its copy. */
  close(): void;
}

/** The database's own file, for members that keep theirs in the same form. */
export interface ImageSource {
  /** Tells whether another member can open them: it must be the same there. */
  readonly form: string;
  /** undefined: an etcd's copy is the better way now. */
  open(): Promise<DatabaseImage | undefined>;
  /** Closes what is open, and opens no more. */
  stop(): void;
}

export interface DatabaseImage {
  /** Up to where it holds the log. */
  readonly metadata: SnapshotMetadata;
  readonly sizeBytes: number;
  /** Rejects when the image is closed meanwhile. */
  pieces(): AsyncIterable<Uint8Array>;
  /** May be called again. */
  close(): void;
}
