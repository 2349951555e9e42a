/**
 * A shared limit on the memory that requests and responses occupy while their clients are slow to send or read them.
 * Above the limit, the stalled connections that hold the most are closed. A client that keeps reading is not evicted.
 */
import type { Clock } from '../../ports/clock.ts';
import { Refusals } from './refusals.ts';

/** A user of the budget, usually a connection. */
export interface Holder {
  /** The client's address, if known. */
  readonly remote?: string;
  readonly heldBytes: number;
  /** Total bytes released so far: read by the client, or no longer needed. */
  readonly releasedBytes: number;
  /** Releases everything at once. */
  evict(): void;
}

export const MEMORY_BUDGET_BYTES_MAX = 256 * 1024 ** 2;
/** How often the holders' progress is checked while the budget is exceeded. */
const POLL_MS = 250;
/** A holder that releases less than this between two checks counts as stalled. */
const MOVED_BYTES_MIN = 16 * 1024;
/** Eviction stops once the holders use at most this share of the limit. */
const EVICTION_TARGET_SHARE = 0.75;
/** Holders of less than the average divided by this are never evicted. */
const SMALL_HOLDER_DIVISOR = 4;

export class MemoryBudget {
  readonly max: number;
  readonly #clock: Clock;
  readonly #refusals: Refusals;
  /** Each holder's releasedBytes at the last check; undefined before its first check. */
  readonly #holders = new Map<Holder, number | undefined>();
  /** Bytes that belong to holders, and bytes that belong to none. */
  #heldBytes = 0;
  #otherBytes = 0;
  #isPolling = false;

  constructor(clock: Clock, max = MEMORY_BUDGET_BYTES_MAX, refusals = new Refusals()) {
    this.#refusals = refusals;
    this.#clock = clock;
    this.max = max;
  }

  get total(): number {
    return this.#heldBytes + this.#otherBytes;
  }

  get isFull(): boolean {
    return this.total > this.max;
  }

  /** The part of it that belongs to no holder. */
  get otherBytes(): number {
    return this.#otherBytes;
  }

  join(holder: Holder): void {
    this.#holders.set(holder, undefined);
  }

  /** Call after the holder has released everything. */
  leave(holder: Holder): void {
    this.#holders.delete(holder);
  }

  /** Records a change, positive or negative, in a holder's bytes. */
  changed(byBytes: number): void {
    this.#heldBytes += byBytes;
    this.#watch();
  }

  /** Like changed(), for memory that eviction cannot free. */
  otherChanged(byBytes: number): void {
    this.#otherBytes += byBytes;
    this.#watch();
  }

  #watch(): void {
    if (this.isFull && !this.#isPolling) this.#schedulePoll();
  }

  #schedulePoll(): void {
    this.#isPolling = true;
    this.#clock.after(POLL_MS, () => {
      this.#isPolling = false;
      this.#poll();
      if (this.isFull) this.#schedulePoll();
      else this.#forget();
    });
  }

  #poll(): void {
    const stalled: Holder[] = [];
    for (const [holder, before] of this.#holders) {
      const { releasedBytes } = holder;
      this.#holders.set(holder, releasedBytes);
      const moved = before === undefined ? Infinity : releasedBytes - before;
      if (holder.heldBytes > 0 && moved < MOVED_BYTES_MIN) stalled.push(holder);
    }
    if (!this.isFull) return;
    stalled.sort((a, b) => b.heldBytes - a.heldBytes);
    // A holder that is small compared with the others is not the cause of the shortage.
    const bytesMin = this.#heldBytes / this.#holders.size / SMALL_HOLDER_DIVISOR;
    for (const holder of stalled) {
      if (this.#heldBytes <= this.max * EVICTION_TARGET_SHARE || holder.heldBytes < bytesMin) return;
      this.#refusals.record('memory', { remote: holder.remote, bytes: holder.heldBytes });
      holder.evict();
    }
  }

  #forget(): void {
    for (const holder of this.#holders.keys()) this.#holders.set(holder, undefined);
  }
}
