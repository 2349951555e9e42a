import { assert } from '#core/base/assert.ts';
import type { Entry } from '#core/gen/raftpb.ts';

/** The position just before the kept entries. */
export interface LogStart {
  readonly index: number;
  /** Undefined if no record read so far contains it. */
  readonly term: number | undefined;
  /** The log begins with a restored snapshot, whose data did not come out of the entries before it. */
  readonly isRestored?: boolean;
}

/** The part of a log that its reader holds in memory. Invariant: the entries follow the start without a gap. */
export class KeptEntries {
  readonly entries: Entry[] = [];
  #start: LogStart;
  /** The size of the entries' data. */
  #bytes = 0;

  constructor(start: LogStart) {
    this.#start = start;
  }

  get start(): LogStart {
    return this.#start;
  }

  /** The index of the last entry, or of the start if there is none. */
  get lastIndex(): number {
    return this.#start.index + this.entries.length;
  }

  /** Undefined if the entry is not kept. */
  termAt(index: number): number | undefined {
    const start = this.#start;
    return index === start.index ? start.term : this.entries[index - start.index - 1]?.term;
  }

  /** Whether an entry with this index would leave a gap. */
  endsBefore(index: number): boolean {
    return index - this.#start.index - 1 > this.entries.length;
  }

  /** Adds the entry in place of the one with its index and all later ones. */
  put(entry: Entry): void {
    const { index } = entry;
    assert(!this.endsBefore(index), 'a kept entry leaves a gap', { index, last: this.lastIndex });
    if (index <= this.#start.index) this.reset({ index: index - 1, term: undefined });
    const at = index - this.#start.index - 1;
    if (at < this.entries.length) this.#remove(at, Infinity);
    this.entries.push(entry);
    this.#bytes += entry.data.length;
  }

  /** Drops all entries. */
  reset(start: LogStart = this.#start): void {
    if (this.entries.length > 0) this.#remove(0, Infinity);
    this.#start = start;
  }

  /** Drops the entries up to and including this one, which becomes the start. */
  dropThrough({ index, term }: Pick<Entry, 'index' | 'term'>): void {
    assert(index >= this.#start.index, 'the kept entries begin later', { index, start: this.#start.index });
    this.#remove(0, index - this.#start.index);
    this.#start = { index, term };
  }

  /** Drops the oldest entries until the rest fit into `bytesMax`, but none after index `through`. */
  shrink(bytesMax: number, through: number): void {
    let bytes = this.#bytes;
    let lastDropped: Entry | undefined;
    for (const entry of this.entries) {
      if (bytes <= bytesMax || entry.index > through) break;
      bytes -= entry.data.length;
      lastDropped = entry;
    }
    if (lastDropped !== undefined) this.dropThrough(lastDropped);
  }

  #remove(at: number, count: number): void {
    for (const { data } of this.entries.splice(at, count)) this.#bytes -= data.length;
  }
}
