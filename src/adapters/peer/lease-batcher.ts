/**
 * Collects one kind of lease request to one member into batches (lease-batch.ts). On its own, each request occupies a
 * connection for a round trip, so a busy follower would need hundreds of connections to a distant leader.
 */
import type { Clock } from '#core/ports/clock.ts';
import { BATCH_LEASES_MAX, type BatchResults, type LeaseTimes } from './lease-batch.ts';

/** A batch waits a millisecond for each one in flight, up to this long. At 300 ms per batch, about 17 are in flight. */
const DELAY_MS_MAX = 50;
/** A member that serves no batches may have been replaced or upgraded by then. */
const UNSUPPORTED_MS = 60_000;

export interface LeaseBatcherDeps {
  readonly clock: Clock;
  /** Resolves to undefined for an etcd member, which does not serve batches. */
  readonly sendBatch: (ids: readonly bigint[]) => Promise<BatchResults | undefined>;
  readonly sendOne: (ID: bigint) => Promise<LeaseTimes>;
}

interface Request {
  readonly ID: bigint;
  readonly resolve: (times: LeaseTimes | Promise<LeaseTimes>) => void;
  readonly reject: (error: unknown) => void;
}

export class LeaseBatcher {
  readonly #deps: LeaseBatcherDeps;
  /** A flush is scheduled while this is not empty. */
  readonly #collected: Request[] = [];
  #inFlight = 0;
  #unsupportedUntilMs = -Infinity;

  constructor(deps: LeaseBatcherDeps) {
    this.#deps = deps;
  }

  send(ID: bigint): Promise<LeaseTimes> {
    const { clock, sendOne } = this.#deps;
    if (clock.monotonicMs() < this.#unsupportedUntilMs) return sendOne(ID);
    return new Promise((resolve, reject) => {
      if (this.#collected.push({ ID, resolve, reject }) > 1) return;
      if (this.#inFlight === 0) clock.soon(() => this.#flush());
      else clock.after(Math.min(this.#inFlight, DELAY_MS_MAX), () => this.#flush());
    });
  }

  #flush(): void {
    while (this.#collected.length > 0) void this.#run(this.#collected.splice(0, BATCH_LEASES_MAX));
  }

  async #run(requests: readonly Request[]): Promise<void> {
    const { clock, sendBatch, sendOne } = this.#deps;
    const [first] = requests;
    this.#inFlight++;
    try {
      const isSingle = first !== undefined && requests.length === 1;
      const results = isSingle ? [await sendOne(first.ID)] : await sendBatch(requests.map(({ ID }) => ID));
      if (results === undefined) this.#unsupportedUntilMs = clock.monotonicMs() + UNSUPPORTED_MS;
      requests.forEach(({ ID, resolve }, at) => resolve(results?.[at] ?? sendOne(ID)));
    } catch (error) {
      for (const { reject } of requests) reject(error);
    } finally {
      this.#inFlight--;
    }
  }
}
