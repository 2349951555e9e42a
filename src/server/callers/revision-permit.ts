/** Lets the watch hub build a large revision's responses within the memory pool. */
import type { RevisionMemory } from '#core/watch/ports.ts';
import type { Claimant } from './lane.ts';
import { type MemoryPool, READ_BYTES_MAX } from './memory-pool.ts';
import { ResponsePermit, type WriteLimit } from './response-permit.ts';

/** The permit belongs to the lane `longReads`, which waits until the other lanes have returned enough. */
export class RevisionPermit implements RevisionMemory {
  readonly #pool: MemoryPool;
  readonly #permit: ResponsePermit;
  readonly #claimant: Claimant = { connection: this, cancelled: false };
  /** Ends the current wait. */
  #leave: (() => void) | undefined;

  constructor(pool: MemoryPool, limit: WriteLimit) {
    this.#pool = pool;
    this.#permit = new ResponsePermit(pool, limit);
  }

  get isHeld(): boolean {
    return this.#permit.bytes > 0;
  }

  isTooLarge(bytes: number): boolean {
    return this.#permit.isTooLarge(bytes);
  }

  tryGrow(bytes: number): boolean {
    // The plan's share for one large write is free unless earlier events are undelivered.
    if (bytes <= READ_BYTES_MAX || (this.#permit.isPlanned(bytes) && !this.#pool.events.isFull)) return true;
    return this.#permit.tryGrow(bytes, this.#claimant);
  }

  wait(bytes: number, resume: () => void): void {
    this.release();
    this.#pool.noteGarbage(bytes);
    // Doubling keeps the work of all dropped attempts below twice that of the last one.
    const wantedBytes = Math.min(2 * bytes, this.#permit.bytesMax);
    this.#leave = this.#pool.longReads.enqueue(wantedBytes, this.#claimant, (permit) => {
      this.#permit.hold(permit);
      resume();
    });
  }

  release(): void {
    this.#leave?.();
    this.#leave = undefined;
    this.#permit.release();
  }

  noteCancelled(revision: number, watchers: number): void {
    const fields = { request: 'watch', revision, watchers, 'max-bytes': this.#permit.bytesMax };
    this.#pool.refusals.record('response-size', fields);
  }
}
