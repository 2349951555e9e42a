/** One member's log as written to its disk, and how much of it is durable. */
import type { MemberState } from '#member/bootstrap/member-state.ts';
import { EntryType, type Entry, type HardState } from '#core/gen/raftpb.ts';
import type { SnapshotMarkInit } from '#server/raft/durable-log.ts';
import { require } from '../world/violation.ts';

interface Write {
  /** The write replaces all entries from this index on. Infinity if it has no entries. */
  readonly firstIndex: number;
}

export class DiskLog {
  /** Entries up to and including `start` are compacted. */
  #start: number;
  #startTerm: number;
  /** The terms of the entries after `start`. */
  readonly #terms: number[] = [];
  #confChanges: number[] = [];
  #underWay: Write[] = [];
  #term: number;
  /** Durable votes, by term. */
  readonly #votes = new Map<number, bigint>();

  /** Starts from the state that a process read from its disk. */
  constructor({ logStart, entries, hardState }: Pick<MemberState, 'logStart' | 'entries' | 'hardState'>) {
    this.#start = logStart.index;
    this.#startTerm = logStart.term;
    this.#push(entries);
    this.#term = hardState.term;
    if (hardState.vote !== 0n) this.#votes.set(hardState.term, hardState.vote);
  }

  get lastIndex(): number {
    return this.#start + this.#terms.length;
  }

  /** Everything up to here survives a crash. */
  get durableIndex(): number {
    return Math.min(this.lastIndex, ...this.#underWay.map(({ firstIndex }) => firstIndex - 1));
  }

  termAt(index: number): number | undefined {
    return index === this.#start ? this.#startTerm : this.#terms[index - this.#start - 1];
  }

  holds(index: number, term: number): boolean {
    return index <= this.durableIndex && (index <= this.#start || this.termAt(index) === term);
  }

  /** Whether the vote is durable, so that the member can never vote differently in that term. */
  hasVoted(term: number, candidate: bigint): boolean {
    return this.#term > term || this.#votes.get(term) === candidate;
  }

  /** The index of the last conf change before an index, or 0. */
  lastConfChangeBefore(index: number): number {
    return this.#confChanges.findLast((at) => at < index) ?? 0;
  }

  /** Call the returned function when the write is durable. */
  append(hardState: HardState | undefined, entries: readonly Entry[]): () => void {
    const write = { firstIndex: entries[0]?.index ?? Infinity };
    this.#underWay.push(write);
    if (entries.length > 0) {
      this.#terms.length = write.firstIndex - this.#start - 1;
      this.#confChanges = this.#confChanges.filter((index) => index < write.firstIndex);
      this.#push(entries);
    }
    return () => {
      this.#underWay = this.#underWay.filter((other) => other !== write);
      if (hardState === undefined) return;
      this.#term = hardState.term;
      if (hardState.vote !== 0n) this.#votes.set(hardState.term, hardState.vote);
    };
  }

  /**
   * A leader's snapshot mark that does not match the log replaces the entire log. Call the returned function once it
   * has.
   */
  mark({ index, term }: SnapshotMarkInit): (() => void) | undefined {
    if (index <= this.#start || this.termAt(index) === term) return undefined;
    const write = { firstIndex: index };
    this.#underWay.push(write);
    this.#start = index;
    this.#startTerm = term;
    this.#terms.length = 0;
    this.#confChanges = [];
    return () => {
      this.#underWay = this.#underWay.filter((other) => other !== write);
    };
  }

  /** Everything that was durable must be in the log that the next process reads. */
  requireKept(name: string, next: DiskLog): void {
    // A leader's snapshot that conflicts with this log replaces all of it.
    const known = this.termAt(next.#start);
    const end = known === undefined || known === next.#startTerm ? this.durableIndex : 0;
    for (let index = Math.max(this.#start, next.#start) + 1; index <= end; index++) {
      const [was, is] = [this.termAt(index), next.termAt(index)];
      require(was === is, 'durable entry lost', () =>
        `${name} reads entry ${index} with term ${is}, but it was written with term ${was}`);
    }
    require(next.#term >= this.#term, 'durable term lost', () =>
      `${name} reads term ${next.#term}, but had stored ${this.#term}`);
    const [was, is] = [this.#votes.get(next.#term), next.#votes.get(next.#term)];
    require(was === undefined || was === is, 'durable vote lost', () =>
      `${name} reads vote ${is}, but had stored ${was}`);
  }

  #push(entries: readonly Entry[]): void {
    for (const { index, term, type } of entries) {
      this.#terms.push(term);
      if (type !== EntryType.EntryNormal) this.#confChanges.push(index);
    }
  }
}
