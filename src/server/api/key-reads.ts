/**
 * Admission control for reads of single keys. They run synchronously, and their size is known only afterwards. So a
 * response that finds no memory is dropped, and the read is repeated when there is some.
 */
import { contextCanceled, etcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Caller } from '../callers/caller.ts';
import { FairSemaphore } from '../callers/fair-semaphore.ts';
import { SMALL_RESPONSE_BYTES, type MemoryBudget } from '../callers/memory-budget.ts';
import type { JobRunner } from '../job-runner.ts';

/** A waiting call takes about as much memory as a response of this size. */
const UNCOUNTED_BYTES_MAX = 4096;
/** Responses are counted in steps of this size, which spares most reads a timer. */
const STEP_BYTES = 1024 ** 2;
/** The share of the budget that these responses may take however full it is. */
const GUARANTEED_SHARE = 0.5;
/** Small responses may exceed the budget by this factor, unless other reads of their connection wait. */
const SMALL_FACTOR = 1.25;
/** As for large reads. */
const WAITING_SHARE = 0.5;

export class KeyReads {
  readonly #jobs: Pick<JobRunner, 'pause' | 'isStopped'>;
  readonly #budget: MemoryBudget;
  readonly #clock: Clock;
  /** One slot, in which a read waits for memory. */
  readonly #slot: FairSemaphore;
  #waiting: Caller | undefined;
  #stepBytes = 0;
  /** Responses of this event-loop iteration. A batch of reads runs before the transport sees any of its responses. */
  #recentBytes = 0;

  constructor(jobs: Pick<JobRunner, 'pause' | 'isStopped'>, budget: MemoryBudget, clock: Clock) {
    this.#jobs = jobs;
    this.#budget = budget;
    this.#clock = clock;
    const nowMs = (): number => clock.monotonicMs();
    this.#slot = new FairSemaphore({ slots: 1, waitingBytesMax: budget.max * WAITING_SHARE, nowMs });
    budget.addWaiters(() => (this.#waiting ? [this.#waiting.connection, ...this.#slot.waitingConnections()] : []));
  }

  /** Returns whether a response of this size may be sent now. If not, call retry(). */
  admit(caller: Caller, bytes: number): boolean {
    if (bytes <= UNCOUNTED_BYTES_MAX) return true;
    const isAdmitted =
      bytes > SMALL_RESPONSE_BYTES
        ? this.#slot.hasFreeSlot && this.#fits()
        : this.#isWithin(SMALL_FACTOR) && (this.#slot.hasFreeSlot || !this.#slot.hasWaiters(caller.connection));
    if (isAdmitted) this.#count(bytes);
    else this.noteDropped(bytes);
    return isAdmitted;
  }

  noteDropped(bytes: number): void {
    this.#budget.noteGarbage(bytes);
  }

  /** Rejects with TooManyRequests, with Canceled once the caller is gone, or with the error of `read`. */
  retry(caller: Caller, read: () => Uint8Array | undefined): Promise<Uint8Array[] | undefined> {
    return this.#slot.run(caller, async () => {
      this.#waiting = caller;
      while (!this.#fits() && !caller.cancelled && !this.#jobs.isStopped) await this.#jobs.pause();
      this.#waiting = undefined;
      if (caller.cancelled) throw contextCanceled();
      if (this.#jobs.isStopped) throw etcdError('Stopped');
      const response = read();
      if (response === undefined) return undefined;
      this.#count(response.length);
      return [response];
    });
  }

  #fits(): boolean {
    return this.#budget.total + this.#recentBytes <= this.#budget.max || this.#isWithin(GUARANTEED_SHARE);
  }

  #isWithin(share: number): boolean {
    return this.#budget.unadmittedBytes + this.#recentBytes <= share * this.#budget.max;
  }

  #count(bytes: number): void {
    this.#stepBytes += bytes;
    if (this.#stepBytes < STEP_BYTES) return;
    if (this.#recentBytes === 0) this.#clock.soon(() => (this.#recentBytes = 0));
    this.#recentBytes += this.#stepBytes;
    this.#stepBytes = 0;
  }
}
