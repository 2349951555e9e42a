/**
 * Runs long jobs in time slices on the main thread, so that no request waits long for the event loop. Jobs are served
 * round-robin, one slice per event-loop iteration.
 */
import { asError } from '#core/base/thrown.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Job } from '#core/ports/job.ts';
import { shortestSliceMs, TimeBudget } from '#core/ports/time-budget.ts';
import { sleep } from './sleep.ts';

const STEP_MS = shortestSliceMs('jobs');
/** New jobs run their first slice synchronously until this long after the first one in the event-loop iteration. */
const BEGIN_MS = 4;
const UNITS_FIRST = 64;
const UNITS_MAX = 65_536;
/** How often blocked jobs are polled. */
const BLOCKED_MS = 5;

const never = (): boolean => false;

interface Running {
  /** Runs one step. Returns true once the job has finished or failed. */
  readonly step: (units: number) => boolean;
  readonly isBlocked: () => boolean;
  /** Closes the unfinished job and rejects its promise. */
  readonly cancel: () => void;
  /** Units per step, adapted so that a step takes about STEP_MS. */
  units: number;
}

export class JobRunner {
  readonly #clock: Clock;
  readonly #time: TimeBudget;
  readonly #queue: Running[] = [];
  #isSliceScheduled = false;
  /** Cancels the next poll of blocked jobs, which a runnable job does not wait for. */
  #cancelPoll: (() => void) | undefined;
  #isStopped = false;
  /** When the first job of this event-loop iteration began. */
  #begunMs: number | undefined;

  constructor(clock: Clock, time = new TimeBudget()) {
    this.#clock = clock;
    this.#time = time;
  }

  get running(): number {
    return this.#queue.length;
  }

  /**
   * Runs the job to its end and closes it. A small job finishes within the call. The job pauses while `isBlocked`
   * returns true, for example while a buffer that it fills is full. Rejects with Stopped after stop().
   */
  run<T>(job: Job<T>, isBlocked: () => boolean = never): Promise<T> {
    return new Promise((resolve, reject) => {
      const cancel = (): void => {
        job.close();
        reject(etcdError('Stopped'));
      };
      if (this.#isStopped) return cancel();
      const step = (units: number): boolean => {
        try {
          if (!job.step(units)) return false;
          resolve(job.result());
        } catch (error) {
          reject(asError(error));
        }
        job.close();
        return true;
      };
      const running = { step, isBlocked, cancel, units: UNITS_FIRST };
      if (this.#mayBeginNow() && !isBlocked() && this.#slice(running)) return;
      this.#queue.push(running);
      this.#schedule();
    });
  }

  /** Keeps many jobs that arrive in one event-loop iteration from blocking it for a slice each. */
  #mayBeginNow(): boolean {
    if (this.#begunMs === undefined) {
      this.#begunMs = this.#clock.monotonicMs();
      this.#clock.soon(() => {
        this.#begunMs = undefined;
      });
      return true;
    }
    return this.#clock.monotonicMs() - this.#begunMs < BEGIN_MS;
  }

  /** Waits for one poll interval. For callers that poll their own blocking condition. */
  pause(): Promise<void> {
    return sleep(this.#clock, BLOCKED_MS);
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Cancels all running jobs, so that the data they read can be closed. */
  stop(): void {
    this.#isStopped = true;
    for (const { cancel } of this.#queue.splice(0)) cancel();
  }

  #schedule(): void {
    if (this.#isSliceScheduled || this.#queue.length === 0) return;
    const runNext = (): void => {
      const hasWaited = this.#isSliceScheduled;
      this.#isSliceScheduled = false;
      this.#cancelPoll = undefined;
      this.#runNextSlice(hasWaited);
      this.#schedule();
    };
    if (this.#queue.every(({ isBlocked }) => isBlocked())) {
      this.#cancelPoll ??= this.#clock.after(BLOCKED_MS, runNext);
      return;
    }
    this.#cancelPoll?.();
    this.#isSliceScheduled = true;
    this.#clock.soon(runNext);
  }

  /** Runs one slice of the runnable job that has waited longest. */
  #runNextSlice(hasWaited: boolean): void {
    const at = this.#queue.findIndex(({ isBlocked }) => !isBlocked());
    const [running] = at === -1 ? [] : this.#queue.splice(at, 1);
    if (running !== undefined && !this.#slice(running, hasWaited)) this.#queue.push(running);
  }

  /** Steps for one slice; true when the job is over. `hasWaited`: a job has been runnable since the last slice. */
  #slice(running: Running, hasWaited = false): boolean {
    const startMs = this.#clock.monotonicMs();
    const endMs = startMs + this.#time.sliceMs('jobs', startMs, hasWaited);
    for (let stepStartMs = startMs; stepStartMs < endMs;) {
      if (running.step(running.units)) return true;
      if (running.isBlocked()) break;
      const nowMs = this.#clock.monotonicMs();
      this.#time.spent(stepStartMs, nowMs);
      const tookMs = nowMs - stepStartMs;
      if (tookMs > STEP_MS) running.units = Math.max(1, Math.floor(running.units / 2));
      else if (tookMs < STEP_MS / 4) running.units = Math.min(UNITS_MAX, running.units * 2);
      stepStartMs = nowMs;
    }
    return false;
  }
}
