/**
 * Rebuilds the log from its records, in the order in which they were written:
 * - An entry replaces the entry with the same index and all later ones.
 * - A snapshot mark takes effect once the commit index reaches it. Until then, the member may have crashed between
 *   writing the mark and installing the snapshot.
 * - A mark that matches no entry of the log (a snapshot sent by the leader) replaces the log.
 * - So does the mark of a restored snapshot. It follows the bootstrap entries, which do not contain its data.
 *
 * Every record is checked, but only the entries after the start stay in memory. The records may be damaged, so a method
 * that takes one returns what is wrong with it, or undefined.
 */
import { EntryType, type Entry, type HardState } from '#core/gen/raftpb.ts';
import type { Snapshot as SnapshotMark } from '#core/gen/walpb.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { KeptEntries, type LogStart } from './kept-entries.ts';

/** Bounds the memory for entries that the caller may not need. */
export interface KeptWindow {
  /** Entries up to this committed index may be dropped, oldest first. Default: the commit index in the log. */
  readonly through?: number | undefined;
  /** The limit for the data of all entries that are kept. */
  readonly bytesMax: number;
}

/**
 * Where the kept entries start. In each case, a mark that replaces the log or a full KeptWindow moves the start forward.
 * - `requested`: at the caller's index.
 * - `newest-mark`: at the newest mark that has taken effect.
 * - `first-file`: where the first file begins, until a mark takes effect. A later record may still replace entries before
 *   that, which moves the start back.
 */
type StartRule = 'requested' | 'newest-mark' | 'first-file';

export class LogAssembler {
  /** The marks that have taken effect. */
  readonly marks: SnapshotMark[] = [];
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  /** The index of the log's last entry, kept or not, or of the snapshot that replaced it. */
  lastIndex: number;
  /** The records hold every entry after this index, kept or not. */
  continuesFrom: number;

  readonly #kept: KeptEntries;
  readonly #window: KeptWindow;
  #startRule: StartRule;
  /** Marks that the commit index has not reached, in the order in which they were read. */
  #pendingMarks: SnapshotMark[] = [];

  /**
   * `from` is the start; if undefined, the newest effective mark is. `firstIndex` comes from the name of the first file
   * that is read. The earlier files end at `firstIndex - 1` and are not read.
   */
  constructor(from: number | undefined, firstIndex: number, window: KeptWindow) {
    this.#window = window;
    this.#startRule = from === undefined ? 'first-file' : 'requested';
    this.lastIndex = Math.max(firstIndex - 1, 0);
    this.continuesFrom = this.lastIndex;
    const index = from ?? this.lastIndex;
    this.#kept = new KeptEntries({ index, term: index === 0 ? 0 : undefined });
  }

  get start(): LogStart {
    return this.#kept.start;
  }

  get entries(): Entry[] {
    return this.#kept.entries;
  }

  /** Whether a restart can begin at the start, that is, whether it was requested or is a mark. */
  get hasStart(): boolean {
    return this.#startRule !== 'first-file';
  }

