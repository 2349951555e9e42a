/** Keeps the file `member/rejoining` in step with Raft. */
import type { Logger } from '#core/ports/logger.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { DataDirectory } from '../bootstrap/directory/data-directory.ts';

export interface RejoiningWatchDeps {
  readonly raft: Pick<Raft, 'id' | 'isCatchingUp' | 'lastIndex'>;
  readonly directory: Pick<DataDirectory, 'markRolledBack' | 'remove'>;
  readonly logger: Logger;
}

export class RejoiningWatch {
  readonly #deps: RejoiningWatchDeps;
  #isMarked: boolean;

  constructor(deps: RejoiningWatchDeps, isMarked: boolean) {
    this.#deps = deps;
    this.#isMarked = isMarked;
  }

  /** See RaftOptions.onRollback. */
  recordRollback(term: number): void {
    const { directory, logger, raft } = this.#deps;
    directory.markRolledBack(term);
    this.#isMarked = true;
    logger.warn(
      'the data directory was rolled back and lacks entries that this member acknowledged: it does not vote until it has caught up',
      { member: raft.id.toString(16), term, lastIndex: raft.lastIndex },
    );
  }

  /**
   * Removes the mark once the lost log is recovered and durable. Call after entries were applied or a snapshot was
   * stored, and periodically, because a member can catch up without either.
   */
  look(): void {
    const { raft, directory } = this.#deps;
    if (!this.#isMarked || raft.isCatchingUp) return;
    directory.remove('rejoining');
    this.#isMarked = false;
  }
}
