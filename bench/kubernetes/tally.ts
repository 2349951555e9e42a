import { CallError } from '../load/client.ts';
import { Latencies } from '../load/latencies.ts';

export type Operation = 'writes' | 'LISTs' | 'compactions' | 'watches';

/** What the clients observe during one phase. Latencies cover the measured time; failures cover the warm-up too. */
export class Tally {
  /** On the clock of `performance.now()`. */
  readonly measuredFromMs: number;
  /** Of successful writes, from their scheduled time. */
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
    watches: new Map(),
  };
  scheduledWrites = 0;

  constructor(measuredFromMs: number) {
    this.measuredFromMs = measuredFromMs;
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
