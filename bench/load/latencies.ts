import { createHistogram } from 'node:perf_hooks';

const US_MAX = 600_000_000;

/** Records any number of latencies in bounded memory, to three significant digits. */
export class Latencies {
  readonly #histogram = createHistogram({ lowest: 1, highest: US_MAX, figures: 3 });

  get count(): number {
    return this.#histogram.count;
  }

  recordMs(ms: number): void {
    this.#histogram.record(Math.min(US_MAX, Math.max(1, Math.round(ms * 1000))));
  }

  /** In milliseconds. Throws if nothing was recorded, so that a missing measurement does not look fast. */
  percentileMs(percent: number): number {
    this.#assertAny();
    return this.#histogram.percentile(percent) / 1000;
  }

  get maxMs(): number {
    this.#assertAny();
    return this.#histogram.max / 1000;
  }

  get meanMs(): number {
    this.#assertAny();
    return this.#histogram.mean / 1000;
  }

  #assertAny(): void {
    if (this.count === 0) throw new Error('no request completed in the measured time');
  }
}