  /** Whether an entry with this index goes to addEntry(). Otherwise it goes to skipEntry(). */
  keeps(index: number): boolean {
    if (this.#startRule === 'first-file') return true;
    // The records after a damage may begin beyond the start. Such entries are of no use: either a later record replaces
    // them all, or the log has a gap. An entry that proves a mark is the exception, because the start moves to that mark.
    const reachesStart = Math.min(this.continuesFrom, index - 1) <= this.start.index;
    return index > this.start.index && (reachesStart || this.#replacingMark(index - 1) !== undefined);
  }

  addEntry(entry: Entry): string | undefined {
    const problem = this.#moveEndTo(entry);
    if (problem !== undefined) return problem;
    if (this.#kept.endsBefore(entry.index)) return `entry ${entry.index} follows entry ${this.#kept.lastIndex}`;
    this.#kept.put(entry);
    this.#kept.shrink(this.#window.bytesMax, this.#window.through ?? this.hardState.commit);
    return undefined;
  }

  /** The entry's data is not needed, but it still replaces the kept entries, and may supply the start's term. */
  skipEntry(entry: Entry): string | undefined {
    const problem = this.#moveEndTo(entry);
    if (problem !== undefined) return problem;
    const { index, term } = entry;
    this.#kept.reset(index === this.start.index ? { index, term } : this.start);
    return undefined;
  }

  setState(state: HardState): string | undefined {
    const { term, commit } = this.hardState;
    if (state.term < term || state.commit < commit) {
      return `hard state with term ${state.term}, commit index ${state.commit} after term ${term}, commit index ${commit}`;
    }
    this.hardState = state;
    const reached = this.#pendingMarks.filter((mark) => mark.index <= state.commit);
    if (reached.length === 0) return undefined;
    this.#pendingMarks = this.#pendingMarks.filter((mark) => mark.index > state.commit);
    for (const mark of reached) this.#applyMark(mark);
    return undefined;
  }

  addMark(mark: SnapshotMark): void {
    if (mark.index <= this.hardState.commit) this.#applyMark(mark);
    else this.#pendingMarks.push(mark);
  }

  /** Makes the entry the last one of the log, unless it cannot follow the records before it. */
  #moveEndTo({ type, term, index }: Entry): string | undefined {
    // The checksum does not cover a record's type, so a damaged hard state or mark can be decoded as an entry.
    if (index === 0 || type > EntryType.EntryConfChangeV2 || !Number.isSafeInteger(term)) {
      return `no entry has index ${index}, term ${term} and type ${type}`;
    }
    if (index <= this.hardState.commit) return `entry ${index} comes after commit index ${this.hardState.commit}`;
    this.#applyReplacingMark(index - 1);
    if (index > this.lastIndex + 1) return `entry ${index} follows entry ${this.lastIndex}`;
    this.lastIndex = index;
    this.continuesFrom = Math.min(this.continuesFrom, index - 1);
    return undefined;
  }

  /** An entry follows `index`. If a pending mark there does not match the log, the entry proves that it has replaced it. */
  #replacingMark(index: number): SnapshotMark | undefined {
    const mark = this.#pendingMarks.findLast((pending) => pending.index === index);
    return mark === undefined || this.#matchesLog(mark) ? undefined : mark;
  }

  #applyReplacingMark(index: number): void {
    const mark = this.#replacingMark(index);
    if (mark === undefined) return;
    this.#pendingMarks = this.#pendingMarks.filter((pending) => pending !== mark);
    this.#applyMark(mark);
  }

  #applyMark(mark: SnapshotMark): void {
    this.marks.push(mark);
    if (this.#isRestored(mark) || !this.#matchesLog(mark)) this.#replaceLog(mark);
    else if (this.#startRule !== 'requested') this.#advanceStart(mark);
  }

  /** Entries before the start are not kept. They are committed, so they are assumed to match. */
  #matchesLog(mark: SnapshotMark): boolean {
    if (mark.index > this.lastIndex) return false;
    const term = this.#kept.termAt(mark.index);
    return term === undefined || term === mark.term;
  }

  /**
   * A restore writes the bootstrap entries, a vote in their term, and the mark. The vote identifies a restore: after a
   * normal bootstrap no member votes in that term, because the first election is for the next one.
   */
  #isRestored({ index }: SnapshotMark): boolean {
    const { term, vote, commit } = this.hardState;
    return term === BOOTSTRAP_TERM && vote !== 0n && index > 0 && index === commit && index === this.lastIndex;
  }

  #replaceLog(mark: SnapshotMark): void {
    const isRestored = this.#isRestored(mark);
    this.lastIndex = mark.index;
    this.continuesFrom = mark.index;
    if (mark.index < this.start.index) return;
    this.#kept.reset({ index: mark.index, term: mark.term, ...(isRestored && { isRestored }) });
    if (this.#startRule === 'first-file') this.#startRule = 'newest-mark';
  }

  #advanceStart(mark: SnapshotMark): void {
    const isAhead = mark.index >= this.start.index;
    if (isAhead) this.#kept.dropThrough(mark);
    // A mark behind the start counts too if the records continue from it: only the window has dropped its entry.
    if (isAhead || mark.index >= this.continuesFrom) this.#startRule = 'newest-mark';
  }
}
