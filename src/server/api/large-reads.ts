/**
 * Admission control for reads that take long or return much data. It limits their concurrency and memory, and serves
 * connections round-robin. Short reads are not delayed.
 */
import type { ResponseJob } from '#core/apply/range-response-job.ts';
import { contextCanceled, etcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Job } from '#core/ports/job.ts';
import type { Caller } from '../callers/caller.ts';
import { FairSemaphore } from '../callers/fair-semaphore.ts';
import { SMALL_RESPONSE_BYTES, type MemoryBudget } from '../callers/memory-budget.ts';
import type { JobRunner } from '../job-runner.ts';

/** A read that runs on a worker thread. */
export interface WorkerRead<T> {
  /** Size of the result so far. */
  readonly heldBytes: number;
  /** Resolves to true once the read is finished. */
  next(): Promise<boolean>;
  /** Call only after the read is finished. */
  result(): T;
  /** Call once, whether or not the read is finished. */
  close(): void;
}

/** Limit on concurrent reads, each of which pins a state of the database. */
const RUNNING_MAX = 16;
/** One read may run for each such part of the pool. It holds a few large values and its state before the budget stops it. */
const POOL_BYTES_PER_READ = 24 * 1024 ** 2;
/**
 * Limit on the memory of waiting reads, as a share of the budget. Their streams count towards the budget, so a longer
 * queue could fill it and block itself.
 */
const WAITING_SHARE = 0.5;

/**
 * A read within both limits is modest, and does not queue behind the larger ones. Time is no criterion, because under
 * load any read may take longer than a slice.
 */
const MODEST_RESPONSE_BYTES = 1024 ** 2;
const MODEST_UNITS = 4096;
/** The result of an attempt whose modest response found no memory. */
const NO_MEMORY = Symbol('no memory');

interface Slot {
  readonly caller: Caller;
  /** Whether the response is modest so far. Absent where that is unknown. */
  isModest?: () => boolean;
}

export class LargeReads {
  readonly #jobs: JobRunner;
  readonly #budget: MemoryBudget;
  readonly #slots: FairSemaphore;
  /** For reads of bounded length, which never wait while they hold a slot. The job runner alone would serve them FIFO. */
  readonly #briefSlots: FairSemaphore;
  /** One slot, in which a read with a modest response waits for memory and tries again. */
  readonly #retrySlot: FairSemaphore;
  #retrying: Slot | undefined;
  /** Oldest first. */
  readonly #running = new Set<Slot>();

  constructor(jobs: JobRunner, budget: MemoryBudget, clock: Clock) {
    this.#jobs = jobs;
    this.#budget = budget;
    const nowMs = (): number => clock.monotonicMs();
    const slots = Math.min(Math.ceil(budget.pool.freeBytes / POOL_BYTES_PER_READ), RUNNING_MAX);
    const options = { slots, waitingBytesMax: budget.max * WAITING_SHARE, nowMs };
    this.#slots = new FairSemaphore(options);
    this.#briefSlots = new FairSemaphore(options);
    this.#retrySlot = new FairSemaphore({ ...options, slots: 1 });
    budget.addWaiters(() => [
      ...[...this.#running, this.#retrying].flatMap((slot) =>
        slot !== undefined && this.#isBlocked(slot) ? [slot.caller.connection] : [],
      ),
      ...this.#slots.waitingConnections(),
      ...this.#retrySlot.waitingConnections(),
    ]);
  }

