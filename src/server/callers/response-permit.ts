/** The memory of a message whose size a write decides: the write's response, or its revision's events for a watcher. */
import type { Claimant, Permit } from './lane.ts';
import type { MemoryPool } from './memory-pool.ts';

export interface WriteLimit {
  /** See MemoryPlan. */
  readonly writeBytesMax: number;
}

export class ResponsePermit {
  readonly #pool: MemoryPool;
  readonly #limit: WriteLimit;
  #permit: Permit | undefined;

  constructor(pool: MemoryPool, limit: WriteLimit) {
    this.#pool = pool;
    this.#limit = limit;
  }

  get bytes(): number {
    return this.#permit?.bytes ?? 0;
  }

  get bytesMax(): number {
    return Math.max(this.#pool.responseBytesMax, this.#limit.writeBytesMax);
  }

  /** Whether the plan has memory for a message of this size, whatever the clients hold. */
  isPlanned(bytes: number): boolean {
    return bytes <= this.#limit.writeBytesMax;
  }

  /** Whether no wait would help. The pool does not know what the allocator has kept, so the process's use counts too. */
  isTooLarge(bytes: number): boolean {
    return !this.isPlanned(bytes) && (bytes > this.#pool.responseBytesMax || this.#pool.isProcessFull());
  }

  /** Takes over a permit that its lane has granted. */
  hold(permit: Permit): void {
    this.release();
    this.#permit = permit;
  }

  /** Returns whether the permit now covers `bytes`, within its lane's limit. */
  tryGrow(bytes: number, { connection }: Claimant): boolean {
    if (this.#permit !== undefined) return this.#permit.tryGrow(bytes);
    this.#permit = this.#pool.laneOfResponse(bytes).tryAcquire(bytes, connection);
    return this.#permit !== undefined;
  }

  /** As tryGrow(), for a message that cannot wait. It may take all of the pool's free memory. */
  tryOverdraw(bytes: number): boolean {
    if (bytes <= this.bytes) return true;
    if (!this.isPlanned(bytes) && bytes - this.bytes > this.#pool.freeBytes) return false;
    this.hold(this.#pool.laneOfResponse(bytes).charge(bytes));
    return true;
  }

  release(): void {
    this.#permit?.release();
    this.#permit = undefined;
  }
}
