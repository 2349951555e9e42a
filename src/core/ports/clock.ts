/** The source of time and timers. The simulator supplies its own. */
export interface Clock {
  /** Milliseconds since the Unix epoch; may jump when the machine's clock is set. */
  wallMs(): number;
  /** Milliseconds from an arbitrary start; never goes back. May have a fraction. */
  monotonicMs(): number;
  /** Calls `run` once, `delayMs` from now or later. The returned function cancels it. */
  after(delayMs: number, run: () => void): () => void;
  /** Calls `run` after the events that are already due. Long jobs yield to the event loop this way. */
  soon(run: () => void): void;
}

/**
 * The longest delay of one native timer, about 25 days. A longer one fires after 1 ms. `Clock.after` has no such limit,
 * but a timeout that is passed to Node or to a library must be capped.
 */
export const TIMER_MS_MAX = 2 ** 31 - 1;
