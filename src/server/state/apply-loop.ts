/** Applies committed entries in order, in slices, and answers whoever proposed them. */
import { assert } from '../../base/assert.ts';
import type { EtcdError } from '../../base/etcd-error.ts';
import { Queue } from '../../base/queue.ts';
import { WireError } from '../../base/wire.ts';
import type { AnyResponse, ApplyResult, EntryJob } from '../../apply/applier.ts';
import type { EntryOrigin } from '../../apply/auth-command.ts';
import { commandOf, entryId, type Command } from '../../apply/command.ts';
import { legacyCommandOf } from '../../apply/legacy-command.ts';
import { decodeInternalRaftRequest } from '../../gen/raft-internal.ts';
import { EntryType, type Entry } from '../../gen/raftpb.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Proposals, ReadEntry } from '../raft/proposals.ts';

/** How long applying may hold the loop before others get a turn. */
const SLICE_MS = 5;
/** Entries between two looks whether the write buffer is full. */
const ENTRIES_PER_LOOK = 32;
/** How long one slice of a large write may hold it. */
const LARGE_SLICE_MS = 3;
/** So much of a large write is done between two looks at the clock: some tenths of a millisecond. */
const LARGE_STEP_UNITS = 128;

export interface ApplyLoopDeps {
  readonly clock: Clock;
  readonly proposals: Proposals;
  /** How large writes are cut, where that is not a matter of time. */
  readonly slices?: FixedSlices | undefined;
}

/** What applies the entries, and who is told. It is made after the loop, because it knows the loop. */
export interface EntryHandler {
  /** A job where it takes several slices: its last step is part of the one in which the entry becomes applied. */
  readonly apply: (
    command: Command,
    nowMs: number,
    index: number,
    origin: EntryOrigin | undefined,
  ) => ApplyResult | EntryJob;
  readonly applyConfChange: (entry: Entry) => ConfChangeOutcome;
  /** The empty entry was applied that the leader of `term` began it with. */
  readonly onTermBegun: (term: number) => void;
  /** After a run of entries: the log may forget up to here, the flusher has work. */
  readonly onApplied: (index: number) => void;
  /** Applying has to wait, because the write buffer is full. */
  readonly isBlocked: () => boolean;
  /** How long it has to rest after what it has applied, because the write buffer fills; 0 for not at all. */
  readonly takeRestMs?: (() => number) | undefined;
  /** Calls back when the NOSPACE alarm is set. */
  readonly raiseNoSpace: () => Promise<void>;
  readonly applySeconds: (command: Command, seconds: number, success: boolean) => void;
  /** Sees every entry in the step in which it is applied, before anybody is answered. */
  readonly onEntry?: ((entry: Entry) => void) | undefined;
}

/** For tests, whose clock may stand still while something runs, and in which other things are to happen in between. */
export interface FixedSlices {
  readonly units: number;
  readonly pauseMs: number;
}

/** What became of a change of the members: refused where there is an error. */
export interface ConfChangeOutcome {
  /** The id of the proposal. */
  readonly id: bigint;
  readonly error: EtcdError | undefined;
}

/** An entry that is being carried out in slices: nothing of it is to be seen yet, and those behind it wait. */
interface LargeEntry {
  readonly entry: Entry;
  readonly job: EntryJob;
  readonly command: Command;
  /** The id of its proposal; 0n if there is none. */
  readonly id: bigint;
  readonly startMs: number;
}

interface IndexWaiter {
  readonly index: number;
  readonly done: () => void;
}

export class ApplyLoop {
  readonly #deps: ApplyLoopDeps;
  /** Undefined before the start. */
  #handler: EntryHandler | undefined;
  readonly #entries = new Queue<Entry>();
  /** In the order of their indexes. */
  readonly #waiters = new Queue<IndexWaiter>();
  #appliedIndex: number;
  #appliedTerm: number;
  #scheduled = false;
  /** Ends a rest early. */
  #cancelRest: (() => void) | undefined;
  #isStopped = false;
  /** The entry after #appliedIndex, while it is under way. */
  #large: LargeEntry | undefined;
  /** When the clock was looked at last. */
  #nowMs = 0;