  /** Rejects with TooManyRequests, with Canceled once the caller is gone, or with the job's error. */
  async run<T>(caller: Caller, make: () => ResponseJob<T>): Promise<T> {
    if (!this.hasFreeSlot) {
      const first = await this.#briefSlots.run(caller, () => this.#attempt(caller, make));
      const short = first === NO_MEMORY ? await this.#retry(caller, make) : first;
      if (short !== undefined) return short;
    }
    return this.#inSlot(caller, (slot) => {
      const read = make();
      slot.isModest = () => read.heldBytes <= MODEST_RESPONSE_BYTES;
      const job = new CountedJob(caller, read, this.#reporter(caller));
      return this.#jobs.run(job, () => this.#isBlocked(slot));
    });
  }

  /**
   * Like run(), for a read on a worker thread. Calls `begin` once a slot is free, and resolves to undefined if `begin`
   * returns undefined. Rejects with the read's error.
   */
  runInWorker<T>(caller: Caller, begin: () => WorkerRead<T> | undefined): Promise<T | undefined> {
    return this.#inSlot(caller, async (slot) => {
      if (this.#isBlocked(slot)) await this.#untilUnblocked(slot);
      const read = begin();
      if (read === undefined) return undefined;
      const report = this.#reporter(caller);
      try {
        while (!(await read.next())) {
          report(read.heldBytes);
          await this.#untilUnblocked(slot);
        }
        return read.result();
      } finally {
        read.close();
        report(0);
      }
    });
  }

  /** Reads one chunk of a streamed range. The first never waits for memory, because it may be small and the only one. */
  async runChunk<T extends object>(caller: Caller, isFirst: boolean, read: () => Promise<T>): Promise<T> {
    const chunk = await this.#briefSlots.run(caller, async () =>
      isFirst || !this.#budget.isFull ? read() : undefined,
    );
    return chunk ?? this.#inSlot(caller, (slot) => this.#untilUnblocked(slot).then(read));
  }

  get isIdle(): boolean {
    return this.#running.size === 0;
  }

  /** Whether a large read could start now. */
  get hasFreeSlot(): boolean {
    return this.#slots.hasFreeSlot && !this.#budget.isFull;
  }

  /** Returns a function that reports a read's current size to the budget. It throws if the read has grown too large. */
  #reporter(caller: Caller): (bytes: number) => void {
    let reported = 0;
    return (bytes) => {
      if (bytes === reported) return;
      if (bytes > reported) this.#budget.checkResponse(bytes, caller.peerAddress);
      this.#budget.otherChanged(bytes - reported);
      reported = bytes;
    };
  }

  #inSlot<T>(caller: Caller, read: (slot: Slot) => Promise<T>): Promise<T> {
    return this.#slots.run(caller, async () => {
      const slot = { caller };
      this.#running.add(slot);
      try {
        return await read(slot);
      } finally {
        this.#running.delete(slot);
      }
    });
  }

  /**
   * Lets a modest read take the next free memory. In the queue of long reads it would wait for an eviction for every few
   * stalled readers ahead of it. Resolves to undefined if the read must join that queue.
   */
  async #retry<T>(caller: Caller, make: () => ResponseJob<T>): Promise<T | undefined> {
    if (this.#hasWaiters(caller)) return undefined;
    return this.#retrySlot.run(caller, async () => {
      this.#retrying = { caller, isModest: () => true };
      try {
        await this.#untilUnblocked(this.#retrying);
        return await this.#jobs.run(modestJob(caller, make()));
      } finally {
        this.#retrying = undefined;
      }
    });
  }

  #hasWaiters({ connection }: Caller): boolean {
    return this.#slots.hasWaiters(connection) || this.#retrySlot.hasWaiters(connection);
  }

  /** Resolves to undefined if the read must queue for a slot. */
  async #attempt<T>(caller: Caller, make: () => ResponseJob<T>): Promise<T | typeof NO_MEMORY | undefined> {
    // A failed attempt is wasted work, so a connection whose reads already wait for memory gets no more.
    if (this.#budget.isFull && this.#hasWaiters(caller)) return undefined;
    const job = make();
    let responseBytes = 0;
    const result = await this.#jobs.run(modestJob(caller, job, (bytes) => (responseBytes = bytes)));
    if (result === undefined || !this.#budget.isFull || responseBytes <= SMALL_RESPONSE_BYTES) return result;
    return responseBytes <= MODEST_RESPONSE_BYTES ? NO_MEMORY : undefined;
  }

  /**
   * While the memory budget is full, only the oldest read and modest ones continue, unless slow clients alone exceed the
   * budget. A cancelled read continues too, so that it ends.
   */
  #isBlocked(slot: Slot): boolean {
    if (!this.#budget.isFull || slot.caller.cancelled) return false;
    if (slot.isModest?.() === true) return !this.#budget.admitsModestRead;
    const [oldest] = this.#running;
    return slot !== oldest || this.#budget.clientBytes > this.#budget.max;
  }

  async #untilUnblocked(slot: Slot): Promise<void> {
    while (this.#isBlocked(slot) && !this.#jobs.isStopped) await this.#jobs.pause();
    if (slot.caller.cancelled) throw contextCanceled();
    if (this.#jobs.isStopped) throw etcdError('Stopped');
  }
}

/** Wraps a job: its result is undefined if the read turns out not to be modest. */
function modestJob<T>(caller: Caller, job: ResponseJob<T>, onSize?: (bytes: number) => void): Job<T | undefined> {
  let leftUnits = MODEST_UNITS;
  let isDone = false;
  return {
    step: (units) => {
      if (caller.cancelled) throw contextCanceled();
      isDone = job.step(Math.min(units, leftUnits));
      leftUnits -= units;
      onSize?.(job.heldBytes);
      return isDone || leftUnits <= 0 || job.heldBytes > MODEST_RESPONSE_BYTES;
    },
    result: () => (isDone ? job.result() : undefined),
    close: () => job.close(),
  };
}

/** Wraps a job: reports its memory use until it is closed, and aborts it when its caller is gone. */
class CountedJob<T> implements Job<T> {
  readonly #caller: Caller;
  readonly #job: ResponseJob<T>;
  readonly #report: (bytes: number) => void;

  constructor(caller: Caller, job: ResponseJob<T>, report: (bytes: number) => void) {
    this.#caller = caller;
    this.#job = job;
    this.#report = report;
  }

  step(units: number): boolean {
    if (this.#caller.cancelled) throw contextCanceled();
    const isDone = this.#job.step(units);
    this.#report(this.#job.heldBytes);
    return isDone;
  }

  result(): T {
    return this.#job.result();
  }

  close(): void {
    this.#job.close();
    this.#report(0);
  }
}
