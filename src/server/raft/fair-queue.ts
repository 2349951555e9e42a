/**
 * One FIFO queue per connection, served round-robin by cost (deficit round-robin).
 *
 * Times are on the caller's clock, which should stand still while no item can be served. A stall then does not look
 * like overload.
 */
import Denque from 'denque';
import { must } from '#core/base/assert.ts';

/** What a connection may send per round. */
const QUANTUM_BYTES = 16 * 1024;
/**
 * A costly item goes in its connection's next turn once the others have sent this much. It would otherwise wait until
 * every one of them had sent as much as the item costs.
 */
const OVERTAKEN_BYTES_MAX = 2 * 1024 ** 2;
/** A queue's rate is estimated only once its oldest item has waited this long. It is low while a burst still arrives. */
const SAMPLE_MS_MIN = 2000;

interface Queued<T> {
  readonly item: T;
  /** What the item had to wait for when it was added: its queue and itself. */
  readonly aheadBytes: number;
}

interface Flow<T> {
  readonly connection: unknown;
  /** Never empty. */
  readonly items: Denque<Queued<T>>;
  bytes: number;
  /** What the connection may still send in this round. */
  deficitBytes: number;
  /** FairQueue's #sentBytes when the connection last sent an item, or began to queue. */
  sentAtBytes: number;
}

export class FairQueue<T extends { readonly sizeBytes: number; readonly sinceMs: number }> {
  readonly #flows = new Map<unknown, Flow<T>>();
  /** The same flows, in the order of service. */
  readonly #round = new Denque<Flow<T>>();
  readonly #costOf: (item: T) => number;
  #size = 0;
  /** The cost of all items served so far, except early ones: they would keep each other early, and starve cheap ones. */
  #sentBytes = 0;

  /** An item's cost may change while it waits. */
  constructor(costOf: (item: T) => number) {
    this.#costOf = costOf;
  }

  get size(): number {
    return this.#size;
  }

  bytesOf(connection: unknown): number {
    return this.#flows.get(connection)?.bytes ?? 0;
  }

  push(connection: unknown, item: T): void {
    let flow = this.#flows.get(connection);
    if (flow === undefined) {
      flow = { connection, items: new Denque(), bytes: 0, deficitBytes: QUANTUM_BYTES, sentAtBytes: this.#sentBytes };
      this.#flows.set(connection, flow);
      this.#round.push(flow);
    }
    flow.bytes += item.sizeBytes;
    flow.items.push({ item, aheadBytes: flow.bytes });
    this.#size++;
  }

  shift(): T | undefined {
    for (let flow = this.#round.peekFront(); flow !== undefined; flow = this.#round.peekFront()) {
      const { item } = oldestOf(flow);
      const costBytes = this.#costOf(item);
      const isDue = costBytes <= flow.deficitBytes;
      if (isDue || this.#sentBytes - flow.sentAtBytes >= OVERTAKEN_BYTES_MAX) {
        flow.deficitBytes = Math.max(0, flow.deficitBytes - costBytes);
        if (isDue) this.#sentBytes += costBytes;
        flow.sentAtBytes = this.#sentBytes;
        this.#removeOldest(flow);
        if (flow.items.length === 0) this.#round.shift();
        return item;
      }
      flow.deficitBytes += QUANTUM_BYTES;
      this.#round.shift();
      this.#round.push(flow);
    }
    return undefined;
  }

  /**
   * How long a new item would wait, at the rate at which the connection's oldest item has advanced. 0 if unknown.
   * `inFlightBytes`: what every item waits for besides its queue.
   */
  delayMs(connection: unknown, nowMs: number, inFlightBytes: number): number {
    const flow = this.#flows.get(connection);
    if (flow === undefined) return 0;
    const { item, aheadBytes } = oldestOf(flow);
    const waitedMs = nowMs - item.sinceMs;
    return waitedMs < SAMPLE_MS_MIN ? 0 : (waitedMs * (flow.bytes + inFlightBytes)) / (aheadBytes + inFlightBytes);
  }

  /** Removes items from the front of each queue as long as `isStale` returns true. */
  dropWhile(isStale: (item: T) => boolean): void {
    for (let left = this.#round.length; left > 0; left--) {
      const flow = must(this.#round.shift(), 'flow');
      while (flow.items.length > 0 && isStale(oldestOf(flow).item)) this.#removeOldest(flow);
      if (flow.items.length > 0) this.#round.push(flow);
    }
  }

  #removeOldest(flow: Flow<T>): void {
    flow.bytes -= oldestOf(flow).item.sizeBytes;
    flow.items.shift();
    this.#size--;
    if (flow.items.length === 0) this.#flows.delete(flow.connection);
  }
}

function oldestOf<T>({ items }: Flow<T>): Queued<T> {
  return must(items.peekFront(), 'oldest item of a flow');
}
