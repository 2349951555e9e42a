/**
 * One kind of use of the memory pool: a semaphore that counts bytes, and serves its waiters round-robin by connection.
 *
 * Invariants:
 * - Below its floor, a lane grants a permit whatever the other lanes hold. Only a very large one needs free memory.
 * - A connection's waiters are served in order. Only a small permit overtakes those of other connections.
 * - A connection that holds half of the lane waits, so that its slow uploads cannot hold up the others.
 */
import { contextCanceled } from '#core/base/etcd-error.ts';
import type { Caller } from './caller.ts';

/** Permits up to this size may exceed the lane's limit by its floor, so that they need not wait behind large ones. */
const SMALL_PERMIT_BYTES = 128 * 1024;

export type Claimant = Pick<Caller, 'cancelled' | 'connection' | 'onCancel'>;

/** The pool as its lanes use it. */
export interface LaneOwner {
  readonly floorBytes: number;
  limitOf(lane: Lane): number;
  /** The largest permit that the lane may grant from below its floor. */
  solePermitBytesMax(lane: Lane): number;
  changed(byBytes: number): void;
  waitersChanged(by: number): void;
}

interface Waiter {
  readonly bytes: number;
  readonly claimant: Claimant;
  readonly onGranted: (permit: Permit) => void;
}

export class Permit {
  readonly lane: Lane;
  readonly #connection: unknown;
  #bytes = 0;

  constructor(lane: Lane, bytes: number, connection?: unknown) {
    this.lane = lane;
    this.#connection = connection;
    this.resize(bytes);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Never waits or fails: for memory that is already in use. */
  resize(bytes: number): void {
    const byBytes = bytes - this.#bytes;
    this.#bytes = bytes;
    if (byBytes !== 0) this.lane.changed(byBytes, this.#connection);
  }

  /** Returns whether the permit now covers `bytes`. It does not yield to waiters, because it has had its turn. */
  tryGrow(bytes: number): boolean {
    if (bytes <= this.#bytes) return true;
    if (!this.lane.fits(bytes, this.#bytes)) return false;
    this.resize(bytes);
    return true;
  }

  release(): void {
    this.resize(0);
  }
}

export class Lane {
  readonly #pool: LaneOwner;
  #usedBytes = 0;
  /** By connection, in the order of service. No set is empty. */
  readonly #queues = new Map<unknown, Set<Waiter>>();
  /** The acquired permits of each connection. */
  readonly #acquiredBytes = new Map<unknown, number>();

  constructor(pool: LaneOwner) {
    this.#pool = pool;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** It follows the other lanes' use, and may fall below usedBytes. */
  get limitBytes(): number {
    return this.#pool.limitOf(this);
  }

  get isFull(): boolean {
    return this.#usedBytes >= this.#pool.floorBytes && this.#usedBytes >= this.limitBytes;
  }

  /** What the next waiter needs, or 0. */
  get wantedBytes(): number {
    // Each read of a key asks, and need not pay for an iterator.
    if (this.#queues.size === 0) return 0;
    for (const [first] of this.#queues.values()) return first?.bytes ?? 0;
    return 0;
  }

  waitingConnections(): unknown[] {
    return [...this.#queues].flatMap(([connection, [first]]) => (first?.claimant.cancelled ? [] : [connection]));
  }

  /** Whether a permit that now has `ownBytes` may have `bytes`. */
  fits(bytes: number, ownBytes = 0): boolean {
    const othersBytes = this.#usedBytes - ownBytes;
    if (othersBytes < this.#pool.floorBytes && bytes <= this.#pool.solePermitBytesMax(this)) return true;
    return othersBytes + bytes <= this.limitBytes;
  }

  /** For memory that is already in use. */
  charge(bytes = 0): Permit {
    return new Permit(this, bytes);
  }

  /** Whether the connection may take `bytes` without a wait. */
  admits(bytes: number, connection: unknown): boolean {
    if (this.#queues.has(connection)) return false;
    if (this.#queues.size === 0 && this.fits(bytes) && !this.#isGreedy(connection)) return true;
    return bytes <= SMALL_PERMIT_BYTES && this.#usedBytes + bytes <= this.limitBytes + this.#pool.floorBytes;
  }

  tryAcquire(bytes: number, connection: unknown): Permit | undefined {
    return this.admits(bytes, connection) ? new Permit(this, bytes, connection) : undefined;
  }

  /** Rejects with Canceled once the claimant is gone. */
  acquire(bytes: number, claimant: Claimant): Promise<Permit> {
    return new Promise((resolve, reject) => {
      const permit = this.tryAcquire(bytes, claimant.connection);
      if (permit !== undefined) return resolve(permit);
      const leave = this.enqueue(bytes, claimant, resolve);
      claimant.onCancel?.(() => {
        if (leave()) reject(contextCanceled());
      });
    });
  }

  /** Calls `onGranted` later. The returned function ends the wait, and returns whether it was still waiting. */
  enqueue(bytes: number, claimant: Claimant, onGranted: Waiter['onGranted']): () => boolean {
    const waiter = { bytes, claimant, onGranted };
    const { connection } = claimant;
    this.#queues.set(connection, (this.#queues.get(connection) ?? new Set<Waiter>()).add(waiter));
    this.#pool.waitersChanged(1);
    return () => this.#remove(connection, waiter);
  }

  /** For the pool: grants permits until the next one does not fit. */
  serve(): void {
    for (const [connection, queue] of this.#queues) {
      const [waiter] = queue;
      if (waiter === undefined || this.#isGreedy(connection)) continue;
      if (!this.fits(waiter.bytes)) return;
      this.#remove(connection, waiter);
      // The loop visits this connection again, after the others.
      if (this.#queues.delete(connection)) this.#queues.set(connection, queue);
      waiter.onGranted(new Permit(this, waiter.bytes, connection));
    }
  }

  /** For Permit. */
  changed(byBytes: number, connection: unknown): void {
    this.#usedBytes += byBytes;
    this.#pool.changed(byBytes);
    if (connection === undefined) return;
    const bytes = (this.#acquiredBytes.get(connection) ?? 0) + byBytes;
    if (bytes === 0) this.#acquiredBytes.delete(connection);
    else this.#acquiredBytes.set(connection, bytes);
  }

  #isGreedy(connection: unknown): boolean {
    const bytes = this.#acquiredBytes.get(connection);
    return bytes !== undefined && bytes >= this.limitBytes / 2;
  }

  #remove(connection: unknown, waiter: Waiter): boolean {
    const queue = this.#queues.get(connection);
    if (queue?.delete(waiter) !== true) return false;
    if (queue.size === 0) this.#queues.delete(connection);
    this.#pool.waitersChanged(-1);
    return true;
  }
}
