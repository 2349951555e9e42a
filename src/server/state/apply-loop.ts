/** Applies committed entries in order, in time slices, and settles their proposals. */
import Denque from 'denque';
import { assert } from '#core/base/assert.ts';
import type { EtcdError } from '#core/base/etcd-error.ts';
import type { AnyResponse, ApplyResult, EntryJob } from '#core/apply/applier.ts';
import type { EntryOrigin } from '#core/apply/auth-command.ts';
import type { Command } from '#core/apply/command.ts';
import { ResponseDropped, type ResponseMemory } from '#core/apply/response-memory.ts';
import { EntryType, type Entry } from '#core/gen/raftpb.ts';
import type { Clock } from '#core/ports/clock.ts';
import { TimeBudget } from '#core/ports/time-budget.ts';
import type { Proposals } from '../raft/proposals.ts';
import type { Prefetcher } from './prefetcher.ts';
import { readEntry } from './read-entry.ts';

/** A large write gains nothing from a longer slice, because it sends no response until its end. */
const LARGE_SLICE_MS = 3;
/** Work units of a large write between two clock readings: a few tenths of a millisecond. */
const LARGE_STEP_UNITS = 128;

export interface ApplyLoopDeps {
  readonly clock: Clock;
  readonly proposals: Proposals;
  /** Default: a budget of its own. */
  readonly time?: TimeBudget | undefined;
  /** Slices large writes by work units instead of by time. */
  readonly slices?: FixedSlices | undefined;
  /** Receives an exception of applying, after which the loop has stopped. Default: it is thrown. */
  readonly onUncaught?: ((error: unknown) => void) | undefined;
}

/** Applies the entries and receives the loop's events. It depends on the loop, so it is passed to start(). */
export interface EntryHandler {
  /**
   * Returns a job if the entry needs several slices. The job's last step and the advance of the applied index are
   * atomic.
   */
  readonly apply: (
    command: Command,
    nowMs: number,
    index: number,
    origin: EntryOrigin | undefined,
    memory: ResponseMemory,
  ) => ApplyResult | EntryJob;
  readonly applyConfChange: (entry: Entry) => ConfChangeOutcome;
  /** The empty entry with which the leader began `term` was applied. */
  readonly onTermBegun: (term: number) => void;
  /** A batch of entries up to `index` was applied: the log may be compacted, and the flusher has work. */
  readonly onApplied: (index: number) => void;
  /** Whether applying must wait because the write buffer is full. */
  readonly isBlocked: () => boolean;
  /**
   * Backpressure: how long to pause after the entries just applied, because the write buffer is filling. 0: no pause.
   */
  readonly takePauseMs?: (() => number) | undefined;
  readonly prefetcher?: Prefetcher | undefined;
  /** Resolves once the NOSPACE alarm is raised, or the attempt has failed. */
  readonly raiseNoSpace: () => Promise<void>;
  readonly applySeconds: (command: Command, seconds: number, success: boolean, origin: EntryOrigin | undefined) => void;
  /** Called synchronously for every applied entry, before any client receives its response. */
  readonly onEntry?: ((entry: Entry) => void) | undefined;
  /** Applying threw, so the state may hold a part of an entry. The loop has stopped. */
  readonly onFailure?: ((error: unknown) => void) | undefined;
}

/**
 * Slice sizes for tests, whose clock may stand still while code runs and which interleave other events with the slices.
 */
export interface FixedSlices {
  readonly units: number;
  readonly pauseMs: number;
}

/** The outcome of a membership change. `error` is set if the change was refused. */
export interface ConfChangeOutcome {
  /** The id of the proposal. */
  readonly id: bigint;
  readonly error: EtcdError | undefined;
}

/** An entry that is being applied in slices. None of its effects is visible yet, and later entries wait. */
interface LargeEntry {
  readonly entry: Entry;
  readonly job: EntryJob;
  readonly command: Command;
  readonly origin: EntryOrigin | undefined;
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
  readonly #time: TimeBudget;
  /** Undefined before the start. */
  #handler: EntryHandler | undefined;
  readonly #entries = new Denque<Entry>();
  /** In the order of their indexes. */
  readonly #waiters: IndexWaiter[] = [];
  #appliedIndex: number;
  #appliedTerm: number;
  #scheduled = false;
  /** Cancels the current throttle pause. */
  #cancelPause: (() => void) | undefined;
  #isStopped = false;
  /** The entry after #appliedIndex, while it is being applied in slices. */
  #large: LargeEntry | undefined;
  /** The latest reading of the monotonic clock. */
  #nowMs = 0;

