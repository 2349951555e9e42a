import type { Clock } from '#core/ports/clock.ts';
import type { MemoryBudget } from '#server/callers/memory-budget.ts';
import { ConnectionError, ErrorCode } from './protocol.ts';

/** While the window is withheld, it is checked this often, and topped up to TRICKLE_BYTES. */
const RECHECK_MS = 250;
const TRICKLE_BYTES = 16 * 1024;

/**
 * The connection-level receive window. It is replenished whenever half of it is used, unless the memory budget is full
 * and more than a window of requests is being processed. It never closes entirely: a pending Campaign may wait for
 * a Resign on the same connection, and the connection's leases need their renewals.
 */
export class ReceiveWindow {
  readonly #sizeBytes: number;
  readonly #budget: Pick<MemoryBudget, 'isFull' | 'pendingChanged'>;
  readonly #clock: Clock;
  readonly #sendUpdate: (bytes: number) => void;
  #leftBytes: number;
  /** Size of the complete requests that have no response yet. */
  #pendingBytes = 0;
  #isRecheckDue = false;

  constructor(
    sizeBytes: number,
    budget: Pick<MemoryBudget, 'isFull' | 'pendingChanged'>,
    clock: Clock,
    sendUpdate: (bytes: number) => void,
  ) {
    this.#sizeBytes = sizeBytes;
    this.#budget = budget;
    this.#clock = clock;
    this.#sendUpdate = sendUpdate;
    this.#leftBytes = sizeBytes;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Accounts for a DATA frame. */
  take(frameBytes: number): void {
    this.#leftBytes -= frameBytes;
    if (this.#leftBytes < 0) throw new ConnectionError(ErrorCode.FlowControlError, 'more DATA than the window');
    this.#replenish();
  }

  pendingChanged(byBytes: number): void {
    this.#pendingBytes += byBytes;
    this.#budget.pendingChanged(byBytes);
    this.#replenish();
  }

  #replenish(): void {
    if (this.#leftBytes > this.#sizeBytes / 2) return;
    if (this.#pendingBytes > this.#sizeBytes && this.#budget.isFull) this.#recheckLater();
    else this.#openTo(this.#sizeBytes);
  }

  #recheckLater(): void {
    if (this.#isRecheckDue) return;
    this.#isRecheckDue = true;
    this.#clock.after(RECHECK_MS, () => {
      this.#isRecheckDue = false;
      this.#replenish();
      this.#openTo(Math.min(TRICKLE_BYTES, this.#sizeBytes));
    });
  }

  #openTo(bytes: number): void {
    const addedBytes = bytes - this.#leftBytes;
    if (addedBytes <= 0) return;
    this.#leftBytes = bytes;
    this.#sendUpdate(addedBytes);
  }
}
