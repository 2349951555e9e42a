/**
 * Admission control for reads. The size of a response is known only once it is built, so a read takes memory as it grows.
 * If it gets none, it drops what it has built, waits for a larger permit, and starts again.
 *
 * A read therefore never waits for memory while it holds a slot, a view of the database or a part of its response.
 */
import type { ResponseJob } from '#core/apply/range-response-job.ts';
import { Code, contextCanceled, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import type { SizeBounds } from '#core/mvcc/range-size-job.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Job } from '#core/ports/job.ts';
import type { Caller } from '../callers/caller.ts';
import { FairSemaphore } from '../callers/fair-semaphore.ts';
import type { Permit } from '../callers/lane.ts';
import { READ_BYTES_MAX, type MemoryPool } from '../callers/memory-pool.ts';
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

/** A read with `mayChunk` rejects with this instead of waiting for the memory of a long response. */
export const RESPONSE_TOO_LARGE = new EtcdError(
  Code.ResourceExhausted,
  "etcdserver: the response does not fit into the member's memory: read the range in pages, or raise the memory limit",
);

/** Limit on concurrent reads, each of which pins a state of the database. */
const RUNNING_MAX = 16;
/** One read may run for each such part of the pool. It takes a few large values before its permit can stop it. */
const POOL_BYTES_PER_READ = 24 * 1024 ** 2;
/** A response above this share of the pool grows only while the process has room for it. */
const HUGE_SHARE = 1 / 4;
/** Limit on the reads that wait for a slot. With less memory, the limit on calls comes first. */
const WAITING_BYTES_MAX = 128 * 1024 ** 2;
/** A read of at most this much work needs no slot. Time is no criterion: under load, any read may take several slices. */
const SHORT_UNITS = 4096;
/** Limits on the short reads that run at once, and on those among them that got no permit in advance. */
const SHORT_RUNNING_MAX = 48;
const SHORT_UNRESERVED_MAX = 2;
/** A waiting call takes about as much memory as a response of this size. */
export const UNCOUNTED_BYTES_MAX = 4096;
/** A response that could be sent in chunks is built whole within the spare memory, or this share of the free memory. */
const WHOLE_SHARE = 1 / 4;
/** gRPC cannot send a longer message. The chunks' plan finds that out without building it. */
const WHOLE_BYTES_MAX = 2 ** 31;

/** Starts a job that estimates the size of a response without building it. */
export type Estimate = (bounds: SizeBounds) => Job<number>;

/** The result of an attempt that has given up. */
const DROPPED = Symbol('dropped');
type Outcome<T> = T | typeof DROPPED;

interface Tried<T> {
  readonly result: Outcome<T>;
  readonly bytes: number;
  readonly isDone: boolean;
}

export class ReadAdmission {
  readonly #jobs: JobRunner;
  readonly #pool: MemoryPool;
  readonly #slots: FairSemaphore;
  /** A pass may take seconds and needs little memory, so it must not occupy one of a small member's few slots. */
  readonly #passSlots: FairSemaphore;
  readonly #shortSlots: FairSemaphore;
  readonly #unreservedSlots: FairSemaphore;

  constructor(jobs: JobRunner, pool: MemoryPool, clock: Clock) {
    this.#jobs = jobs;
    this.#pool = pool;
    const queue = { waitingBytesMax: WAITING_BYTES_MAX, nowMs: () => clock.monotonicMs() };
    this.#passSlots = new FairSemaphore({ ...queue, slots: RUNNING_MAX });
    this.#shortSlots = new FairSemaphore({ ...queue, slots: SHORT_RUNNING_MAX, waitingBytesMax: Infinity });
    this.#unreservedSlots = new FairSemaphore({ ...queue, slots: SHORT_UNRESERVED_MAX, waitingBytesMax: Infinity });
    this.#slots = new FairSemaphore({
      get slots(): number {
        return Math.min(Math.ceil(pool.sizeBytes / POOL_BYTES_PER_READ), RUNNING_MAX);
      },
      ...queue,
    });
  }

  get isIdle(): boolean {
    return this.#slots.isIdle;
  }

  get hasFreeSlot(): boolean {
    return this.#slots.hasFreeSlot;
  }

  /** Those whose reads wait for other reads, and not for memory. */
  waitingConnections(): unknown[] {
    return this.#slots.waitingConnections();
  }

  mustWait({ connection }: Caller, bytes: number): boolean {
    return bytes > UNCOUNTED_BYTES_MAX && !this.#pool.laneOfResponse(bytes).admits(bytes, connection);
  }

  /** Returns whether a response that was built synchronously may be sent. If not, drop it and call withPermit(). */
  admit(caller: Caller, bytes: number): boolean {
    if (bytes <= UNCOUNTED_BYTES_MAX) return true;
    const permit = this.#pool.laneOfResponse(bytes).tryAcquire(bytes, caller.connection);
    permit?.release();
    if (permit === undefined) this.#pool.noteGarbage(bytes);
    else this.#pool.noteBuilt(bytes);
    return permit !== undefined;
  }

  /** For a response or chunk of about `bytes`. Rejects with Canceled once the caller is gone, or with the error of `read`. */
  async withPermit<T>(caller: Caller, bytes: number, read: () => T | Promise<T>, isChunk = false): Promise<T> {
    const permit = await this.#pool.laneOfResponse(bytes, isChunk).acquire(bytes, caller);
    try {
      if (this.#jobs.isStopped) throw etcdError('Stopped');
      const response = await read();
      this.#pool.noteBuilt(bytes, permit.lane);
      return response;
    } finally {
      permit.release();
    }
  }

  /** For a long pass over the database that builds no response. */
  inSlot<T>(caller: Caller, read: () => Promise<T>): Promise<T> {
    return this.#passSlots.run(caller, read);
  }

  /** Rejects with TooManyRequests, RESPONSE_TOO_LARGE, Canceled once the caller is gone, or the job's error. */
  async run<T>(caller: Caller, make: () => ResponseJob<T>, mayChunk = false, estimate?: Estimate): Promise<T> {
    if (!this.hasFreeSlot) {
      const { result, bytes } = await this.#tryShort(caller, make, estimate);
      if (result !== DROPPED) return result;
      // Chunks need no slot either.
      if (mayChunk && bytes > Math.max(READ_BYTES_MAX, this.#pool.spareBytes)) throw RESPONSE_TOO_LARGE;
    }
    return this.#repeat(caller, mayChunk, async (attempt) => {
      const isShortage = this.#pool.spareBytes < attempt.bytesMax;
      if (mayChunk && isShortage && estimate !== undefined) await this.#checkFits(caller, estimate, attempt.bytesMax);
      return this.#jobs.run(countedJob(attempt, make(), Infinity));
    });
  }

  /** Like run(), for a read on a worker thread. Resolves to undefined if `begin` returns undefined. */
  runInWorker<T>(caller: Caller, begin: () => WorkerRead<T> | undefined, mayChunk = false): Promise<T | undefined> {
    return this.#repeat<T | undefined>(caller, mayChunk, async (attempt) => {
      const read = begin();
      if (read === undefined) return undefined;
      try {
        for (let isDone = false; !isDone;) {
          isDone = await read.next();
          if (!attempt.grow(read.heldBytes, isDone)) return DROPPED;
        }
        return read.result();
      } finally {
        read.close();
      }
    });
  }

  /** Each long response of a crowd would otherwise build and drop megabytes, which forces garbage collections. */
  async #checkFits({ connection }: Caller, estimate: Estimate, bytesMax: number): Promise<void> {
    const bytes = await this.#jobs.run(estimate({ keysMax: SHORT_UNITS, bytesMax }));
    if (bytes <= READ_BYTES_MAX) return;
    if (bytes > bytesMax || !this.#pool.longReads.admits(bytes, connection)) throw RESPONSE_TOO_LARGE;
  }

  /** A short read must not queue behind long ones. It learns its size before it waits for memory, so it can overtake. */
  async #tryShort<T>(caller: Caller, make: () => ResponseJob<T>, estimate: Estimate | undefined): Promise<Tried<T>> {
    const { reads } = this.#pool;
    const read = async (permit?: Permit): Promise<Tried<T>> => {
      const attempt = new Attempt(this.#pool, caller, permit);
      attempt.bytesMax = READ_BYTES_MAX;
      const result = await attempt.settle(() => this.#jobs.run(countedJob(attempt, make(), SHORT_UNITS)));
      return { result, bytes: attempt.bytes, isDone: attempt.isDone };
    };
    const tried = await this.#shortSlots.run(caller, async (): Promise<Tried<T>> => {
      // Otherwise each long read of a burst builds and drops READ_BYTES_MAX, while the short ones wait behind it.
      const bytes = estimate ? await this.#jobs.run(estimate({ keysMax: SHORT_UNITS, bytesMax: READ_BYTES_MAX })) : 0;
      if (bytes > READ_BYTES_MAX) return { result: DROPPED, bytes, isDone: false };
      const permit = reads.wantedBytes === 0 ? reads.tryAcquire(READ_BYTES_MAX, caller.connection) : undefined;
      return permit === undefined ? this.#unreservedSlots.run(caller, () => read()) : read(permit);
    });
    const { result, bytes, isDone } = tried;
    if (result !== DROPPED || !isDone || bytes > READ_BYTES_MAX) return tried;
    return read(await reads.acquire(Math.min(2 * bytes, READ_BYTES_MAX), caller, bytes));
  }

  async #repeat<T>(caller: Caller, mayChunk: boolean, read: (attempt: Attempt) => Promise<Outcome<T>>): Promise<T> {
    const pool = this.#pool;
    for (let permit: Permit | undefined; ;) {
      const attempt = new Attempt(pool, caller, permit);
      const start = (): Promise<Outcome<T>> => {
        const wholeBytes = Math.min(Math.max(pool.spareBytes, pool.freeBytes * WHOLE_SHARE), WHOLE_BYTES_MAX);
        attempt.bytesMax = Math.max(READ_BYTES_MAX, mayChunk ? wholeBytes : pool.responseBytesMax);
        return read(attempt);
      };
      const result = await attempt.settle(() => this.#slots.run(caller, start));
      if (result !== DROPPED) return result;
      const { bytes, bytesMax } = attempt;
      if (mayChunk && bytes > READ_BYTES_MAX) throw RESPONSE_TOO_LARGE;
      if (bytes > bytesMax) {
        pool.refusals.record('response-size', { remote: caller.peerAddress, 'max-bytes': bytesMax });
        throw RESPONSE_TOO_LARGE;
      }
      // Doubling keeps the work of all dropped attempts below twice that of the last one.
      const wantedBytes = Math.min(2 * bytes, bytes <= READ_BYTES_MAX ? READ_BYTES_MAX : bytesMax);
      permit = await pool.laneOfResponse(wantedBytes).acquire(wantedBytes, caller, bytes);
    }
  }
}

