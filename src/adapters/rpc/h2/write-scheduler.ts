/**
 * Decides which connections write to their sockets at the end of an event-loop iteration.
 *
 * All small responses are written immediately. Large responses are written in chunks, round-robin across connections,
 * and only a few chunks per iteration. A put takes several iterations, and would otherwise wait in each of them for
 * every client that lists keys or catches up on a watch.
 *
 * Responses of many megabytes share the time equally with the others. Within a crowd of shorter ones, a list would
 * otherwise wait for the entire crowd before each of its chunks. For the same reason, every other chunk of theirs goes
 * to the shortest of them.
 *
 * Watch events get more chunks in a long iteration. Their volume follows the writes, so with a fixed number of chunks
 * the watchers of a busy member would fall ever further behind.
 */

import type { Clock } from '#core/ports/clock.ts';
import type { TimeBudget } from '#core/ports/time-budget.ts';

/** More small calls are expected for this long after a small response. */
const QUIET_MS = 20;
/** A chunk that takes longer was interrupted, for example by a garbage collection. */
const CHUNK_MS_MAX = 3;

export interface ScheduledWriter {
  /** Whether flush() will be called at the end of this iteration. Only WriteScheduler changes it. */
  isFlushDue: boolean;
  /** Whether data is queued and both the send window and the socket have capacity for it. */
  readonly hasChunk: boolean;
  /** Whether the last chunk had messages of a bidirectional stream, such as a watch. */
  readonly isStreaming: boolean;
  /** The size of the queued response of many megabytes, or 0. */
  readonly longResponseBytes: number;
  /** Writes control frames and small responses. Returns whether there was a small response since the last flush. */
  flush(): boolean;
  /** Writes one chunk. `isQuiet` means that no small calls are expected, so the chunk may be large. */
  sendChunk(isQuiet: boolean): void;
}

export class WriteScheduler {
  readonly #clock: Clock;
  readonly #time: TimeBudget;
  #due: ScheduledWriter[] = [];
  /** Writers waiting to send a chunk, in round-robin order: those with a long response, and the others. None is in both. */
  readonly #long = new Set<ScheduledWriter>();
  readonly #others = new Set<ScheduledWriter>();
  /** How much more time #long has had than #others, while both were waiting. */
  #longLeadMs = 0;
  #isShortestsTurn = false;
  #isScheduled = false;
  #respondedMs = -Infinity;
  /** How long streaming writers may still send until the next iteration's writes. */
  #streamingMs = 0;

  constructor(clock: Clock, time: TimeBudget) {
    this.#time = time;
    this.#clock = clock;
  }

  /** Schedules a flush for a writer that has new output. */
  add(sender: ScheduledWriter): void {
    if (sender.isFlushDue) return;
    sender.isFlushDue = true;
    this.#due.push(sender);
    this.#schedule();
  }

  /**
   * As add(), for a writer whose socket has become empty. A TLS socket does so only in the iteration after a write, so
   * a streaming writer must continue from here to send more than one chunk per iteration.
   */
  drained(sender: ScheduledWriter): void {
    if (this.#streamingMs > 0 && sender.isStreaming && sender.hasChunk) this.#stream(sender);
    this.add(sender);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.soon(() => this.#run());
  }

  #run(): void {
    this.#isScheduled = false;
    const hasWaited = this.#hasWaiting;
    const due = this.#due;
    this.#due = [];
    let hasResponded = false;
    for (const sender of due) {
      sender.isFlushDue = false;
      if (sender.flush()) hasResponded = true;
      this.#enqueue(sender);
    }
    const nowMs = this.#clock.monotonicMs();
    if (hasResponded) this.#respondedMs = nowMs;
    this.#streamingMs = this.#time.sliceMs('events', nowMs);
    if (this.#hasWaiting) this.#sendChunks(nowMs, hasWaited);
  }

  get #hasWaiting(): boolean {
    return this.#long.size + this.#others.size > 0;
  }

  #enqueue(sender: ScheduledWriter): void {
    if (!sender.hasChunk || this.#long.has(sender) || this.#others.has(sender)) return;
    (sender.longResponseBytes > 0 ? this.#long : this.#others).add(sender);
  }

  #sendChunks(startMs: number, hasWaited: boolean): void {
    const endMs = startMs + this.#time.sliceMs('responses', startMs, hasWaited);
    const isQuiet = startMs - this.#respondedMs > QUIET_MS;
    let nowMs = startMs;
    while (nowMs < endMs) {
      const isShared = this.#long.size > 0 && this.#others.size > 0;
      const isLong = isShared ? this.#longLeadMs <= 0 : this.#long.size > 0;
      const queue = isLong ? this.#long : this.#others;
      const [sender] = isLong ? [this.#nextLong()] : queue;
      if (sender === undefined) break;
      queue.delete(sender);
      if (sender.hasChunk) sender.sendChunk(isQuiet);
      this.#enqueue(sender);
      const beforeMs = nowMs;
      nowMs = this.#clock.monotonicMs();
      if (isShared) this.#longLeadMs += (isLong ? 1 : -1) * Math.min(nowMs - beforeMs, CHUNK_MS_MAX);
    }
    this.#time.spent(startMs, nowMs);
    this.#sendStreams(this.#others);
    this.#sendStreams(this.#long);
    if (this.#hasWaiting) this.#schedule();
  }

  #nextLong(): ScheduledWriter | undefined {
    let [next] = this.#long;
    this.#isShortestsTurn = !this.#isShortestsTurn;
    if (next === undefined || !this.#isShortestsTurn) return next;
    for (const sender of this.#long) if (sender.longResponseBytes < next.longResponseBytes) next = sender;
    return next;
  }

  /** Sends further chunks of streaming writers, round-robin, while they have time left. */
  #sendStreams(queue: Set<ScheduledWriter>): void {
    for (const sender of queue) {
      if (this.#streamingMs <= 0) break;
      if (!sender.isStreaming) continue;
      queue.delete(sender);
      if (sender.hasChunk) this.#stream(sender);
      this.#enqueue(sender);
    }
  }

  /** Sends one chunk of a streaming writer. */
  #stream(sender: ScheduledWriter): void {
    const startMs = this.#clock.monotonicMs();
    sender.sendChunk(false);
    const endMs = this.#clock.monotonicMs();
    this.#time.spent(startMs, endMs);
    this.#streamingMs -= endMs - startMs;
  }
}
