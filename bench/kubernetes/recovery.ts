/** Decides from samples when a disturbed load is normal again. */

/** The same for all servers. A threshold relative to each server's usual latency would be stricter for the faster one. */
export const NORMAL_MS = 500;

export interface Sample {
  readonly atMs: number;
  /** How long the oldest pending write has waited. */
  readonly writeDelayMs: number;
  /** How far the slowest watcher is behind. */
  readonly watchLagMs: number;
  /** Totals since the load began. */
  readonly failedWrites: number;
  readonly cancelledWatchers: number;
}

export class Recovery {
  /** The times of the last abnormal samples. */
  #latencyAtMs = -Infinity;
  #watchLagAtMs = -Infinity;
  #last: Sample | undefined;

  add(sample: Sample): void {
    const last = this.#last ?? sample;
    if (sample.writeDelayMs > NORMAL_MS || sample.failedWrites > last.failedWrites) this.#latencyAtMs = sample.atMs;
    if (sample.watchLagMs > NORMAL_MS || sample.cancelledWatchers > last.cancelledWatchers)
      this.#watchLagAtMs = sample.atMs;
    this.#last = sample;
  }

  /** How long after `fromMs` each was last abnormal. */
  since(fromMs: number): { latencyMs: number; watchLagMs: number } {
    return { latencyMs: Math.max(0, this.#latencyAtMs - fromMs), watchLagMs: Math.max(0, this.#watchLagAtMs - fromMs) };
  }

  /** For how long all samples have been normal, counting from `fromMs` at the earliest. */
  normalForMs(fromMs: number): number {
    return (this.#last?.atMs ?? -Infinity) - Math.max(fromMs, this.#latencyAtMs, this.#watchLagAtMs);
  }
}
