/**
 * One kind of use of the memory pool: a semaphore that counts bytes, and serves its waiters round-robin by connection.
 *
 * Invariants:
 * - Below its floor, a lane grants a permit whatever the other lanes hold. Only a very large one needs free memory.
 * - Its limit applies only in a shortage: it grants whatever fits into the pool's spare memory, unless a waiter is overdue.
 * - In a shortage, a permit overtakes waiters only if it is small, or half their size. Over time, they get as many bytes.
 * - In a shortage, a connection that holds half of the limit waits, so that its slow uploads cannot hold up the others.
 */
import { assert } from '#core/base/assert.ts';
import { contextCanceled, etcdError } from '#core/base/etcd-error.ts';
import type { Caller } from './caller.ts';

/** Permits up to this size may exceed the lane's limit by its floor, so that they need not wait behind large ones. */
const SMALL_PERMIT_BYTES = 128 * 1024;

export type Claimant = Pick<Caller, 'cancelled' | 'connection' | 'heldBytes' | 'onCancel'>;

/** The pool as its lanes use it. */
export interface LaneOwner {
  /** Whether the lane asserts its invariants. */
  readonly isChecked?: boolean;
  readonly sizeBytes: number;
  readonly floorBytes: number;
  readonly freeBytes: number;
  readonly overtakingBytes: number;
  /** What the lane may add regardless of its limit. Negative in a shortage. */
  spareBytesOf(lane: Lane): number;
  limitOf(lane: Lane): number;
  /** The largest permit that the lane may grant from below its floor. */
  solePermitBytesMax(lane: Lane): number;
  changed(byBytes: number): void;
  waitersChanged(by: number): void;
}

interface Waiter {
  readonly bytes: number;
  /** What it will probably use of them. Overtaking compares this, or equal reads would pass each other. */
  readonly expectedBytes: number;
  readonly claimant: Claimant;
  readonly onGranted: (permit: Permit) => void;
  readonly onRefused: (() => void) | undefined;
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
    if (this.lane.isChecked) assert(bytes >= 0 && bytes < Infinity, 'invalid permit', { bytes });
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
  /** The connection that held the most when a permit last changed. */
  #heaviest: unknown;
  /** Granted ahead of the waiters, minus what they have been granted in their turn. */
  #overtakenBytes = 0;

  constructor(pool: LaneOwner) {
    this.#pool = pool;
  }

