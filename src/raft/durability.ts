import { assert } from '../base/assert.ts';
import type { HardState } from '../gen/raftpb.ts';
import type { RaftLog } from './raft-log.ts';

interface Write {
  readonly sequence: number;
  /** The first index written. The write replaces the log from there on. 0 if it holds only a hard state. */
  readonly firstIndex: number;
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
  #inFlight: Write[] = [];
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

  started(sequence: number, firstIndex: number, { term, commit }: Pick<HardState, 'term' | 'commit'>): void {
    this.#inFlight.push({ sequence, firstIndex, term, commit });
    this.#commitStarted = commit;
  }

  /** Every write up to `sequence` is done. */
  acknowledged(sequence: number): void {
    for (const { term, commit } of this.#inFlight.filter((write) => write.sequence <= sequence)) {
      assert(term >= this.#term, 'terms written out of order', { term, durable: this.#term });
      this.#term = term;
      this.#log.setDurableCommit(commit);
    }
    this.#inFlight = this.#inFlight.filter((write) => write.sequence > sequence);
    let durable = this.#log.offeredToPersist;
    for (const { firstIndex } of this.#inFlight) {
      if (firstIndex > 0) durable = Math.min(durable, firstIndex - 1);
    }
    this.#log.setDurable(durable);
  }
}
