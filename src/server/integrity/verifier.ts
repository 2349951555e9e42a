/** Complete checks of a member's files. They read without the memory map, so that damage cannot kill the process. */
import type { StoredBackend } from '#core/mvcc/backend.ts';
import type { Finding, Verification, VerifyOptions } from '#core/ports/verifier.ts';

export interface Verifier {
  /**
   * Replaces a damaged meta page of a closed database with the other one, and with `skipsUnreadable` also an unreadable
   * one. Returns whether it did.
   */
  restoreMetaPage(path: string, skipsUnreadable?: boolean): boolean;
  /** Checks a closed database. Resolves to the first finding, if any. Rejects soon after an abort. */
  verifyFile(path: string, signal?: AbortSignal): Promise<Finding | undefined>;
  /**
   * Checks the backend's newest commit, which stays pinned until the database has been read. undefined: that is not
   * possible at this instant.
   */
  begin(backend: StoredBackend, options: VerifyOptions): Verification | undefined;
}
