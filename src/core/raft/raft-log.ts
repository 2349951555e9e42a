import { assert, must } from '../base/assert.ts';
import type { Entry } from '../gen/raftpb.ts';
import { isConfChangeEntry } from './conf-change.ts';
import { Inflights } from './inflights.ts';
import type { InitialState, LogPosition } from './types.ts';

/** Type, term, index and the two length prefixes of an encoded entry take at most this much in practice. */
const ENTRY_OVERHEAD_BYTES = 24;

/** Memory overhead of an entry in addition to its payload, measured with Node 24. */
const ENTRY_MEMORY_BYTES = 400;

/** Limit on the memory of entries that are applied and not yet durable. At the limit, applying waits for the disk. */
const UNSYNCED_BYTES_MAX = 64 * 1024 ** 2;

/** Whether a log that ends at `a` is at least as up to date as one that ends at `b` (paper §5.4.1). */
export function isAtOrAfter(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index);
}

/** The approximate encoded size of an entry, for size limits. */
export function entrySize(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

export function payloadBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}

/**
 * The in-memory window of the Raft log: all entries after `snapshot`, which represents the compacted prefix.
 *
 * Invariants:
 *   snapshot.index <= committed <= lastIndex
 *   applied <= offeredToApply <= committed; offeredToApply may pass durable (see #mayApplyUnsynced)
 *   durable <= offeredToPersist <= lastIndex
 *   snapshot.index <= applied, except while a snapshot from the leader waits to be installed
 */
export class RaftLog {
  #snapshot: LogPosition;
  /** #entries[i].index === #snapshot.index + 1 + i, terms never decrease. */
  #entries: Entry[];
  #bytes = 0;
  #committed: number;
  /** The commit index on stable storage. After a crash the commit index is at least this. */
  #durableCommit: number;
  /** The index of the last configuration change that committed since this object was created; 0 if none. */
  #committedChange = 0;
  #applied: number;
  #offeredToApply: number;
  #offeredToPersist: number;
  #durable: number;
  /** Payload offered for apply and not applied. */
  #applyingBytes = 0;
  /** The batches that were offered for apply and are not durable yet. */
  readonly #unsynced = new Inflights(Infinity, UNSYNCED_BYTES_MAX);
  /** See syncBeforeApply(). */
  #syncFirstIndex = 0;
  /** See InitialState.isRestored. Cleared once the window no longer starts at the restored snapshot. */
  #isRestored: boolean;
  /** Whether the window starts with a snapshot that the state machine does not have yet. */
  #awaitsSnapshot = false;

