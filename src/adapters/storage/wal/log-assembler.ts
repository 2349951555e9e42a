import { EntryType, type Entry, type HardState } from '#core/gen/raftpb.ts';
import type { Snapshot as SnapshotMark } from '#core/gen/walpb.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';

/** Where the kept entries begin. */
export interface LogStart {
  readonly index: number;
  /** Undefined if no record read so far contains it. */
  readonly term: number | undefined;
  /** The log begins with a restored snapshot, whose data did not come out of the entries before it. */
  readonly isRestored?: boolean;
}

/** Bounds the memory for entries that the caller may not need. */
export interface KeptWindow {
  /** Entries up to this committed index may be dropped, oldest first. Default: the commit index in the log. */
  readonly through?: number | undefined;
  /** The limit for the data of all entries that are kept. */
  readonly bytesMax: number;
}

/**
 * Rebuilds the log from its records, in the order in which they were written:
 * - An entry replaces the entry with the same index and all later ones.
 * - A snapshot mark takes effect once the commit index reaches it. Until then, the member may have crashed between
 *   writing the mark and installing the snapshot.
 * - A mark that matches no entry of the log (a snapshot sent by the leader) replaces the log.
 * - So does the mark of a restored snapshot. It follows the bootstrap entries, which do not contain its data.
 *
 * Only entries after the start are kept. The start is either given or advances with each mark that takes effect.
 */
export class LogAssembler {
  readonly marks: SnapshotMark[] = [];
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  entries: Entry[] = [];
  /** The records hold every entry after this index, kept or not. */
  continuesFrom: number;

  /** Whether the start advances with each mark that takes effect. */
  readonly #startMoves: boolean;
  /**
   * Until a mark takes effect, the start is merely where the first file begins. Later records may still replace entries
   * before it.
   */
  #startProvisional: boolean;
  #start: LogStart;
  /** Index of the log's last entry, kept or not, or of the snapshot that replaced it. */
  #last: number;
  /** Marks that the commit index has not reached, in the order in which they were read. */
  #pending: SnapshotMark[] = [];
  readonly #window: KeptWindow | undefined;
  /** Approximate size of the entries' data. */
  #bytes = 0;

  /**
   * `from` is the start; if undefined, the newest effective mark is. `firstIndex` comes from the name of the first file
   * that is read. The earlier files end at `firstIndex - 1` and are not read.
   */
  constructor(from: number | undefined, firstIndex: number, window?: KeptWindow) {
    this.#window = window;
    this.#startMoves = from === undefined;
    this.#startProvisional = from === undefined;
    this.#last = Math.max(firstIndex - 1, 0);
    this.continuesFrom = this.#last;
    const index = from ?? this.#last;
    this.#start = { index, term: index === 0 ? 0 : undefined };
  }

  get start(): LogStart {
    return this.#start;
  }

  /** Whether a restart can begin at the start, that is, whether it was given or is a mark. */
  get hasStart(): boolean {
    return !this.#startProvisional;
  }

  get lastIndex(): number {
    return this.#last;
  }

  /**
   * Whether addEntry would keep an entry with this index. The records after a damage may begin beyond the start. Such
   * entries are of no use: either a later record replaces them all, or the log has a gap.
   */
  keeps(index: number): boolean {
    const start = this.#start.index;
    return this.#startProvisional || (index > start && Math.min(this.continuesFrom, index - 1) <= start);
  }

