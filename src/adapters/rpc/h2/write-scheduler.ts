/**
 * Decides which connections write to their sockets at the end of an event-loop iteration.
 *
 * All small responses are written immediately. Large responses are written in chunks, round-robin across connections,
 * and only a few chunks per iteration. A put takes several iterations, and would otherwise wait in each of them for
 * every client that lists keys or catches up on a watch.
 */

import type { Clock } from '#core/ports/clock.ts';
import { SLICE_GROWTH, grownSlice } from '#core/ports/slice-growth.ts';
import type { MemoryBudget } from '#server/callers/memory-budget.ts';

/** More small calls are expected for this long after a small response. */
const QUIET_MS = 20;

export interface ScheduledWriter {
  /** Whether flush() will be called at the end of this iteration. Only WriteScheduler changes it. */
  isFlushDue: boolean;
  /** Whether data is queued and both the send window and the socket have capacity for it. */
  readonly hasChunk: boolean;
  /** Writes control frames and small responses. Returns whether there was a small response since the last flush. */
  flush(): boolean;
  /** Writes one chunk. `isQuiet` means that no small calls are expected, so the chunk may be large. */
  sendChunk(isQuiet: boolean): void;
}

export class WriteScheduler {
  readonly #clock: Clock;
  readonly #budget: Pick<MemoryBudget, 'isFull'>;
  #due: ScheduledWriter[] = [];
  /** Writers waiting to send a chunk, in round-robin order. */
  readonly #waiting = new Set<ScheduledWriter>();
  #isScheduled = false;
  #respondedMs = -Infinity;
  /** End of the previous iteration's writes, if writers were left waiting. The event loop has not slept since. */
  #leftMs: number | undefined;

  constructor(clock: Clock, budget: Pick<MemoryBudget, 'isFull'>) {
    this.#budget = budget;
    this.#clock = clock;
  }

  /** Schedules a flush for a writer that has new output. */
  add(sender: ScheduledWriter): void {
    if (sender.isFlushDue) return;
    sender.isFlushDue = true;
    this.#due.push(sender);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#run());
  }

  #run(): void {
    this.#isScheduled = false;
    const due = this.#due;
    this.#due = [];
    let hasResponded = false;
    for (const sender of due) {
      sender.isFlushDue = false;
      if (sender.flush()) hasResponded = true;
      if (sender.hasChunk) this.#waiting.add(sender);
    }
    const nowMs = this.#clock.monotonicMs();
    if (hasResponded) this.#respondedMs = nowMs;
    if (this.#waiting.size > 0) this.#sendChunks(nowMs);
  }

  #sendChunks(startMs: number): void {
    const othersMs = startMs - (this.#leftMs ?? startMs);
    const endMs = startMs + grownSlice(SLICE_GROWTH.send, othersMs);
    // When the memory budget is full, a connection that makes no progress may be closed. So every waiting writer
    // must send a chunk in this iteration.
    let owed = this.#budget.isFull ? this.#waiting.size : 0;
    const isQuiet = owed === 0 && startMs - this.#respondedMs > QUIET_MS;
    let nowMs = startMs;
    for (const sender of this.#waiting) {
      this.#waiting.delete(sender);
      if (sender.hasChunk) sender.sendChunk(isQuiet);
      if (sender.hasChunk) this.#waiting.add(sender);
      nowMs = this.#clock.monotonicMs();
      if (--owed <= 0 && nowMs >= endMs) break;
    }
    this.#leftMs = this.#waiting.size > 0 ? nowMs : undefined;
    if (this.#waiting.size > 0) this.#schedule();
  }
}
