/**
 * Divides the main thread's time among the tasks that work in slices, one slice per event-loop iteration.
 *
 * A slice of fixed length would starve its task once requests make the iterations long, or else delay the requests of an
 * idle member. So an iteration's budget follows the time that it spends outside slices, and weights divide that budget.
 *
 * Invariants:
 * - The time of one slice never lengthens another. Small socket writes that follow a slice count as outside it.
 * - One slice of every task together takes at most BUDGET_MS_MAX, plus the last step of each.
 *
 * Each task schedules itself, because a common scheduler would add latency to all of them.
 */

const WEIGHTS = {
  /** ApplyLoop. Other members keep admitting writes, so a member that applies too little falls ever further behind. */
  apply: 5,
  /** WriteScheduler, for watch streams. Sending a large write to a few watchers takes up to twice as long as applying it. */
  events: 9,
  /** WatchDriver and Committer. Both must keep up with applying. */
  catchUp: 2,
  commit: 2,
  /** JobRunner, and WriteScheduler for large responses. A put needs several iterations, and waits for them in each. */
  jobs: 1,
  responses: 1,
  /** PrintSlices, for the gateway's long responses. They get as much time as they have waited for. */
  printing: 4,
};
const WEIGHT_SUM = Object.values(WEIGHTS).reduce((sum, weight) => sum + weight);
/** The budget per millisecond outside slices. */
const BUDGET_FACTOR = 6;
const BUDGET_MS_MIN = 6;
const BUDGET_MS_MAX = 72;

export type Task = keyof typeof WEIGHTS;

export function shortestSliceMs(task: Task): number {
  return (BUDGET_MS_MIN * WEIGHTS[task]) / WEIGHT_SUM;
}

/** All times are on one monotonic clock. */
export class TimeBudget {
  /** The time of all slices so far. The clock minus this is the time outside slices. */
  #slicedMs = 0;
  #lastEndMs = -Infinity;
  /** The time outside slices at which each task last asked for a slice. */
  readonly #askedMs = new Map<Task, number>();

  /**
   * The length of the slice that begins now. Idle time looks like work, so a task that must not delay the requests of an
   * idle member passes `hasWaited`: whether it has been runnable since its last slice.
   */
  sliceMs(task: Task, nowMs: number, hasWaited = true): number {
    const outsideMs = nowMs - this.#slicedMs;
    const sinceMs = hasWaited ? outsideMs - (this.#askedMs.get(task) ?? outsideMs) : 0;
    this.#askedMs.set(task, outsideMs);
    const budgetMs = Math.min(Math.max(BUDGET_FACTOR * sinceMs, BUDGET_MS_MIN), BUDGET_MS_MAX);
    return (budgetMs * WEIGHTS[task]) / WEIGHT_SUM;
  }

  /** Records a slice. One that contains another counts from the other's end. */
  spent(startMs: number, endMs: number): void {
    if (endMs <= this.#lastEndMs) return;
    this.#slicedMs += endMs - Math.max(startMs, this.#lastEndMs);
    this.#lastEndMs = endMs;
  }
}