  constructor(deps: ApplyLoopDeps, appliedIndex: number, appliedTerm: number) {
    this.#deps = deps;
    this.#appliedIndex = appliedIndex;
    this.#appliedTerm = appliedTerm;
  }

  /** Before the first entry comes. */
  start(handler: EntryHandler): void {
    this.#handler = handler;
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  get appliedTerm(): number {
    return this.#appliedTerm;
  }

  get backlog(): number {
    return this.#entries.size + (this.#large === undefined ? 0 : 1);
  }

  /** Whether an entry is being carried out in slices. */
  get isWithinEntry(): boolean {
    return this.#large !== undefined;
  }

  /** Takes committed entries, which follow those given before, and applies what fits into a slice. */
  push(entries: readonly Entry[]): void {
    for (const entry of entries) this.#entries.push(entry);
    if (!this.#scheduled) this.#slice();
  }

  /** Goes on after what it waited for has come. */
  resume(): void {
    if (this.#cancelRest !== undefined) {
      this.#cancelRest();
      this.#cancelRest = undefined;
      this.#scheduled = false;
    }
    if (!this.#scheduled) this.#slice();
  }

  /**
   * The state machine was replaced by a later one, which holds everything up to `index`. Nothing of what was pushed may be
   * waiting: see backlog.
   */
  restart(index: number, term: number): void {
    assert(this.backlog === 0 && index >= this.#appliedIndex, 'the state is replaced while entries are applied', {
      waiting: this.backlog,
      index,
      applied: this.#appliedIndex,
    });
    this.#appliedIndex = index;
    this.#appliedTerm = term;
    this.#running().onApplied(index);
    this.#wakeWaiters();
  }

  /** Applies nothing any more; the next start goes on where this one ends. What is under way leaves no trace, and is replayed whole. */
  stop(): void {
    this.#isStopped = true;
    this.#large?.job.close();
    this.#large = undefined;
  }

  /** Calls `done` once everything up to `index` is applied; at once if it is. Indexes must come in ascending order. */
  whenApplied(index: number, done: () => void): void {
    if (index <= this.#appliedIndex) done();
    else this.#waiters.push({ index, done });
  }

  #running(): EntryHandler {
    assert(this.#handler !== undefined, 'apply loop not started');
    return this.#handler;
  }

  #slice(): void {
    if (this.#isStopped || this.#handler === undefined) return;
    const { clock } = this.#deps;
    const { isBlocked, onApplied } = this.#handler;
    if (!this.#canGoOn(isBlocked)) return;
    const startMs = clock.monotonicMs();
    const before = this.#appliedIndex;
    this.#nowMs = startMs;
    for (let done = 1; !this.#isStopped && (this.#large !== undefined || this.#entries.size > 0); done++) {
      if (this.#large === undefined) this.#applyEntry(this.#entries.shift() as Entry);
      const isLarge = this.#large !== undefined;
      if (this.#large !== undefined && (!this.#canGoOn(isBlocked) || !this.#sliceLarge(this.#large))) break;
      if (this.#nowMs - startMs >= SLICE_MS) break;
      // One large write may fill the buffer by itself.
      if ((isLarge || done % ENTRIES_PER_LOOK === 0) && isBlocked()) break;
    }
    if (this.#appliedIndex > before) {
      onApplied(this.#appliedIndex);
      this.#wakeWaiters();
    }
    this.#scheduleNext();
  }

  #scheduleNext(): void {
    const { clock, slices } = this.#deps;
    const { isBlocked, takeRestMs } = this.#running();
    const restMs = this.#large === undefined ? (takeRestMs?.() ?? 0) : 0;
    const goOn = (): void => {
      this.#cancelRest = undefined;
      this.#scheduled = false;
      this.#slice();
    };
    // A rest is due even where nothing waits: what comes next would be applied at once.
    if (restMs > 0) this.#cancelRest = clock.after(restMs, goOn);
    else if (!this.#canGoOn(isBlocked)) return;
    else if (this.#large === undefined || slices === undefined) clock.soon(goOn);
    else clock.after(slices.pauseMs, goOn);
    this.#scheduled = true;
  }

  /** What is under way does not wait for the write buffer: it is none of its bytes yet. */
  #canGoOn(isBlocked: () => boolean): boolean {
    if (this.#large !== undefined) return this.#large.job.isBlocked?.() !== true;
    return this.#entries.size > 0 && !isBlocked();
  }

  /** Goes on with a large write for one slice; true when the entry is applied. */
  #sliceLarge({ entry, job, command, id, startMs }: LargeEntry): boolean {
    const { clock, slices } = this.#deps;
    const endMs = slices === undefined ? this.#nowMs + LARGE_SLICE_MS : -Infinity;
    do {
      if (job.step(slices?.units ?? LARGE_STEP_UNITS)) {
        // All of it is visible as of this step: nothing may come between that and the index.
        this.#large = undefined;
        this.#applied(entry);
        this.#answer(command, id, startMs, job.result());
        job.close();
        return true;
      }
      this.#nowMs = clock.monotonicMs();
    } while (this.#nowMs < endMs);
    return false;
  }

  #wakeWaiters(): void {
    for (;;) {
      const waiter = this.#waiters.peek();
      if (waiter === undefined || waiter.index > this.#appliedIndex) return;
      this.#waiters.shift();
      waiter.done();
    }
  }

  #applyEntry(entry: Entry): void {
    assert(entry.index === this.#appliedIndex + 1, 'a gap in the committed log', {
      applied: this.#appliedIndex,
      entry: entry.index,
    });
    if (entry.type !== EntryType.EntryNormal) this.#applyConfChange(entry);
    else if (entry.data.length > 0) this.#applyNormal(entry);
    if (this.#large === undefined) this.#applied(entry);
  }

  #applied(entry: Entry): void {
    const { onEntry, onTermBegun } = this.#running();
    onEntry?.(entry);
    this.#appliedIndex = entry.index;
    this.#appliedTerm = entry.term;
    if (entry.type === EntryType.EntryNormal && entry.data.length === 0) onTermBegun(entry.term);
  }

  #applyConfChange(entry: Entry): void {
    const { id, error } = this.#running().applyConfChange(entry);
    this.#deps.proposals.settle(id, undefined, error);
  }

  #applyNormal(entry: Entry): void {
    const { clock, proposals } = this.#deps;
    const { command, header, id } = proposals.entryOf(entry.data) ?? readEntry(entry.data);
    if (command === undefined) return;
    const startMs = clock.monotonicMs();
    const result = this.#running().apply(command, startMs, entry.index, header);
    if ('step' in result) this.#large = { entry, job: result, command, id, startMs };
    else this.#answer(command, id, startMs, result);
  }

  #answer(command: Command, id: bigint, startMs: number, { response, error, raisesNoSpace }: ApplyResult): void {
    const endMs = this.#deps.clock.monotonicMs();
    this.#nowMs = endMs;
    this.#running().applySeconds(command, (endMs - startMs) / 1000, isApplied(error));
    if (raisesNoSpace) this.#settleAfterAlarm(id, response, error);
    else this.#deps.proposals.settle(id, response, error, endMs);
  }

  /** The client learns that the space is used up only when the alarm keeps the next one out. */
  #settleAfterAlarm(id: bigint, response: AnyResponse | undefined, error: EtcdError | undefined): void {
    const { proposals } = this.#deps;
    void this.#running()
      .raiseNoSpace()
      .finally(() => proposals.settle(id, response, error));
  }
}

function readEntry(data: Uint8Array): ReadEntry {
  const entry = decodeRequest(data);
  if (entry === undefined) return { id: 0n, command: legacyCommandOf(data), header: undefined };
  return { id: entryId(entry), command: commandOf(entry), header: entry.header };
}

/** undefined for the bare requests of etcd's first API, which members up to 3.5 still put into the log. */
function decodeRequest(data: Uint8Array): ReturnType<typeof decodeInternalRaftRequest> | undefined {
  try {
    return decodeInternalRaftRequest(data);
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}

/** A compaction that came too late has nothing left to do: that is no failure to apply. */
function isApplied(error: EtcdError | undefined): boolean {
  return error === undefined || error.reason === 'Compacted';
}