  /** Takes an entry that keeps() refused; its data is not needed. Returns what is wrong, if anything. */
  skipEntry(entry: Entry): string | undefined {
    const problem = this.#follow(entry);
    if (problem !== undefined) return problem;
    const { index, term } = entry;
    if (index === this.#start.index) this.#start = { index, term };
    this.#keepFrom(this.entries.length);
    return undefined;
  }

  /** Returns what is wrong, if anything. */
  addEntry(entry: Entry): string | undefined {
    const problem = this.#follow(entry);
    if (problem !== undefined) return problem;
    if (entry.index <= this.#start.index) this.#start = { index: entry.index - 1, term: undefined };
    const at = entry.index - this.#start.index - 1;
    if (at > this.entries.length) {
      return `entry ${entry.index} follows entry ${this.#start.index + this.entries.length}`;
    }
    if (at < this.entries.length) for (const { data } of this.entries.splice(at)) this.#bytes -= data.length;
    this.entries.push(entry);
    this.#bytes += entry.data.length;
    this.#trim();
    return undefined;
  }

  /** Returns what is wrong, if anything. */
  setState(state: HardState): string | undefined {
    const { term, commit } = this.hardState;
    if (state.term < term || state.commit < commit) {
      return `hard state with term ${state.term}, commit index ${state.commit} after term ${term}, commit index ${commit}`;
    }
    this.hardState = state;
    const reached = this.#pending.filter((mark) => mark.index <= state.commit);
    if (reached.length === 0) return undefined;
    this.#pending = this.#pending.filter((mark) => mark.index > state.commit);
    for (const mark of reached) this.#accept(mark);
    return undefined;
  }

  addMark(mark: SnapshotMark): void {
    if (mark.index <= this.hardState.commit) this.#accept(mark);
    else this.#pending.push(mark);
  }

  /**
   * Moves the log's end to the entry. The checksum does not cover a record's type, so a damaged hard state or mark can
   * be decoded as an entry. Its impossible field values reveal that.
   */
  #follow({ type, term, index }: Entry): string | undefined {
    if (index === 0 || type > EntryType.EntryConfChangeV2 || !Number.isSafeInteger(term)) {
      return `no entry has index ${index}, term ${term} and type ${type}`;
    }
    if (index <= this.hardState.commit) return `entry ${index} comes after commit index ${this.hardState.commit}`;
    // An entry that follows a mark, but not the entry that the log has there, shows that the mark has replaced the log.
    const replacing = this.#pending.findLast((mark) => mark.index === index - 1);
    if (replacing !== undefined && !this.#isOnPath(replacing)) {
      this.#pending = this.#pending.filter((mark) => mark !== replacing);
      this.#accept(replacing);
    }
    if (index > this.#last + 1) return `entry ${index} follows entry ${this.#last}`;
    this.#last = index;
    this.continuesFrom = Math.min(this.continuesFrom, index - 1);
    return undefined;
  }

  #accept(mark: SnapshotMark): void {
    this.marks.push(mark);
    if (this.#isRestored(mark) || !this.#isOnPath(mark)) this.#replaceBy(mark);
    else if (this.#startMoves) this.#dropThrough(mark);
  }

  /**
   * Whether the mark matches the log. Entries before the start are not kept; they are committed, so they are assumed to
   * match.
   */
  #isOnPath(mark: SnapshotMark): boolean {
    if (mark.index > this.#last) return false;
    const term = this.#termAt(mark.index);
    return term === undefined || term === mark.term;
  }

  /**
   * A restore writes the bootstrap entries, a vote in their term, and the mark. The vote identifies a restore: after a
   * normal bootstrap no member votes in that term, because the first election is for the next one.
   */
  #isRestored({ index }: SnapshotMark): boolean {
    const { term, vote, commit } = this.hardState;
    return term === BOOTSTRAP_TERM && vote !== 0n && index > 0 && index === commit && index === this.#last;
  }

  #replaceBy(mark: SnapshotMark): void {
    const isRestored = this.#isRestored(mark);
    this.#last = mark.index;
    this.continuesFrom = mark.index;
    if (mark.index < this.#start.index) return;
    this.#keepFrom(this.entries.length);
    this.#start = { index: mark.index, term: mark.term, ...(isRestored && { isRestored }) };
    this.#startProvisional = false;
  }

  #dropThrough(mark: SnapshotMark): void {
    const count = mark.index - this.#start.index;
    if (count < 0) {
      // The window has already dropped the mark's entry.
      if (mark.index >= this.continuesFrom) this.#startProvisional = false;
      return;
    }
    this.#keepFrom(count);
    this.#start = { index: mark.index, term: mark.term };
    this.#startProvisional = false;
  }

  #trim(): void {
    if (this.#window === undefined || this.#bytes <= this.#window.bytesMax) return;
    const { through = this.hardState.commit, bytesMax } = this.#window;
    let bytes = this.#bytes;
    let count = 0;
    let last: Entry | undefined;
    for (const entry of this.entries) {
      if (bytes <= bytesMax || entry.index > through) break;
      bytes -= entry.data.length;
      count++;
      last = entry;
    }
    if (last === undefined) return;
    this.#keepFrom(count);
    this.#start = { index: last.index, term: last.term };
  }

  /** Drops the first `count` entries. */
  #keepFrom(count: number): void {
    if (count === 0) return;
    for (const { data } of this.entries.splice(0, count)) this.#bytes -= data.length;
  }

  #termAt(index: number): number | undefined {
    const start = this.#start;
    return index === start.index ? start.term : this.entries[index - start.index - 1]?.term;
  }
}
