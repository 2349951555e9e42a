/** Rate-limits log lines that any remote client can cause, and counts the suppressed ones. */
import type { LogFields, Logger } from '#core/ports/logger.ts';

const BURST_LINES = 50;
const LINES_PER_SECOND = 5;

export class LimitedLogger {
  readonly #logger: Logger;
  readonly #nowMs: () => number;
  #left = BURST_LINES;
  #filledMs: number;
  #leftOut = 0;

  constructor(logger: Logger, nowMs: () => number = () => performance.now()) {
    this.#logger = logger;
    this.#nowMs = nowMs;
    this.#filledMs = nowMs();
  }

  /** Adds the field `left-out`: the number of lines suppressed before this one. Pass costly fields as a function. */
  warn(message: string, given: LogFields | (() => LogFields) = {}): void {
    const nowMs = this.#nowMs();
    this.#left = Math.min(BURST_LINES, this.#left + ((nowMs - this.#filledMs) / 1000) * LINES_PER_SECOND);
    this.#filledMs = nowMs;
    if (this.#left < 1) {
      this.#leftOut++;
      return;
    }
    this.#left--;
    const fields = typeof given === 'function' ? given() : given;
    this.#logger.warn(message, this.#leftOut === 0 ? fields : { ...fields, 'left-out': this.#leftOut });
    this.#leftOut = 0;
  }
}
