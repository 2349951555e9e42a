/**
 * Decides which connections write to their sockets at the end of a turn of the event loop. Short answers all leave at once. Long ones
 * leave in portions, connection after connection, and only a few portions in a turn: a put needs several turns, and would otherwise wait
 * in each of them for every client that lists or catches up.
 */

import type { Clock } from '../../ports/clock.ts';
import type { MemoryBudget } from '../../server/callers/memory-budget.ts';

/** Portions may always take this long in a turn. */
const PORTIONS_MS_MIN = 0.05;
/** They may take as long as all other work took since the last ones, so that many short calls do not starve them, but no longer than this. */
const PORTIONS_MS_MAX = 4;
/** For so long after a short answer, more short calls are expected. */
const QUIET_MS = 20;

export interface ScheduledWriter {
  /** Whether flush() will be called at the end of this turn. Only WriteScheduler changes it. */
  isFlushDue: boolean;
  /** Whether something is queued that the client and the socket have room for. */
  readonly hasChunk: boolean;
  /** Writes what is short. Returns whether a short answer was given since the last time. */
  flush(): boolean;
  /** `isQuiet` tells that no short calls would wait for a larger portion. */
  sendPortion(isQuiet: boolean): void;
}

export class WriteScheduler {
  readonly #clock: Clock;
  readonly #held: Pick<MemoryBudget, 'isFull'>;
  #due: ScheduledWriter[] = [];
  /** Those that wait to send a portion, the next one first. */
  readonly #line = new Set<ScheduledWriter>();
  #isScheduled = false;
  #answeredMs = -Infinity;
  /** When the last turn ended, if it left somebody in the line. The loop has not slept since. */
  #leftMs: number | undefined;

  constructor(clock: Clock, held: Pick<MemoryBudget, 'isFull'>) {
    this.#held = held;
    this.#clock = clock;
  }

  /** The sender has something new to write. */
  add(sender: ScheduledWriter): void {
    if (sender.isFlushDue) return;
    sender.isFlushDue = true;
    this.#due.push(sender);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#turn());
  }

  #turn(): void {
    this.#isScheduled = false;
    const due = this.#due;
    this.#due = [];
    let hasAnswered = false;
    for (const sender of due) {
      sender.isFlushDue = false;
      if (sender.flush()) hasAnswered = true;
      if (sender.hasChunk) this.#line.add(sender);
    }
    const nowMs = this.#clock.monotonicMs();
    if (hasAnswered) this.#answeredMs = nowMs;
    if (this.#line.size > 0) this.#sendPortions(nowMs);
  }

  #sendPortions(startMs: number): void {
    const othersMs = startMs - (this.#leftMs ?? startMs);
    const endMs = startMs + Math.min(Math.max(othersMs, PORTIONS_MS_MIN), PORTIONS_MS_MAX);
    // While memory is short, connections that send nothing for a moment are closed. Then nobody may be kept waiting for a later turn.
    let owed = this.#held.isFull ? this.#line.size : 0;
    const isQuiet = owed === 0 && startMs - this.#answeredMs > QUIET_MS;
    let nowMs = startMs;
    for (const sender of this.#line) {
      this.#line.delete(sender);
      if (sender.hasChunk) sender.sendPortion(isQuiet);
      if (sender.hasChunk) this.#line.add(sender);
      nowMs = this.#clock.monotonicMs();
      if (--owed <= 0 && nowMs >= endMs) break;
    }
    this.#leftMs = this.#line.size > 0 ? nowMs : undefined;
    if (this.#line.size > 0) this.#schedule();
  }
}