/** The memory of one attempt to build a response. */
class Attempt {
  /** The size of the response so far. */
  bytes = 0;
  /** Whether `bytes` is the size of the entire response. */
  isDone = false;
  bytesMax = 0;
  readonly #pool: MemoryPool;
  readonly #caller: Caller;
  #permit: Permit | undefined;

  constructor(pool: MemoryPool, caller: Caller, permit: Permit | undefined) {
    this.#pool = pool;
    this.#caller = caller;
    this.#permit = permit;
  }

  /** Returns whether the read may continue at this size. Throws once the caller is gone. */
  grow(bytes: number, isDone: boolean): boolean {
    if (this.#caller.cancelled) throw contextCanceled();
    this.bytes = bytes;
    this.isDone = isDone;
    const pool = this.#pool;
    // The pool does not know what the allocator has kept from earlier loads, and a huge response cannot reuse that.
    if (!isDone && bytes > pool.sizeBytes * HUGE_SHARE && pool.isProcessFull()) this.bytesMax = bytes - 1;
    if (bytes > this.bytesMax) return false;
    if (bytes <= (this.#permit?.bytes ?? UNCOUNTED_BYTES_MAX)) return true;
    // The slot covers a read until its lane is known, so that a long response never waits for the short ones.
    if (!isDone && bytes <= READ_BYTES_MAX) return true;
    const lane = pool.laneOfResponse(bytes);
    if (this.#permit?.lane === lane) return this.#permit.tryGrow(bytes);
    this.#permit?.release();
    this.#permit = lane.tryAcquire(bytes, this.#caller.connection);
    return this.#permit !== undefined;
  }

  /** Runs the read, and returns the permit however it ends. */
  async settle<T>(read: () => Promise<Outcome<T>>): Promise<Outcome<T>> {
    try {
      const result = await read();
      if (result === DROPPED) this.#pool.noteGarbage(this.bytes);
      else if (this.bytes > UNCOUNTED_BYTES_MAX) this.#pool.noteBuilt(this.bytes);
      return result;
    } finally {
      this.#permit?.release();
    }
  }
}

/** Wraps a job, which gives up after `unitsMax` of work, or when its response gets no more memory. */
function countedJob<T>(attempt: Attempt, job: ResponseJob<T>, unitsMax: number): Job<Outcome<T>> {
  let leftUnits = unitsMax;
  let isComplete = false;
  return {
    step: (units) => {
      const isDone = job.step(Math.min(units, leftUnits));
      leftUnits -= units;
      if (!attempt.grow(job.heldBytes, isDone)) return true;
      isComplete = isDone;
      return isDone || leftUnits <= 0;
    },
    result: () => (isComplete ? job.result() : DROPPED),
    close: () => job.close(),
  };
}