  constructor(deps: ApplyLoopDeps, appliedIndex: number, appliedTerm: number) {
    this.#deps = deps;
    this.#time = deps.time ?? new TimeBudget();
    this.#appliedIndex = appliedIndex;
    this.#appliedTerm = appliedTerm;
  }

  /** Call before the first entry is pushed. */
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
    return this.#entries.length + (this.#large === undefined ? 0 : 1);
  }

  /** Whether entries wait for a flush or a prefetch, and not for the next slice. */
  get isHeldUp(): boolean {
    return this.backlog > 0 && (!this.#scheduled || this.#cancelPause !== undefined);
  }

  /** Whether an entry is being applied in slices. */
  get isWithinEntry(): boolean {
    return this.#large !== undefined;
  }

  /** Queues committed entries, which must follow those pushed before, and applies as many as fit in one slice. */
  push(entries: readonly Entry[]): void {
    for (const entry of entries) this.#entries.push(entry);
    this.#handler?.prefetcher?.add(entries);
    if (!this.#scheduled) this.#slice();
  }

  /** Continues applying once the cause of a wait is gone. */
  resume(): void {
    if (this.#cancelPause !== undefined) {
      this.#cancelPause();
      this.#cancelPause = undefined;
      this.#scheduled = false;
    }
    this.wake();
  }

  /** As resume(), but a throttle pause continues. */
  wake(): void {
    if (!this.#scheduled) this.#slice();
  }

  /**
   * Continues from a snapshot that has replaced the state machine and covers the log up to `index`. The backlog must be
   * empty.
   */
  restart(index: number, term: number): void {
    assert(this.backlog === 0 && index >= this.#appliedIndex, 'the state is replaced while entries are applied', {
      waiting: this.backlog,
      index,
      applied: this.#appliedIndex,
    });
    this.#appliedIndex = index;
    this.#appliedTerm = term;
    this.#deps.proposals.forgetAttempts();
    this.#running().onApplied(index);
    this.#wakeWaiters();
  }

  /** Stops applying. A partly applied entry leaves no trace, and the next start replays it from its beginning. */
  stop(): void {
    this.#isStopped = true;
    this.#large?.job.close();
    this.#large = undefined;
  }

  /** Calls `done` at once if everything up to `index` is applied. Otherwise waits, and returns a function that cancels. */
  whenApplied(index: number, done: () => void): (() => void) | undefined {
    if (index <= this.#appliedIndex) {
      done();
      return undefined;
    }
    // A read index of an earlier term may be higher, and may never be reached.
    const at = this.#waiters.findLastIndex((waiter) => waiter.index <= index) + 1;
    const added = { index, done };
    this.#waiters.splice(at, 0, added);
    return () => {
      const position = this.#waiters.indexOf(added);
      if (position >= 0) this.#waiters.splice(position, 1);
    };
  }

  #running(): EntryHandler {
    assert(this.#handler !== undefined, 'apply loop not started');
    return this.#handler;
  }

  #slice(): void {
    try {
      this.#applySlice();
    } catch (error) {
      // The caller may survive the error: a start cleans up, and a request handler responds with it.
      this.#isStopped = true;
      this.#handler?.onFailure?.(error);
      if (this.#deps.onUncaught === undefined) throw error;
      this.#deps.onUncaught(error);
    }
  }

  #applySlice(): void {
    if (this.#isStopped || this.#handler === undefined) return;
    const { clock } = this.#deps;
    const { isBlocked, onApplied } = this.#handler;
    if (!this.#canContinue(isBlocked)) return;
    const startMs = clock.monotonicMs();
    const endMs = startMs + this.#time.sliceMs('apply', startMs);
    const before = this.#appliedIndex;
    this.#nowMs = startMs;
    do {
      if (this.#large === undefined) this.#applyEntry(this.#entries.shift() as Entry);
      if (this.#large !== undefined && (!this.#canContinue(isBlocked) || !this.#sliceLarge(this.#large))) break;
    } while (!this.#isStopped && this.#nowMs < endMs && this.#canContinue(isBlocked));
    this.#time.spent(startMs, this.#nowMs);
    if (this.#appliedIndex > before) {
      onApplied(this.#appliedIndex);
      this.#wakeWaiters();
    }
    this.#scheduleNext();
  }

  #scheduleNext(): void {
    const { clock, slices } = this.#deps;
    const { isBlocked, takePauseMs } = this.#running();
    const restMs = this.#large === undefined ? (takePauseMs?.() ?? 0) : 0;
    const proceed = (): void => {
      this.#cancelPause = undefined;
      this.#scheduled = false;
      this.#slice();
    };
    // Pause even if the queue is empty. Otherwise the next entries would be applied at once.
    if (restMs > 0) this.#cancelPause = clock.after(restMs, proceed);
    else if (!this.#canContinue(isBlocked)) return;
    else if (this.#large === undefined || slices === undefined) clock.soon(proceed);
    else clock.after(slices.pauseMs, proceed);
    this.#scheduled = true;
  }

  /** A large entry in progress does not wait for the write buffer, which holds none of its changes yet. */
  #canContinue(isBlocked: () => boolean): boolean {
    if (this.#large !== undefined) return this.#large.job.isBlocked?.() !== true;
    return this.#hasReadyEntry() && !isBlocked();
  }

  #hasReadyEntry(): boolean {
    const next = this.#entries.peekFront();
    return next !== undefined && this.#handler?.prefetcher?.mustWait(next) !== true;
  }

  /** Runs one slice of a large write. Returns true once the entry is applied. */
  #sliceLarge({ entry, job, command, origin, id, startMs }: LargeEntry): boolean {
    const { clock, slices } = this.#deps;
    const endMs = slices === undefined ? this.#nowMs + LARGE_SLICE_MS : -Infinity;
    do {
      if (job.step(slices?.units ?? LARGE_STEP_UNITS)) {
        // This step made the whole write visible. Nothing may run before the applied index advances too.
        this.#large = undefined;
        this.#applied(entry);
        this.#respond(command, origin, id, startMs, job.result());
        job.close();
        return true;
      }
      this.#nowMs = clock.monotonicMs();
    } while (this.#nowMs < endMs);
    return false;
  }

  #wakeWaiters(): void {
    for (;;) {
      const waiter = this.#waiters[0];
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
    proposals.markApplied(id);
    if (command === undefined) return;
    const startMs = clock.monotonicMs();
    const result = this.#running().apply(command, startMs, entry.index, header, proposals.responseMemoryOf(id));
    if ('step' in result) this.#large = { entry, job: result, command, origin: header, id, startMs };
    else this.#respond(command, header, id, startMs, result);
  }

  #respond(
    command: Command,
    origin: EntryOrigin | undefined,
    id: bigint,
    startMs: number,
    { response, error, raisesNoSpace }: ApplyResult,
  ): void {
    const endMs = this.#deps.clock.monotonicMs();
    this.#nowMs = endMs;
    this.#running().applySeconds(command, (endMs - startMs) / 1000, isApplied(error), origin);
    if (raisesNoSpace) this.#settleAfterAlarm(id, response, error);
    else this.#deps.proposals.settle(id, response, error, endMs, endMs - startMs);
  }

  /** Delays the NoSpace response until the alarm is raised, so that the client's next write is rejected too. */
  #settleAfterAlarm(id: bigint, response: AnyResponse | undefined, error: EtcdError | undefined): void {
    const { proposals } = this.#deps;
    void this.#running()
      .raiseNoSpace()
      .finally(() => proposals.settle(id, response, error));
  }
}

/** A compaction at an already compacted revision has nothing to do, and does not count as a failure. */
function isApplied(error: EtcdError | undefined): boolean {
  return error === undefined || error.reason === 'Compacted' || error instanceof ResponseDropped;
}
