/**
 * Detects that this member was cut off during a leader change: entries of a term commit although the member neither
 * campaigned in that term nor was asked for its vote (docs/internals/raft.md, "Retried proposals").
 */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import { NONE, type Ready } from '#core/raft/types.ts';

export class MissedElections {
  /** The terms whose election this member saw. Those up to #committedTerm are removed as it advances. */
  readonly #seenTerms = new Set<number>();
  #committedTerm = 0;
  #missedTerm = 0;

  /** Whether a term after `term` has committed entries, and this member missed its election. */
  hasAnyAfter(term: number): boolean {
    return this.#missedTerm > term;
  }

  /** The request counts, not the vote: a member in contact may refuse, or still follow the previous leader. */
  noteMessage({ type, term }: Message): void {
    if (type === MessageType.MsgVote) this.#seenTerms.add(term);
  }

  /** Call before the committed entries are applied. */
  noteReady({ hardState, committedEntries }: Ready): void {
    if (hardState !== undefined && hardState.vote !== NONE) this.#seenTerms.add(hardState.term);
    if ((committedEntries.at(-1)?.term ?? 0) <= this.#committedTerm) return;
    for (const { term } of committedEntries) {
      if (term > this.#committedTerm && !this.#seenTerms.has(term)) this.#missedTerm = term;
      this.#committedTerm = term;
    }
    for (const term of this.#seenTerms) if (term <= this.#committedTerm) this.#seenTerms.delete(term);
  }
}
