/**
 * The unreadable markers that a start does without once its retries are used up. A member with sound data can rebuild
 * them, and `origin`, `given-up` and `backup-history` only inform the backup or a later recovery.
 *
 * Invariant: a skipped `peers` never means that there are no peers. A step that needs the list fails instead.
 */
import { isReadFailure } from '#core/base/read-failure.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Logger } from '#core/ports/logger.ts';
import { NO_AGREEMENT } from '#server/integrity/baselines.ts';
import type { DataDirectory } from './data-directory.ts';
import type { MarkerName } from './markers.ts';

const REBUILDABLE: readonly MarkerName[] = ['peers', 'agreement', 'running', 'origin', 'givenUp', 'backupHistory'];

export class SkippedMarkers {
  readonly #directory: DataDirectory;
  readonly #failures = new Map<MarkerName, unknown>();

  constructor(directory: DataDirectory) {
    this.#directory = directory;
  }

  get names(): MarkerName[] {
    return [...this.#failures.keys()];
  }

  has(name: MarkerName): boolean {
    return this.#failures.has(name);
  }

  skipUnreadable(): void {
    for (const name of REBUILDABLE) {
      try {
        this.#directory.read(name);
      } catch (error) {
        if (!isReadFailure(error)) throw error;
        this.#failures.set(name, error);
      }
    }
  }

  /** If `peers` is skipped: the read failure that ends a start which needs the list. */
  get peersFailure(): Error | undefined {
    if (!this.has('peers')) return undefined;
    const cause = this.#failures.get('peers');
    return new Error(`member/peers is needed to recover this member's data: ${messageOf(cause)}`, { cause });
  }

  /** Call once the database and the log are open. KnownPeers and RunMark rewrite their own markers. */
  accept(logger: Logger): void {
    // The old baselines must not become readable again after a snapshot has replaced the state.
    if (this.has('agreement')) this.#directory.write('agreement', NO_AGREEMENT);
    for (const [marker, error] of this.#failures)
      logger.warn('starting without an unreadable marker file', { marker, error: messageOf(error) });
  }
}
