import { CallError } from '../load/client.ts';
import { Latencies } from '../load/latencies.ts';

export type Operation = 'writes' | 'LISTs' | 'compactions';

/** What the clients observe during one phase. Latencies cover the measured time; failures cover the warm-up too. */
export class Tally {
  /** On the clock of `performance.now()`. */
  readonly measuredFromMs: number;
  /** Infinite while a phase without a fixed duration runs. */
  endMs: number;
  /** The latency of successful writes, from their scheduled time. */
  readonly writes = new Latencies();
  /** From the scheduled time of a put until its event arrives. */
  readonly watchDelays = new Latencies();
  /** How late the load generator issued a write. */
  readonly generatorLag = new Latencies();
  readonly podLists = new Latencies();
  /** Counts by error text. */
  readonly failures: Readonly<Record<Operation, Map<string, number>>> = {
    writes: new Map(),
    LISTs: new Map(),
    compactions: new Map(),
  };
  scheduledWrites = 0;
  /** The values of the writes that `acknowledgedPerSecond` counts. */
  payloadBytes = 0;
  cancelledWatchers = 0;
  /** The longest time from the acknowledgement of a write until a watcher had its event or was cancelled. */
  watchLagMs = 0;
  /** The fewest writes that were pending in the last quarter of the measured time. */
  lastingBacklog = Infinity;
  #acknowledged = 0;

  constructor(measuredFromMs: number, durationMs = Infinity) {
    this.measuredFromMs = measuredFromMs;
    this.endMs = measuredFromMs + durationMs;
  }

  get durationMs(): number {
    return this.endMs - this.measuredFromMs;
  }

  /** Counts responses within the measured time, and so not a backlog that the server works off afterwards. */
  get acknowledgedPerSecond(): number {
    return (this.#acknowledged * 1000) / this.durationMs;
  }

  acknowledge(dueMs: number, valueBytes = 0): void {
    this.record(this.writes, dueMs);
    const nowMs = performance.now();
    if (nowMs < this.measuredFromMs || nowMs > this.endMs) return;
    this.#acknowledged++;
    this.payloadBytes += valueBytes;
  }

  recordBacklog(pending: number, atMs: number): void {
    if (atMs >= this.measuredFromMs + 0.75 * this.durationMs)
      this.lastingBacklog = Math.min(this.lastingBacklog, pending);
  }

  recordWatchLag(lagMs: number): void {
    if (performance.now() >= this.measuredFromMs) this.watchLagMs = Math.max(this.watchLagMs, lagMs);
  }

  /** Records the time since `dueMs`, unless that was during the warm-up. */
  record(latencies: Latencies, dueMs: number): void {
    if (dueMs >= this.measuredFromMs) latencies.recordMs(performance.now() - dueMs);
  }

  fail(operation: Operation, text: string): void {
    this.failures[operation].set(text, (this.failures[operation].get(text) ?? 0) + 1);
  }

  /** Counts an error response of the server. Rethrows anything else, such as a lost connection or a wrong result. */
  failWith(operation: Operation, error: unknown): void {
    if (!(error instanceof CallError) || error.status < 0) throw error;
    this.fail(operation, error.text);
  }

  failed(operation: Operation): number {
    return [...this.failures[operation].values()].reduce((sum, count) => sum + count, 0);
  }
}
