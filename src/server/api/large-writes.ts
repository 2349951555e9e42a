/**
 * Paces the large writes that have been received. The pool's spare memory may hold more of them than the log can take
 * within the request timeout, which begins with the proposal. So only the limit of the lane `requests` is proposed at a
 * time, and the others wait until their own deadline.
 */
import type { Caller } from '../callers/caller.ts';
import { Lane } from '../callers/lane.ts';
import { type MemoryPool, REQUEST_COPIES } from '../callers/memory-pool.ts';

/** A smaller request has no permit of the lane `requests`. */
const LARGE_BYTES_MIN = 64 * 1024;

export class LargeWrites {
  readonly #requests: Lane;
  /** Not a lane of the pool, which already counts these writes. */
  readonly #proposed: Lane;

  constructor(pool: MemoryPool) {
    this.#requests = pool.requests;
    this.#proposed = new Lane({
      get floorBytes() {
        return pool.floorBytes;
      },
      limitOf: () => pool.requests.limitBytes,
      // Only the limit decides.
      sizeBytes: 0,
      freeBytes: 0,
      overtakingBytes: 0,
      spareBytesOf: () => -Infinity,
      solePermitBytesMax: () => Infinity,
      changed: () => {},
      waitersChanged: (by) => {
        if (by > 0) this.#proposed.serve();
      },
    });
  }

  /** Rejects with Canceled if the caller leaves while it waits. */
  run<T>(caller: Caller, propose: () => Promise<T>): Promise<T> {
    const bytes = caller.heldBytes ?? 0;
    // On the grpc-js transport, no permit would bound the waiting writes.
    if (bytes < LARGE_BYTES_MIN || this.#requests.bytesOf(caller.connection) === 0) return propose();
    return this.#runInTurn(caller, REQUEST_COPIES * bytes, propose);
  }

  async #runInTurn<T>(caller: Caller, bytes: number, propose: () => Promise<T>): Promise<T> {
    const permit = this.#proposed.tryAcquire(bytes, caller.connection) ?? (await this.#proposed.acquire(bytes, caller));
    try {
      return await propose();
    } finally {
      permit.release();
      this.#proposed.serve();
    }
  }
}
