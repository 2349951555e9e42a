import Denque from 'denque';
import { EMPTY, getUint64BE, putUint64BE } from '../base/bytes.ts';

/** A linearizable read waiting for the leader to prove that it still leads. */
export interface PendingRead {
  /** The requester: this member or a follower. */
  readonly from: bigint;
  /** The requester's identifier for the read, returned unchanged. */
  readonly context: Uint8Array;
  /** The leader's commitBound() when the read arrived. The read must observe it. */
  readonly index: number;
}

/**
 * Confirms reads with heartbeat rounds (dissertation §6.4). All reads that arrive between two rounds share the next
 * one. Heartbeats carry the round number in their context, and responses echo it. Once a quorum has acknowledged round
 * n, this member was still the leader when that round began, so the reads of rounds up to n may be served.
 */
export class ReadOnly {
  readonly #queue = new Denque<PendingRead & { round: number }>();
  /** The last round begun; 0 before the first. */
  #round = 0;
  /** Whether there are reads that no round covers yet. */
  #due = false;
  /** The highest round that each member has acknowledged. */
  readonly #acknowledged = new Map<bigint, number>();

  get round(): number {
    return this.#round;
  }

  get size(): number {
    return this.#queue.length;
  }

  /** A new round should begin. */
  get due(): boolean {
    return this.#due;
  }

  add(read: PendingRead): void {
    this.#queue.push({ ...read, round: this.#round + 1 });
    this.#due = true;
  }

  /** Begins the next round, which `self` acknowledges at once. Its heartbeats carry context(). */
  begin(self: bigint): void {
    this.#round++;
    this.#due = false;
    this.#acknowledged.set(self, this.#round);
  }

  /**
   * The heartbeat context: the current round number, or empty if no read waits and `always` is false. Every heartbeat
   * repeats it, so a lost heartbeat only delays the reads.
   */
  context(always: boolean): Uint8Array {
    if (this.#queue.length === 0 && !always) return EMPTY;
    const context = new Uint8Array(8);
    putUint64BE(context, 0, this.#round);
    return context;
  }

  acknowledge(id: bigint, context: Uint8Array): void {
    if (context.length !== 8) return;
    const round = getUint64BE(context, 0);
    if (round <= this.#round && round > this.acknowledgedRound(id)) this.#acknowledged.set(id, round);
  }

  acknowledgedRound(id: bigint): number {
    return this.#acknowledged.get(id) ?? 0;
  }

  /** Removes and returns the reads that `round` confirms. */
  take(round: number): PendingRead[] {
    const confirmed: PendingRead[] = [];
    for (
      let read = this.#queue.peekFront();
      read !== undefined && read.round <= round;
      read = this.#queue.peekFront()
    ) {
      confirmed.push(read);
      this.#queue.shift();
    }
    return confirmed;
  }

  clear(): void {
    this.#queue.clear();
    this.#acknowledged.clear();
    this.#round = 0;
    this.#due = false;
  }
}
