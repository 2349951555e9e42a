import { assert } from '../base/assert.ts';
import type { HardState } from '../gen/raftpb.ts';
import type { RaftLog } from './raft-log.ts';

interface Write {
  readonly sequence: number;
  /** The lowest index that this write or a later one replaces. Infinity if they hold only hard states. */
  replacesFrom: number;
  /** The term and commit index in the hard state after this write. */
  readonly term: number;
  readonly commit: number;
}

/**
 * Tracks which entries, term and commit index are on stable storage. Writes complete in order and are acknowledged
 * asynchronously.
 *
 * An entry is durable once its write is acknowledged and no write in flight replaces it. Tracking the acknowledged
 * (index, term) is not enough: an entry can be written, overwritten by another leader's entry, and written again.
 */
export class Durability {
  readonly #log: RaftLog;
  /** Writes in flight, ordered by sequence. The caller bounds their number. */
  readonly #inFlight: Write[] = [];
  #term: number;
  #commitStarted: number;

  constructor(log: RaftLog, term: number, commit: number) {
    this.#log = log;
    this.#term = term;
    this.#commitStarted = commit;
  }

  /** The term that survives a crash. */
  get term(): number {
    return this.#term;
  }

  /** The commit index that will be durable once all writes in flight have completed. */
  get commitStarted(): number {
    return this.#commitStarted;
  }

  /** The write replaces the log from `firstIndex` on. 0: it holds only a hard state. */
  started(sequence: number, firstIndex: number, { term, commit }: Pick<HardState, 'term' | 'commit'>): void {
    const replacesFrom = firstIndex > 0 ? firstIndex : Infinity;
    for (let at = this.#inFlight.length - 1; at >= 0; at--) {
      const earlier = this.#inFlight[at] as Write;
      if (earlier.replacesFrom <= replacesFrom) break;
      earlier.replacesFrom = replacesFrom;
    }
    this.#inFlight.push({ sequence, replacesFrom, term, commit });
    this.#commitStarted = commit;
  }

  /** Every write up to `sequence` is done. Does not scan the later ones: a slow disk has thousands in flight. */
  acknowledged(sequence: number): void {
    while ((this.#inFlight[0]?.sequence ?? Infinity) <= sequence) {
      const { term, commit } = this.#inFlight.shift() as Write;
      assert(term >= this.#term, 'terms written out of order', { term, durable: this.#term });
      this.#term = term;
      this.#log.setDurableCommit(commit);
    }
    this.#log.setDurable(Math.min(this.#log.offeredToPersist, (this.#inFlight[0]?.replacesFrom ?? Infinity) - 1));
  }
}
