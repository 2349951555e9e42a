/**
 * The memory plan's entry for clients. Connections, streaming calls and watches take from it for as long as they are open.
 * The budget for requests and responses gets what they leave, so a member serves either many clients or large requests.
 */

/** The budget's use may reach this multiple of its limit before stalled connections are closed at once. */
export const BUDGET_OVERSHOOT = 2;
/** Connections and watches may shrink the budget to this share of its full size. */
export const BUDGET_SHARE_MIN = 1 / 4;
/** What a connection's buffers may hold once it writes large chunks: see SocketCapacity. */
const LARGE_WRITER_BYTES = 1024 ** 2;
/** The share of the pool for such buffers. */
const LARGE_WRITERS_SHARE = 1 / 8;
/** Streaming calls may take this multiple of the budget's full size, so that they alone cannot exhaust the pool. */
const STREAMS_FACTOR = 2;

export class ClientPool {
  /** The present limit of the budget. */
  budgetBytes: number;
  readonly #sizeBytes: number;
  readonly #budgetBytesMax: number;
  #connectionBytes = 0;
  #largeWriterBytes = 0;
  #streamBytes = 0;
  #watchBytes = 0;

  constructor(budgetBytesMax: number, sizeBytes = Infinity) {
    this.#sizeBytes = sizeBytes;
    this.#budgetBytesMax = budgetBytesMax;
    this.budgetBytes = budgetBytesMax;
  }

  /** What connections, streaming calls and watches take. */
  get usedBytes(): number {
    return this.#connectionBytes + this.#largeWriterBytes + this.#streamBytes + this.#watchBytes;
  }

  get freeBytes(): number {
    return this.#sizeBytes - this.usedBytes;
  }

  /** Whether further connections must be refused. */
  get isExhausted(): boolean {
    return this.freeBytes < BUDGET_OVERSHOOT * BUDGET_SHARE_MIN * this.#budgetBytesMax;
  }

  /** Watches may take a little more, so that a crowd of connections does not lock out those that are open. */
  get isExhaustedForWatches(): boolean {
    return this.freeBytes < BUDGET_SHARE_MIN * this.#budgetBytesMax;
  }

  connectionsChanged(byBytes: number): void {
    this.#connectionBytes += byBytes;
    this.#resizeBudget();
  }

  setWatchBytes(bytes: number): void {
    this.#watchBytes = bytes;
    this.#resizeBudget();
  }

  /** Returns whether the pool takes a streaming call. If not, the call counts against the budget, which bounds floods. */
  tryAddStream(bytes: number): boolean {
    if (this.#streamBytes + bytes > STREAMS_FACTOR * this.#budgetBytesMax || this.isExhaustedForWatches) return false;
    this.#streamBytes += bytes;
    this.#resizeBudget();
    return true;
  }

  removeStream(bytes: number): void {
    this.#streamBytes -= bytes;
    this.#resizeBudget();
  }

  /** Returns whether a connection may write large chunks. Half of their memory is kept for the preferred ones. */
  tryAddLargeWriter(isPreferred: boolean): boolean {
    const bytesMax = (this.#sizeBytes * LARGE_WRITERS_SHARE) / (isPreferred ? 1 : 2);
    if (this.#largeWriterBytes + LARGE_WRITER_BYTES > bytesMax || this.isExhausted) return false;
    this.#largeWriterBytes += LARGE_WRITER_BYTES;
    this.#resizeBudget();
    return true;
  }

  removeLargeWriter(): void {
    this.#largeWriterBytes -= LARGE_WRITER_BYTES;
    this.#resizeBudget();
  }

  #resizeBudget(): void {
    const bytesMin = BUDGET_SHARE_MIN * this.#budgetBytesMax;
    this.budgetBytes = Math.min(this.#budgetBytesMax, Math.max(bytesMin, this.freeBytes / BUDGET_OVERSHOOT));
  }
}
