/** Charges one HTTP request to the memory budget: its body while it is received, or its response until it is sent. */
import type { MemoryBudget, Holder } from '#server/callers/memory-budget.ts';
import type { SharedBuffers } from '#server/callers/shared-buffers.ts';

export class RequestMemory implements Holder {
  readonly #budget: MemoryBudget;
  readonly #end: () => void;
  #heldBytes = 0;
  #releasedBytes = 0;
  #uploadBytes = 0;
  #segments: readonly Uint8Array[] = [];
  #isOver = false;
  pendingBytes = 0;
  isPaused = false;
  /** Set for the response of a large read, before the first changed(): see Holder.admittedBytes. */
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

  get sharedBytes(): number {
    return this.isAdmitted ? 0 : lengthOf(this.#segments);
  }

  get printedBytes(): number {
    return this.isAdmitted ? this.#heldBytes - lengthOf(this.#segments) : 0;
  }

  get releasedBytes(): number {
    return this.#releasedBytes;
  }

  /** Records a change in memory use. `byBytes` may be negative. */
  changed(byBytes: number): void {
    if (this.#isOver) return;
    this.#heldBytes += byBytes;
    if (byBytes < 0) this.#releasedBytes -= byBytes;
    if (this.isAdmitted) this.#budget.admittedChanged(byBytes);
    this.#budget.changed(byBytes);
  }

  /** Holds an encoded response until releaseSegments(). A segment that other calls hold too is counted once. */
  retain(segments: readonly Uint8Array[]): void {
    this.#segments = segments;
    for (const segment of segments) this.#shared.retain(segment);
    this.changed(lengthOf(segments));
  }

  releaseSegments(): void {
    const bytes = lengthOf(this.#segments);
    for (const segment of this.#segments) this.#shared.release(segment);
    this.#segments = [];
    this.#shared.dequeued(bytes);
    this.changed(-bytes);
  }

  get #shared(): SharedBuffers {
    return this.isAdmitted ? this.#budget.sharedAdmitted : this.#budget.shared;
  }

  /** Raises the memory use to `bytes` once the budget allows it. Resolves to false if the request must be refused. */
  async reserve(bytes: number, signal: AbortSignal, mayWait = true): Promise<boolean> {
    const { requests } = this.#budget;
    const take = (): void => {
      requests.uploadChanged(bytes - this.#uploadBytes);
      this.#uploadBytes = bytes;
      this.changed(bytes - this.#heldBytes);
    };
    if (this.#isOver) return false;
    const verdict = requests.decide(this, bytes, mayWait);
    if (verdict === 'admit') take();
    if (verdict !== 'wait') return verdict === 'admit';
    this.isPaused = true;
    return new Promise((resolve) => {
      const done = (isAdmitted: boolean): void => {
        this.isPaused = false;
        if (isAdmitted) take();
        resolve(isAdmitted);
      };
      requests.wait({ bytes, connection: this, isGone: () => this.#isOver || signal.aborted, done });
    });
  }

  /** Records that a part of the reserved body has arrived, or that a part of the response was sent. */
  noteProgress(bytes: number): void {
    this.#releasedBytes += bytes;
  }

  /** The request is complete, and waits for the server. */
  complete(): void {
    this.#endUpload();
    this.pendingBytes = this.#heldBytes;
    this.#budget.pendingChanged(this.pendingBytes);
  }

  #endUpload(): void {
    this.#budget.requests.uploadChanged(-this.#uploadBytes);
    this.#uploadBytes = 0;
  }

  over(): void {
    if (this.#isOver) return;
    this.#endUpload();
    this.#budget.pendingChanged(-this.pendingBytes);
    this.pendingBytes = 0;
    this.releaseSegments();
    this.changed(-this.#heldBytes);
    this.#isOver = true;
    this.#budget.leave(this);
  }

  evict(): void {
    this.over();
    this.#end();
  }
}

function lengthOf(segments: readonly Uint8Array[]): number {
  return segments.reduce((sum, { length }) => sum + length, 0);
}