  constructor(initial: InitialState) {
    const { snapshot, entries, hardState, applied, awaitsSnapshot = false } = initial;
    this.#snapshot = { index: snapshot.index, term: snapshot.term };
    this.#isRestored = initial.isRestored === true;
    this.#entries = [];
    this.#committed = snapshot.index;
    this.#applied = applied;
    this.#offeredToApply = applied;
    this.#offeredToPersist = snapshot.index;
    this.#durable = snapshot.index;
    this.#push(entries);
    this.#offeredToPersist = this.lastIndex;
    this.#durable = this.lastIndex;
    // The hard state's commit index is not synced by itself, so a snapshot or the state machine can be ahead of it.
    this.#committed = Math.max(hardState.commit, snapshot.index, applied);
    this.#durableCommit = this.#committed;
    this.#awaitsSnapshot = awaitsSnapshot && (applied < snapshot.index || applied === 0);
    assert(this.#committed <= this.lastIndex, 'the log ends before the commit index', {
      commit: this.#committed,
      lastIndex: this.lastIndex,
    });
    assert(snapshot.index <= applied || this.#awaitsSnapshot, 'the state machine is behind the log', {
      applied,
      snapshot: snapshot.index,
    });
  }

  get snapshot(): LogPosition {
    return this.#snapshot;
  }

  /** The first index in the window, whether or not there is an entry. */
  get firstIndex(): number {
    return this.#snapshot.index + 1;
  }

  get lastIndex(): number {
    return this.#snapshot.index + this.#entries.length;
  }

  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#snapshot.term;
  }

  get committed(): number {
    return this.#committed;
  }

  get committedChange(): number {
    return this.#committedChange;
  }

  /**
   * Whether a configuration change is committed but the commit index is not durable yet. Meanwhile this member neither
   * applies the change nor sends messages. A removed member exits once it learns of its removal. If this member then
   * forgot the commit in a crash, it could need that member's vote to commit the change again.
   */
  get hidesChange(): boolean {
    return this.#committedChange > this.#durableCommit;
  }

  get applied(): number {
    return this.#applied;
  }

  /** Everything up to here is on stable storage. */
  get durable(): number {
    return this.#durable;
  }

  get offeredToPersist(): number {
    return this.#offeredToPersist;
  }

  get awaitsSnapshot(): boolean {
    return this.#awaitsSnapshot;
  }

  /** Payload of the window. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The approximate memory use of the window. */
  get memoryBytes(): number {
    return this.#bytes + this.#entries.length * ENTRY_MEMORY_BYTES;
  }

  /** Undefined before the window (other than the snapshot's own index) and after the last entry. */
  termAt(index: number): number | undefined {
    if (index === this.#snapshot.index) return this.#snapshot.term;
    return this.#entries[index - this.firstIndex]?.term;
  }

  /**
   * The `logTerm` for a MsgApp whose previous index is `index`; undefined if the follower needs a snapshot instead.
   *
   * A follower can hold the entry at a restored snapshot's index without holding the restored data, so it gets a
   * snapshot. Until a later entry is applied there is no snapshot that it would accept. During that time PeerAdmission
   * must verify each peer's data (docs/internals/raft.md, "Restored clusters").
   */
  termToFollow(index: number): number | undefined {
    return this.#isRestored && index === this.#snapshot.index && this.#applied > index ? undefined : this.termAt(index);
  }

  holds(index: number, term: number): boolean {
    return this.termAt(index) === term;
  }

  /** Whether a log that ends at (index, term) has everything this one could have committed (paper §5.4.1). */
  isUpToDate(index: number, term: number): boolean {
    return isAtOrAfter({ index, term }, { index: this.lastIndex, term: this.lastTerm });
  }

  /** Entries from `from` up to `to`, as many as fit in `bytesMax` but at least one. `from` is in the window. */
  slice(from: number, to: number, bytesMax: number): Entry[] {
    assert(from >= this.firstIndex && to <= this.lastIndex, 'slice outside of the log', {
      from,
      to,
      firstIndex: this.firstIndex,
      lastIndex: this.lastIndex,
    });
    const start = from - this.firstIndex;
    const stop = to + 1 - this.firstIndex;
    let size = 0;
    let end = start;
    while (end < stop) {
      size += entrySize(this.#entries[end] as Entry);
      if (size > bytesMax && end > start) break;
      end++;
    }
    return this.#entries.slice(start, end);
  }

  /** Adds a leader's own entries after the last one. */
  append(entries: readonly Entry[]): void {
    this.#push(entries);
  }

  /**
   * A follower's append (paper §5.3). If this log holds `previous`, appends `entries`, truncating any conflicting
   * suffix, and returns the last index now known to match the leader's log. Otherwise returns undefined.
   */
  merge(previous: LogPosition, entries: readonly Entry[]): number | undefined {
    if (!this.holds(previous.index, previous.term)) return undefined;
    let known = 0;
    while (known < entries.length) {
      const entry = entries[known] as Entry;
      if (!this.holds(entry.index, entry.term)) break;
      known++;
    }
    if (known < entries.length) {
      const fresh = entries.slice(known);
      this.#truncateFrom(must(fresh[0], 'first entry').index);
      this.#push(fresh);
    }
    return previous.index + entries.length;
  }

  /**
   * The highest index up to `index` whose term is at most `term`. This is the last index at which this log can match a
   * log that holds (index, term). The returned term is undefined if the index lies before the window.
   */
  highestNotAbove(index: number, term: number): { index: number; term: number | undefined } {
    let at = Math.min(index, this.lastIndex);
    for (;;) {
      const own = this.termAt(at);
      if (own === undefined || own <= term) return { index: at, term: own };
      at--;
    }
  }

  commitTo(index: number): boolean {
    if (index <= this.#committed) return false;
    assert(index <= this.lastIndex, 'commit beyond the end of the log: was it truncated or lost?', {
      commit: index,
      lastIndex: this.lastIndex,
    });
    for (let at = this.#committed + 1; at <= index; at++) {
      if (isConfChangeEntry(must(this.#entries[at - this.firstIndex], 'committed entry'))) this.#committedChange = at;
    }
    this.#committed = index;
    return true;
  }

  /** Returns the entries that have not been offered for persisting yet, and marks them as offered. */
  takeUnpersisted(): Entry[] {
    const from = Math.max(this.#offeredToPersist, this.#snapshot.index) + 1;
    this.#offeredToPersist = this.lastIndex;
    return from > this.lastIndex ? [] : this.#entries.slice(from - this.firstIndex);
  }

  get hasUnpersisted(): boolean {
    return this.#offeredToPersist < this.lastIndex;
  }

  /** Records that the log is durable up to `index`. Later entries may still be in flight. */
  setDurable(index: number): void {
    if (index < this.#snapshot.index) return; // stale: a snapshot is about to replace that log
    this.#durable = Math.min(index, this.#offeredToPersist);
    this.#unsynced.freeTo(this.#durable);
  }

  /** The entries that the log holds now are applied only once they are durable. */
  syncBeforeApply(): void {
    this.#syncFirstIndex = this.lastIndex;
  }

  setDurableCommit(index: number): void {
    this.#durableCommit = Math.max(this.#durableCommit, index);
  }

  /**
   * Returns the next entries to apply. `bytesMax` limits this batch; `applyingBytesMax` limits all entries that are
   * offered but not yet applied.
   */
  takeCommitted(bytesMax: number, applyingBytesMax: number): Entry[] {
    if (!this.hasCommitted(applyingBytesMax)) return [];
    const limitBytes = Math.max(1, Math.min(bytesMax, applyingBytesMax - this.#applyingBytes));
    const entries = this.slice(this.#offeredToApply + 1, this.#appliable(), limitBytes);
    this.#offeredToApply += entries.length;
    for (const entry of entries) this.#applyingBytes += entrySize(entry);
    if (this.#offeredToApply > this.#durable) {
      this.#unsynced.add(this.#offeredToApply, payloadBytes(entries) + entries.length * ENTRY_MEMORY_BYTES);
    }
    return entries;
  }

  hasCommitted(applyingBytesMax: number): boolean {
    return this.#offeredToApply < this.#appliable() && this.#applyingBytes < applyingBytesMax;
  }

  /** Entries that are committed, and whose effect this member does not have yet. */
  committedUnapplied(): readonly Entry[] {
    const from = Math.max(this.#applied, this.#snapshot.index) + 1;
    return this.#entries.slice(from - this.firstIndex, this.#committed + 1 - this.firstIndex);
  }

  /** The membership changes among the unapplied entries in memory. They need not be committed. */
  unappliedChanges(): Entry[] {
    return this.#entries.slice(Math.max(0, this.#applied + 1 - this.firstIndex)).filter(isConfChangeEntry);
  }

  setApplied(index: number): void {
    assert(index >= this.#applied && index <= this.#offeredToApply, 'applied what was not offered', {
      index,
      applied: this.#applied,
      offered: this.#offeredToApply,
    });
    // While a snapshot waits to be installed, the entries being applied are gone from the window.
    for (let at = this.#applied + 1; at <= index && !this.#awaitsSnapshot; at++) {
      this.#applyingBytes -= entrySize(must(this.#entries[at - this.firstIndex], 'applied entry'));
    }
    this.#applied = index;
  }

  /** The last index that may be dropped from memory: see Raft.compactLog(). */
  get compactable(): number {
    return Math.min(this.#awaitsSnapshot ? this.#committed : this.#applied, this.#durable);
  }

  /** Drops the entries up to `index`, which is not beyond `compactable`, from memory. */
  compactTo(index: number): void {
    if (index <= this.#snapshot.index) return;
    assert(index <= this.compactable, 'compaction beyond the applied index', { index, compactable: this.compactable });
    const term = must(this.termAt(index), 'term at the compaction index');
    const dropped = index - this.#snapshot.index;
    for (let i = 0; i < dropped; i++) this.#bytes -= (this.#entries[i] as Entry).data.length;
    this.#entries = this.#entries.slice(dropped);
    this.#snapshot = { index, term };
    this.#isRestored = false;
  }

  /** Replaces the log with a leader's snapshot. No entries are offered for apply until it is installed. */
  restore(snapshot: LogPosition): void {
    assert(snapshot.index > this.#committed, 'snapshot behind the commit index', {
      snapshot: snapshot.index,
      commit: this.#committed,
    });
    this.#snapshot = snapshot;
    this.#isRestored = false;
    this.#entries = [];
    this.#bytes = 0;
    this.#committed = snapshot.index;
    this.#offeredToPersist = snapshot.index - 1;
    this.#durable = Math.min(this.#durable, snapshot.index - 1);
    this.#awaitsSnapshot = true;
  }

  /**
   * Records that the state machine holds everything up to `index`. That is an earlier snapshot, the awaited snapshot,
   * or the awaited snapshot plus later entries that were replayed from disk.
   */
  snapshotInstalled(index: number): void {
    assert(this.#awaitsSnapshot && index >= this.#applied && index <= this.#snapshot.index, 'no such snapshot', {
      index,
      applied: this.#applied,
      snapshot: this.#snapshot.index,
    });
    this.#applied = index;
    this.#offeredToApply = Math.max(this.#offeredToApply, index);
    // Still waiting: the leader has sent a newer snapshot, or compacted entries must be replayed from disk first.
    if (index < this.#snapshot.index) return;
    assert(index <= this.#durable, 'snapshot installed before it was durable', { index, durable: this.#durable });
    this.#awaitsSnapshot = false;
    this.#applyingBytes = 0;
  }

  #appliable(): number {
    if (this.#awaitsSnapshot) return 0;
    const committed = this.hidesChange ? this.#durableCommit : this.#committed;
    return this.#mayApplyUnsynced() ? committed : Math.min(committed, this.#durable);
  }

  /**
   * A committed entry is durable on a quorum, so applying it need not wait for this disk. It does wait until the disk has
   * an entry of the log's last term. The log on disk is then a prefix of this one, and records that a leader was followed.
   */
  #mayApplyUnsynced(): boolean {
    return this.holds(this.#durable, this.lastTerm) && this.#durable >= this.#syncFirstIndex && !this.#unsynced.full;
  }

  #push(entries: readonly Entry[]): void {
    let index = this.lastIndex;
    let term = this.lastTerm;
    for (const entry of entries) {
      assert(entry.index === index + 1 && entry.term >= term, 'entry does not follow the log', {
        index: entry.index,
        term: entry.term,
        lastIndex: index,
        lastTerm: term,
      });
      this.#entries.push(entry);
      this.#bytes += entry.data.length;
      index = entry.index;
      term = entry.term;
    }
  }

  #truncateFrom(index: number): void {
    assert(index > this.#committed, 'a committed entry conflicts with the leader', {
      index,
      committed: this.#committed,
    });
    const kept = index - this.firstIndex;
    for (let i = kept; i < this.#entries.length; i++) this.#bytes -= (this.#entries[i] as Entry).data.length;
    this.#entries.length = Math.min(kept, this.#entries.length);
    this.#offeredToPersist = Math.min(this.#offeredToPersist, index - 1);
    this.#durable = Math.min(this.#durable, index - 1);
  }
}
