/**
 * Reserves the memory for printing a large message as JSON. Many calls may share one range or one event, but each needs
 * a copy of its own to print it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { MemoryBudget } from '#server/callers/memory-budget.ts';
import { Semaphore } from '#server/semaphore.ts';
import type { RequestMemory } from '../request-memory.ts';

/** A message is joined into one buffer, and base64 adds a third. */
export const PRINTED_COPIES = 2.5;
/** The share of the budget that printed messages may take however full it is. */
const GUARANTEED_SHARE = 0.5;
const POLL_MS = 5;

export class PrintGate {
  readonly #budget: MemoryBudget;
  /** One slot, in which a message waits for memory. */
  readonly #slot = new Semaphore(1);
  /** The holders of printed messages. Those that hold nothing any more are removed on the next call. */
  readonly #printed = new Set<RequestMemory>();
  #waiting = 0;

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
    budget.addWaiters(() => (this.#waiting > 0 ? [this] : []));
  }

  /** Charges `held` for the copies of a message of `bytes`, once they fit. Resolves to false if `signal` aborts first. */
  async reserve(held: RequestMemory, bytes: number, signal: AbortSignal): Promise<boolean> {
    held.isPaused = true;
    this.#waiting++;
    const hasSlot = await this.#slot.acquire(signal);
    while (!signal.aborted && !this.#fits()) await sleep(POLL_MS);
    this.#waiting--;
    held.isPaused = false;
    if (hasSlot) this.#slot.release();
    if (signal.aborted) return false;
    held.changed(Math.ceil(bytes * PRINTED_COPIES));
    this.#printed.add(held);
    return true;
  }

  #fits(): boolean {
    let bytes = 0;
    for (const held of this.#printed) {
      if (held.heldBytes === 0) this.#printed.delete(held);
      bytes += held.heldBytes;
    }
    return !this.#budget.isFull || bytes <= this.#budget.max * GUARANTEED_SHARE;
  }
}
