import type { MemoryBudget } from '../../server/callers/memory-budget.ts';
import { ConnectionError, ErrorCode } from './protocol.ts';

/**
 * The connection-level receive window. It is replenished whenever half of it is used, unless the memory budget is full
 * and more than a window of requests is being processed. Those need no further input to finish, so the window reopens.
 */
export class ReceiveWindow {
  readonly #sizeBytes: number;
  readonly #budget: Pick<MemoryBudget, 'isFull' | 'pendingChanged'>;
  readonly #sendUpdate: (bytes: number) => void;
  #leftBytes: number;
  /** Size of the complete requests that have no response yet. */
  #pendingBytes = 0;

  constructor(
    sizeBytes: number,
    budget: Pick<MemoryBudget, 'isFull' | 'pendingChanged'>,
    sendUpdate: (bytes: number) => void,
  ) {
    this.#sizeBytes = sizeBytes;
    this.#budget = budget;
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
    const usedBytes = this.#sizeBytes - this.#leftBytes;
    if (usedBytes < this.#sizeBytes / 2 || (this.#pendingBytes > this.#sizeBytes && this.#budget.isFull)) return;
    this.#leftBytes = this.#sizeBytes;
    this.#sendUpdate(usedBytes);
  }
}
