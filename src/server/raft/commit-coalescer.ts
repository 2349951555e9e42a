/**
 * Lets the leader piggyback a new commit index on the next entries, if entries usually follow soon. With sequential
 * puts this halves the messages per put, and on a busy machine the messages dominate latency. If writes are further
 * apart, the leader sends the commit index at once.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { Raft } from '#core/raft/raft.ts';

/** The longest delay of a commit index. Entries that follow a commit within this time count as "soon". */
const HOLD_MS = 1;
/** The weight of the newest sample in `#soonShare`, the moving average of commits that entries followed soon. */
const EWMA_WEIGHT = 1 / 16;
const SHARE_MIN = 0.5;

export interface CommitCoalescerDeps {
  readonly raft: Pick<Raft, 'commitHeld' | 'sendCommit' | 'holdsCommits'>;
  readonly clock: Clock;
  /** Called when Raft may have new messages to send. */
  readonly onChange: () => void;
}

export class CommitCoalescer {
  readonly #deps: CommitCoalescerDeps;
  /** The time of the first commit since the last entries; undefined if there has been none. */
  #committedAtMs: number | undefined;
  #soonShare = 0;
  #cancelTimer: (() => void) | undefined;

  constructor(deps: CommitCoalescerDeps) {
    this.#deps = deps;
  }

  /** Call after each Ready on a leader. */
  note(hasEntries: boolean, hasCommitted: boolean): void {
    const { clock, raft } = this.#deps;
    if (hasEntries && this.#committedAtMs !== undefined) {
      const isSoon = clock.monotonicMs() - this.#committedAtMs <= HOLD_MS;
      this.#soonShare += ((isSoon ? 1 : 0) - this.#soonShare) * EWMA_WEIGHT;
      raft.holdsCommits = this.#soonShare >= SHARE_MIN;
      this.#committedAtMs = undefined;
    }
    if (hasCommitted) this.#committedAtMs ??= clock.monotonicMs();
    if (raft.commitHeld > 0 && this.#cancelTimer === undefined) this.#arm(raft.commitHeld);
  }

  stop(): void {
    this.#cancelTimer?.();
  }

  #arm(commit: number): void {
    const { clock, raft, onChange } = this.#deps;
    this.#cancelTimer = clock.after(HOLD_MS, () => {
      this.#cancelTimer = undefined;
      if (raft.commitHeld === 0) return;
      // A newer commit index is being withheld, and it is not overdue yet.
      if (raft.commitHeld > commit) return this.#arm(raft.commitHeld);
      raft.sendCommit();
      onChange();
    });
  }
}
