/**
 * Resumable work. A runner sees every long task as a Job, and gives it time slices between other events.
 * Most tasks are simpler to write as a generator (Work), which WorkJob turns into a Job.
 */
import { assert } from '../base/assert.ts';

/**
 * Long-running pure work, split into steps so that the runner can handle other events in between. The runner measures
 * time; the job counts units of work.
 */
export interface Job<T> {
  /** Does about `units` of work (rows visited); returns whether the job is finished. Throws what the work throws. */
  step(units: number): boolean;
  /** Only after step returned true. */
  result(): T;
  /** Frees what the job holds; called exactly once, finished or not. */
  close(): void;
}

/** A job written as a generator. Each `yield` is a point at which it may pause, and reports the units done since the last one. */
export type Work<T> = Generator<number, T, undefined>;

/** Runs the work without pausing, and calls `between` wherever it could pause. `between` must not throw. */
export function runToEnd<T>(work: Work<T>, between?: () => void): T {
  for (;;) {
    const { done, value } = work.next();
    if (done === true) return value;
    between?.();
  }
}

/** Does the work as a job. */
export class WorkJob<T> implements Job<T> {
  readonly #work: Work<T>;
  #end: { readonly value: T } | undefined;

  constructor(work: Work<T>) {
    this.#work = work;
  }

  step(units: number): boolean {
    for (let left = units; left > 0 && this.#end === undefined;) {
      const next = this.#work.next();
      if (next.done === true) this.#end = { value: next.value };
      else left -= next.value;
    }
    return this.#end !== undefined;
  }

  result(): T {
    assert(this.#end !== undefined, 'result of unfinished work');
    return this.#end.value;
  }

  /** Runs the generator's `finally` blocks if it has not finished. */
  close(): void {
    this.#work.return(undefined as never);
  }
}

/** Runs the work, and waits for `pause` after each `units` of it. A rejected pause ends the work. */
export async function runWithPauses<T>(work: Work<T>, units: number, pause: () => Promise<unknown>): Promise<T> {
  const job = new WorkJob(work);
  try {
    while (!job.step(units)) await pause();
    return job.result();
  } finally {
    job.close();
  }
}

/** Runs a job inside a generator, and closes it afterwards. */
export function* workOf<T>(job: Job<T>, unitsPerStep = 64): Work<T> {
  try {
    while (!job.step(unitsPerStep)) yield unitsPerStep;
    return job.result();
  } finally {
    job.close();
  }
}
