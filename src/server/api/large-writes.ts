/**
 * Paces the large writes that have been received. The pool's spare memory may hold more of them than the log can take
 * within the request timeout, which begins with the proposal. So only the limit of the lane `requests` is proposed at a
 * time, and the others wait until their own deadline.
 *
 * Amid many writers, a connection's share of the log may be smaller still. A write that its connection's queue refuses
 * behind other large writes therefore waits for those, and is proposed again. A refused write has not entered the log.
 */
import Denque from 'denque';
import { contextCanceled, isEtcdError } from '#core/base/etcd-error.ts';
import type { Caller } from '../callers/caller.ts';
import { Lane } from '../callers/lane.ts';
import { type MemoryPool, REQUEST_COPIES } from '../callers/memory-pool.ts';

/** A smaller request has no permit of the lane `requests`. */
const LARGE_BYTES_MIN = 64 * 1024;

/** A connection's large writes that have had their turn. If one is deferred, another is running. */
interface Burst {
  running: number;
  /** Resumes each deferred write, oldest first. */
  readonly deferred: Denque<() => void>;
}

export class LargeWrites {
  readonly #requests: Lane;
  /** Not a lane of the pool, which already counts these writes. */
  readonly #proposed: Lane;
  readonly #bursts = new Map<unknown, Burst>();
  readonly #requestDeadlineMs: () => number;

  /** `requestDeadlineMs` returns when a write that is proposed now would time out. */
  constructor(pool: MemoryPool, requestDeadlineMs: () => number) {
    this.#requestDeadlineMs = requestDeadlineMs;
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
      return await this.#runInBurst(caller, propose);
    } finally {
      permit.release();
      this.#proposed.serve();
    }
  }

  async #runInBurst<T>(caller: Caller, propose: () => Promise<T>): Promise<T> {
    const { connection, deadlineMs = Infinity } = caller;
    const burst = this.#bursts.get(connection) ?? { running: 0, deferred: new Denque<() => void>() };
    this.#bursts.set(connection, burst);
    let isFirst = burst.running++ === 0;
    try {
      for (;;) {
        try {
          return await propose();
        } catch (error) {
          // A client with little time left is better served by the refusal.
          if (isFirst || !isEtcdError(error, 'TooManyRequests') || deadlineMs <= this.#requestDeadlineMs()) throw error;
        }
        isFirst = await defer(burst);
        if (caller.cancelled) throw contextCanceled();
      }
    } finally {
      burst.running--;
      // Two, so that the burst speeds up again once the other writers have left.
      for (let i = 0; i < 2; i++) burst.deferred.shift()?.();
      if (burst.running === 0) this.#bursts.delete(connection);
    }
  }
}

/** Waits until a running write has ended, unless there is none. Resolves to whether the write now runs first. */
async function defer(burst: Burst): Promise<boolean> {
  if (burst.running === 1) return true;
  burst.running--;
  return new Promise((resolve) => burst.deferred.push(() => resolve(burst.running++ === 0)));
}
