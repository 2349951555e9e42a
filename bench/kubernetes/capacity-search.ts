/** Finds the highest write rate that a server sustains, in few steps. */
import type { Tally } from './tally.ts';

const P99_MS_MAX = 1000;
/**
 * A step starts without a backlog. If its backlog stays above this share of its writes throughout the last quarter, the
 * server is falling behind, although a short step ends before the latency shows it.
 */
const BACKLOG_SHARE_MAX = 0.03;
/** The writes of this time are in flight on a server that keeps up, too. */
const IN_FLIGHT_MS = 50;
const FIRST_STRIDE = 1.15;
const STRIDE_MAX = 2;
/** How many steps may be needed to find one rate that passes and one that does not. */
export const BRACKET_STEPS_MAX = 10;

/** Why a step does not pass; undefined if it does. */
export function objectionTo(tally: Tally, watchLagMsMax = Infinity): string | undefined {
  const failed = tally.failed('writes');
  if (failed > 0) return `${failed} writes failed`;
  const p99Ms = tally.writes.percentileMs(99);
  if (p99Ms >= P99_MS_MAX) return `p99 is ${Math.round(p99Ms)} ms`;
  if (tally.watchLagMs >= watchLagMsMax) return `a watcher was ${Math.round(tally.watchLagMs)} ms behind`;
  const allowed = Math.ceil(tally.scheduledWrites * Math.max(BACKLOG_SHARE_MAX, IN_FLIGHT_MS / tally.durationMs));
  return tally.lastingBacklog > allowed ? `the backlog grew to ${tally.lastingBacklog} writes` : undefined;
}

export interface Capacity<T> {
  /** The highest rate that passed, and the result of that step. */
  readonly rate: number;
  readonly result: T;
  /** The lowest rate that did not pass. */
  readonly failedRate: number;
}

/**
 * Moves away from `seed` in growing strides until one rate has passed and one has not, even if that takes more than
 * `steps`. The remaining steps bisect. `step` resolves to undefined for a rate that does not pass.
 */
export async function searchCapacity<T>(
  seed: number,
  steps: number,
  step: (rate: number) => Promise<T | undefined>,
): Promise<Capacity<T>> {
  let passed: { rate: number; result: T } | undefined;
  let failedRate: number | undefined;
  for (let done = 1, rate = seed; ; done++) {
    const result = await step(rate);
    if (result === undefined) failedRate = rate;
    else passed = { rate, result };
    if (passed !== undefined && failedRate !== undefined) {
      if (done >= steps) return { ...passed, failedRate };
      rate = Math.sqrt(passed.rate * failedRate);
    } else if (done < BRACKET_STEPS_MAX) {
      const stride = Math.min(STRIDE_MAX, FIRST_STRIDE ** Math.max(1, done - 1));
      rate *= passed === undefined ? 1 / stride : stride;
    } else {
      const which = passed === undefined ? 'no' : 'every';
      throw new Error(`${which} rate from ${Math.round(seed)} to ${Math.round(rate)} writes/s passed`);
    }
  }
}
