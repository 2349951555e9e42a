/** The terms of a complete check of a member's files. */

/** A check has three verdicts: sound (no finding), damaged and unreadable. */
export interface Finding {
  readonly file: 'database' | 'wal';
  /** One line. */
  readonly fault: string;
  /** A read or an open failed. Otherwise the file is damaged: its bytes fail a check, or it is truncated. */
  readonly isUnreadable?: boolean;
  /** All tables that the indexes derive from have passed verification. */
  readonly areRevisionsSound?: boolean;
}

export interface VerifyOptions {
  /** Default: no limit. */
  readonly bytesPerSecond?: number | undefined;
  /** Multiplies that rate for the database, which is pinned while it is read. Default: 1. */
  readonly speedUp?: number | undefined;
  /** The WAL to check after the database. It may be in use. Default: none. */
  readonly wal?: { readonly dir: string; readonly segmentBytes: number | undefined } | undefined;
}

/** A check in progress. */
export interface Verification {
  /** Resolves to the first finding, or to undefined if there is none. Rejects if the check did not complete. */
  readonly result: Promise<Finding | undefined>;
  /** Makes `result` reject soon. */
  cancel(): void;
  /** About how many bytes of pages later commits have taken while the check pins its own. 0 once it no longer does. */
  writtenBytes?(): number;
}
