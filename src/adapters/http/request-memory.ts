/** Charges one HTTP request to the memory budget: its body while it is received, or its response until it is sent. */
import type { MemoryBudget, Holder } from '#server/callers/memory-budget.ts';

export class RequestMemory implements Holder {
  readonly #budget: MemoryBudget;
  readonly #end: () => void;
  #heldBytes = 0;
  #releasedBytes = 0;
  #isOver = false;
  /** Set for the response of a large read: see Holder.admittedBytes. */
  isAdmitted = false;

  /** `end` aborts the request. It is called when the budget evicts the request. */
  constructor(budget: MemoryBudget, end: () => void) {
    this.#budget = budget;
    this.#end = end;
    budget.join(this);
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  get admittedBytes(): number {
    return this.isAdmitted ? this.#heldBytes : 0;
  }

  get releasedBytes(): number {
    return this.#releasedBytes;
  }

  /** Records a change in memory use. `byBytes` may be negative. */
  changed(byBytes: number): void {
    if (this.#isOver) return;
    this.#heldBytes += byBytes;
    if (byBytes < 0) this.#releasedBytes -= byBytes;
    this.#budget.changed(byBytes);
  }

  over(): void {
    if (this.#isOver) return;
    this.changed(-this.#heldBytes);
    this.#isOver = true;
    this.#budget.leave(this);
  }

  evict(): void {
    this.over();
    this.#end();
  }
}
