/**
 * Admission control for reads that take longer than one slice. It limits their concurrency and memory, and serves
 * connections round-robin. Short reads are not delayed.
 */
import type { ResponseJob } from '../../apply/range-response-job.ts';
import { contextCanceled, etcdError, type EtcdError } from '../../base/etcd-error.ts';
import type { Job } from '../../ports/job.ts';
import type { Caller } from '../callers/caller.ts';
import type { MemoryBudget } from '../callers/memory-budget.ts';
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
/** Limits on waiting reads, in total and per connection. */
const WAITING_MAX = 4096;
const WAITING_PER_CONNECTION_MAX = 256;

interface Waiting {
  readonly caller: Caller;
  readonly resolve: () => void;
  readonly reject: (error: EtcdError) => void;
}

export class LargeReads {
  readonly #jobs: JobRunner;
  readonly #budget: MemoryBudget;
  /** Oldest first. */
  readonly #running = new Set<object>();
  /** By connection, in the order of service. No list is empty. */
  readonly #waiting = new Map<string, Waiting[]>();
  #waitingCount = 0;
  /** Slots reserved for waiters that were woken but have not started yet. */
  #reservedSlots = 0;

  constructor(jobs: JobRunner, budget: MemoryBudget) {
    this.#jobs = jobs;
    this.#budget = budget;
  }

  /** Rejects with TooManyRequests, with Canceled once the caller is gone, or with the job's error. */
  async run<T>(caller: Caller, make: () => ResponseJob<T>): Promise<T> {
    if (!this.hasFreeSlot) {
      const short = await this.#jobs.runShort(make());
      if (short !== undefined) return short;
      if (!this.hasFreeSlot) {
        await this.#waitForSlot(caller);
        this.#reservedSlots--;
      }
    }
    const job = new CountedJob(caller, make(), (bytes) => this.#budget.otherChanged(bytes));
    this.#running.add(job);
    try {
      return await this.#jobs.run(job, () => this.#isBlocked(job));
    } finally {
      this.#running.delete(job);
      this.#next();
    }
  }

  /**
   * Like run(), for a read on a worker thread. Calls `begin` once a slot is free, and resolves to undefined if `begin`
   * returns undefined. Rejects with the read's error.
   */
  async runInWorker<T>(caller: Caller, begin: () => WorkerRead<T> | undefined): Promise<T | undefined> {
    if (!this.hasFreeSlot) {
      await this.#waitForSlot(caller);
      this.#reservedSlots--;
    }
    const report = reporter((bytes) => this.#budget.otherChanged(bytes));
    let read: WorkerRead<T> | undefined;
    // Whatever the outcome, the slot passes to the next waiter.
    try {
      read = begin();
      if (read === undefined) return undefined;
      this.#running.add(read);
      while (!(await read.next())) {
        report(read.heldBytes);
        while (this.#isBlocked(read) && !this.#jobs.isStopped) await this.#jobs.pause();
        if (caller.cancelled) throw contextCanceled();
        if (this.#jobs.isStopped) throw etcdError('Stopped');
      }
      return read.result();
    } finally {
      read?.close();
      report(0);
      if (read !== undefined) this.#running.delete(read);
      this.#next();
    }
  }

  get isIdle(): boolean {
    return this.#running.size === 0;
  }

  get hasFreeSlot(): boolean {
    return this.#running.size + this.#reservedSlots < RUNNING_MAX;
  }

  /** While the memory budget is full, only the oldest read continues, unless slow clients alone exceed the budget. */
  #isBlocked(job: object): boolean {
    if (!this.#budget.isFull) return false;
    const [oldest] = this.#running;
    return job !== oldest || this.#budget.total - this.#budget.otherBytes > this.#budget.max;
  }

  #waitForSlot(caller: Caller): Promise<void> {
    const connection = caller.peerAddress ?? '';
    if (this.#waitingCount >= WAITING_MAX) this.#dropCancelled();
    const own = this.#waiting.get(connection) ?? [];
    if (this.#waitingCount >= WAITING_MAX || own.length >= WAITING_PER_CONNECTION_MAX) {
      throw etcdError('TooManyRequests');
    }
    return new Promise((resolve, reject) => {
      own.push({ caller, resolve, reject });
      this.#waiting.set(connection, own);
      this.#waitingCount++;
    });
  }

  #next(): void {
    for (const [connection, list] of this.#waiting) {
      const next = list.shift();
      this.#waiting.delete(connection);
      // Move this connection behind the others.
      if (list.length > 0) this.#waiting.set(connection, list);
      if (next === undefined) continue;
      this.#waitingCount--;
      if (next.caller.cancelled) {
        next.reject(contextCanceled());
        continue;
      }
      this.#reservedSlots++;
      next.resolve();
      return;
    }
  }

  #dropCancelled(): void {
    for (const [connection, list] of this.#waiting) {
      const alive = list.filter(({ caller, reject }) => {
        if (caller.cancelled) reject(contextCanceled());
        return !caller.cancelled;
      });
      this.#waitingCount -= list.length - alive.length;
      if (alive.length > 0) this.#waiting.set(connection, alive);
      else this.#waiting.delete(connection);
    }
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