  get isChecked(): boolean {
    return this.#pool.isChecked === true;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** It follows the other lanes' use, and may fall below usedBytes. */
  get limitBytes(): number {
    return this.#pool.limitOf(this);
  }

  get isFull(): boolean {
    const pool = this.#pool;
    return this.#usedBytes >= pool.floorBytes && pool.spareBytesOf(this) <= 0 && this.#usedBytes >= this.limitBytes;
  }

  /** What the next waiter needs, or 0. */
  get wantedBytes(): number {
    return this.#next?.bytes ?? 0;
  }

  get waiters(): number {
    return this.#queues.values().reduce((count, queue) => count + queue.size, 0);
  }

  get #next(): Waiter | undefined {
    // Each read of a key asks, and need not pay for an iterator.
    if (this.#queues.size === 0) return undefined;
    for (const [first] of this.#queues.values()) return first;
    return undefined;
  }

  waitingConnections(): unknown[] {
    return [...this.#queues].flatMap(([connection, [first]]) => (first?.claimant.cancelled ? [] : [connection]));
  }

  /** Whether a waiter's call holds a request of at least `bytes`. */
  hasWaiterHolding(bytes: number): boolean {
    for (const queue of this.#queues.values()) {
      for (const { claimant } of queue) if ((claimant.heldBytes ?? 0) >= bytes) return true;
    }
    return false;
  }

  bytesOf(connection: unknown): number {
    return this.#acquiredBytes.get(connection) ?? 0;
  }

  /** Whether a permit that now has `ownBytes` may have `bytes`. */
  fits(bytes: number, ownBytes = 0): boolean {
    if (bytes - ownBytes <= this.#pool.spareBytesOf(this)) return true;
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
    const next = this.#next;
    const isAdmitted =
      next === undefined
        ? !this.#isGreedy(bytes, connection) && this.#fitsInTurn(bytes, connection)
        : this.#mayOvertake(bytes, connection, next.expectedBytes);
    if (isAdmitted) return true;
    if (bytes > SMALL_PERMIT_BYTES || this.#queues.has(connection)) return false;
    return bytes <= Math.max(this.limitBytes - this.#usedBytes, this.#pool.spareBytesOf(this)) + this.#pool.floorBytes;
  }

  tryAcquire(bytes: number, connection: unknown): Permit | undefined {
    const isAdmitted = this.admits(bytes, connection);
    if (this.isChecked) this.#checkAdmission(bytes, connection, isAdmitted);
    if (!isAdmitted) return undefined;
    if (this.#queues.size > 0) this.#overtakenBytes += bytes;
    return new Permit(this, bytes, connection);
  }

  /** Rejects with Canceled once the claimant is gone, or with TooManyRequests (see settle()). */
  acquire(bytes: number, claimant: Claimant, expectedBytes = bytes): Promise<Permit> {
    return new Promise((resolve, reject) => {
      const permit = this.tryAcquire(bytes, claimant.connection);
      if (permit !== undefined) return resolve(permit);
      const leave = this.enqueue(bytes, claimant, resolve, () => reject(etcdError('TooManyRequests')), expectedBytes);
      claimant.onCancel?.(() => {
        if (leave()) reject(contextCanceled());
      });
    });
  }

  /** Calls `onGranted` later. The returned function ends the wait, and returns whether it was still waiting. */
  enqueue(
    bytes: number,
    claimant: Claimant,
    onGranted: Waiter['onGranted'],
    onRefused?: () => void,
    expectedBytes = bytes,
  ): () => boolean {
    const waiter = { bytes, expectedBytes, claimant, onGranted, onRefused };
    const { connection } = claimant;
    this.#queues.set(connection, (this.#queues.get(connection) ?? new Set<Waiter>()).add(waiter));
    this.#pool.waitersChanged(1);
    return () => this.#remove(connection, waiter);
  }

  /** For the pool: grants permits until the next one does not fit, and then those that may overtake it. */
  serve(): void {
    let blockedBytes: number | undefined;
    for (const [connection, queue] of this.#queues) {
      const [waiter] = queue;
      if (waiter === undefined) continue;
      const { bytes, expectedBytes } = waiter;
      if (blockedBytes !== undefined) {
        if (!this.#mayOvertake(bytes, connection, blockedBytes, expectedBytes)) continue;
        this.#overtakenBytes += expectedBytes;
      } else if (this.#isGreedy(bytes, connection)) {
        continue;
      } else if (this.#fitsInTurn(bytes, connection)) {
        this.#overtakenBytes = Math.max(0, Math.min(this.#overtakenBytes, this.#pool.sizeBytes) - expectedBytes);
      } else {
        if (!this.#mayOvertake(1, undefined, bytes)) return;
        blockedBytes = expectedBytes;
        continue;
      }
      this.#grant(connection, queue, waiter);
    }
  }

  /** Ends every wait of the connection: grants up to `bytesMax`, and refuses the rest. Returns how many it refused. */
  settle(connection: unknown, bytesMax: number): number {
    let [leftBytes, refused] = [bytesMax, 0];
    for (const waiter of this.#queues.get(connection) ?? []) {
      this.#remove(connection, waiter);
      if (waiter.bytes <= leftBytes) {
        leftBytes -= waiter.bytes;
        waiter.onGranted(new Permit(this, waiter.bytes, connection));
      } else {
        refused++;
        waiter.onRefused?.();
      }
    }
    return refused;
  }

  /** Grants waiters up to `bytesMax` beyond the lane's limit, round-robin. The others keep waiting. */
  lend(bytesMax: number): void {
    let leftBytes = bytesMax;
    for (const [connection, queue] of this.#queues) {
      const [waiter] = queue;
      if (waiter === undefined || waiter.bytes > leftBytes) continue;
      leftBytes -= waiter.bytes;
      this.#grant(connection, queue, waiter);
    }
  }

  /** For Permit. */
  changed(byBytes: number, connection: unknown): void {
    this.#usedBytes += byBytes;
    this.#pool.changed(byBytes);
    if (connection === undefined) return;
    const bytes = this.bytesOf(connection) + byBytes;
    if (bytes > this.bytesOf(this.#heaviest)) this.#heaviest = connection;
    if (bytes === 0) this.#acquiredBytes.delete(connection);
    else this.#acquiredBytes.set(connection, bytes);
  }

  #checkAdmission(bytes: number, connection: unknown, isAdmitted: boolean): void {
    const spareBytes = this.#pool.spareBytesOf(this);
    if (bytes <= spareBytes) {
      assert(isAdmitted || this.#isOverdue, 'a lane refuses spare memory', { bytes, spareBytes });
    } else if (isAdmitted && bytes > SMALL_PERMIT_BYTES) {
      const [ownBytes, { limitBytes }] = [this.bytesOf(connection), this];
      const aheadBytes = this.#next?.expectedBytes ?? Infinity;
      assert(2 * bytes <= aheadBytes, 'a large permit overtakes a waiter', { bytes, aheadBytes });
      assert(ownBytes === 0 || ownBytes < limitBytes / 2, 'a connection exceeds its half', { ownBytes, limitBytes });
    }
  }

  /** Whether the next waiter has been overtaken so often that it could starve. */
  get #isOverdue(): boolean {
    return this.#overtakenBytes >= this.#pool.sizeBytes;
  }

  #isGreedy(bytes: number, connection: unknown): boolean {
    if (bytes <= this.#pool.spareBytesOf(this)) return false;
    const ownBytes = this.bytesOf(connection);
    return ownBytes > 0 && ownBytes >= this.limitBytes / 2;
  }

  /** One connection may have taken all the spare memory. The others still get their half of the limit. */
  #fitsInTurn(bytes: number, connection: unknown): boolean {
    if (this.fits(bytes)) return true;
    // It now holds up clients that the spare memory could serve, so it may take whatever is free.
    if (this.#isOverdue && this.#pool.spareBytesOf(this) > 0 && bytes <= this.#pool.freeBytes) return true;
    if (connection === this.#heaviest || bytes > this.#pool.overtakingBytes) return false;
    return this.#usedBytes - this.bytesOf(this.#heaviest) + bytes <= this.limitBytes / 2;
  }

  #mayOvertake(bytes: number, connection: unknown, aheadBytes: number, expectedBytes = bytes): boolean {
    const pool = this.#pool;
    if (this.#isOverdue) return false;
    if (bytes <= pool.spareBytesOf(this)) return true;
    return 2 * expectedBytes <= aheadBytes && bytes <= pool.overtakingBytes && !this.#isGreedy(bytes, connection);
  }

  /** A loop over #queues visits this connection again, after the others. */
  #grant(connection: unknown, queue: Set<Waiter>, waiter: Waiter): void {
    this.#remove(connection, waiter);
    if (this.#queues.delete(connection)) this.#queues.set(connection, queue);
    waiter.onGranted(new Permit(this, waiter.bytes, connection));
  }

  #remove(connection: unknown, waiter: Waiter): boolean {
    const queue = this.#queues.get(connection);
    if (queue?.delete(waiter) !== true) return false;
    if (queue.size === 0) this.#queues.delete(connection);
    if (this.#queues.size === 0) this.#overtakenBytes = 0;
    this.#pool.waitersChanged(-1);
    return true;
  }
}
