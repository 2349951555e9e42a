/**
 * One FIFO queue per connection, served round-robin by bytes (deficit round-robin).
 *
 * Times are on the caller's clock, which should stand still while no item can be served. A stall then does not look
 * like overload.
 */
import { must } from '../../base/assert.ts';
import { Queue } from '../../base/queue.ts';

/** What a connection may send per round. */
const QUANTUM_BYTES = 16 * 1024;
/** A queue's rate is estimated only once its oldest item has waited this long. */
const SAMPLE_MS_MIN = 500;

interface Queued<T> {
  readonly item: T;
  /** What the item had to wait for when it was added: its queue, itself, and the bytes in flight. */
  readonly aheadBytes: number;
}

interface Flow<T> {
  readonly connection: unknown;
  /** Never empty. */
  readonly items: Queue<Queued<T>>;
  bytes: number;
  /** What the connection may still send in this round. */
  deficitBytes: number;
}

export class FairQueue<T extends { readonly costBytes: number; readonly sinceMs: number }> {
  readonly #flows = new Map<unknown, Flow<T>>();
  /** The same flows, in the order of service. */
  readonly #round = new Queue<Flow<T>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(connection: unknown): boolean {
    return this.#flows.has(connection);
  }

  /** `inFlightBytes`: what has left the queues of all connections and is not complete yet. */
  push(connection: unknown, item: T, inFlightBytes: number): void {
    let flow = this.#flows.get(connection);
    if (flow === undefined) {
      flow = { connection, items: new Queue(), bytes: 0, deficitBytes: QUANTUM_BYTES };
      this.#flows.set(connection, flow);
      this.#round.push(flow);
    }
    flow.bytes += item.costBytes;
    flow.items.push({ item, aheadBytes: flow.bytes + inFlightBytes });
    this.#size++;
  }

  shift(): T | undefined {
    for (let flow = this.#round.peek(); flow !== undefined; flow = this.#round.peek()) {
      const { item } = oldestOf(flow);
      if (item.costBytes <= flow.deficitBytes) {
        flow.deficitBytes -= item.costBytes;
        this.#removeOldest(flow);
        if (flow.items.size === 0) this.#round.shift();
        return item;
      }
      flow.deficitBytes += QUANTUM_BYTES;
      this.#round.shift();
      this.#round.push(flow);
    }
    return undefined;
  }

  /** How long a new item would wait, at the rate at which the connection's oldest item has advanced. 0 if unknown. */
  delayMs(connection: unknown, nowMs: number, inFlightBytes: number): number {
    const flow = this.#flows.get(connection);
    if (flow === undefined) return 0;
    const { item, aheadBytes } = oldestOf(flow);
    const waitedMs = nowMs - item.sinceMs;
    return waitedMs < SAMPLE_MS_MIN ? 0 : (waitedMs * (flow.bytes + inFlightBytes)) / aheadBytes;
  }

  /** Removes items from the front of each queue as long as `isStale` returns true. */
  dropWhile(isStale: (item: T) => boolean): void {
    for (let left = this.#round.size; left > 0; left--) {
      const flow = must(this.#round.shift(), 'flow');
      while (flow.items.size > 0 && isStale(oldestOf(flow).item)) this.#removeOldest(flow);
      if (flow.items.size > 0) this.#round.push(flow);
    }
  }

  #removeOldest(flow: Flow<T>): void {
    flow.bytes -= oldestOf(flow).item.costBytes;
    flow.items.shift();
    this.#size--;
    if (flow.items.size === 0) this.#flows.delete(flow.connection);
  }
}

function oldestOf<T>({ items }: Flow<T>): Queued<T> {
  return must(items.peek(), 'oldest item of a flow');
}
