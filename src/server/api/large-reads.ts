/**
 * Admission control for reads that take longer than one slice or return much data. It limits their concurrency and memory, and serves
 * connections round-robin. Short reads are not delayed.
 */
import type { ResponseJob } from '../../apply/range-response-job.ts';
import { contextCanceled, etcdError } from '../../base/etcd-error.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Job } from '../../ports/job.ts';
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
/**
 * Limit on the memory of waiting reads, as a share of the budget. Their streams count towards the budget, so a longer
 * queue could fill it and block itself.
 */
const WAITING_SHARE = 0.5;

interface Slot {
  readonly caller: Caller;
}

export class LargeReads {
  readonly #jobs: JobRunner;
  readonly #budget: MemoryBudget;
  readonly #slots: FairSemaphore;
  /** For reads of bounded length, which never wait while they hold a slot. The job runner alone would serve them FIFO. */
  readonly #briefSlots: FairSemaphore;
  /** Oldest first. */
  readonly #running = new Set<Slot>();

  constructor(jobs: JobRunner, budget: MemoryBudget, clock: Clock) {
    this.#jobs = jobs;
    this.#budget = budget;
    const nowMs = (): number => clock.monotonicMs();
    const options = { slots: RUNNING_MAX, waitingBytesMax: budget.max * WAITING_SHARE, nowMs };
    this.#slots = new FairSemaphore(options);
    this.#briefSlots = new FairSemaphore(options);
    budget.addWaiters(() => [
      ...[...this.#running].filter((slot) => this.#isBlocked(slot)).map(({ caller }) => caller.connection),
      ...this.#slots.waitingConnections(),
    ]);
  }

  /** Rejects with TooManyRequests, with Canceled once the caller is gone, or with the job's error. */
  async run<T>(caller: Caller, make: () => ResponseJob<T>): Promise<T> {
    if (!this.hasFreeSlot) {
      const short = await this.#briefSlots.run(caller, () => this.#jobs.runShort(this.#shortAttempt(caller, make)));
      if (short !== undefined) return short;
    }
    return this.#inSlot(caller, (slot) => {
      const job = new CountedJob(caller, make(), (bytes) => this.#budget.otherChanged(bytes));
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
      const report = reporter((bytes) => this.#budget.otherChanged(bytes));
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

  /** The job's result is undefined if the memory budget is full and the response is not small. */
  #shortAttempt<T>(caller: Caller, make: () => ResponseJob<T>): Job<T | undefined> {
    let job: ResponseJob<T> | undefined;
    let mustWait = false;
    return {
      step: (units) => {
        if (caller.cancelled) throw contextCanceled();
        const { isFull } = this.#budget;
        // A failed attempt is wasted work, so a connection whose reads already wait for memory gets no more.
        mustWait = isFull && this.#slots.hasWaiters(caller.connection);
        if (mustWait) return true;
        job ??= make();
        const isDone = job.step(units);
        mustWait = isFull && job.heldBytes > SMALL_RESPONSE_BYTES;
        return isDone || mustWait;
      },
      result: () => (mustWait ? undefined : job?.result()),
      close: () => job?.close(),
    };
  }

  /**
   * While the memory budget is full, only the oldest read continues, unless slow clients alone exceed the budget. A
   * cancelled read continues too, so that it ends.
   */
  #isBlocked(slot: Slot): boolean {
    if (!this.#budget.isFull || slot.caller.cancelled) return false;
    const [oldest] = this.#running;
    return slot !== oldest || this.#budget.clientBytes > this.#budget.max;
  }

  async #untilUnblocked(slot: Slot): Promise<void> {
    while (this.#isBlocked(slot) && !this.#jobs.isStopped) await this.#jobs.pause();
    if (slot.caller.cancelled) throw contextCanceled();
    if (this.#jobs.isStopped) throw etcdError('Stopped');
  }
}

/** Returns a function that takes the current size and reports the difference from the previous one. */
function reporter(changed: (byBytes: number) => void): (bytes: number) => void {
  let reported = 0;
  return (bytes) => {
    if (bytes === reported) return;
    changed(bytes - reported);
    reported = bytes;
  };
}

/** Wraps a job: reports its memory use until it is closed, and aborts it when its caller is gone. */
class CountedJob<T> implements Job<T> {
  readonly #caller: Caller;
  readonly #job: ResponseJob<T>;
  readonly #report: (bytes: number) => void;

  constructor(caller: Caller, job: ResponseJob<T>, changed: (byBytes: number) => void) {
    this.#caller = caller;
    this.#job = job;
    this.#report = reporter(changed);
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
