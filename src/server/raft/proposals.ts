/** Proposals of this member that wait for their entry to be applied. */
import Denque from 'denque';
import { assert, must } from '#core/base/assert.ts';
import { Code, contextCanceled, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import type { AnyResponse } from '#core/apply/applier.ts';
import type { Command } from '#core/apply/command.ts';
import { ANY_RESPONSE, NO_RESPONSE, type ResponseMemory } from '#core/apply/response-memory.ts';
import type { RequestHeader } from '#core/gen/raft-internal.ts';
import type { Caller } from '../callers/caller.ts';
import type { ApplyCost } from './apply-costs.ts';

/** Shared, because thousands of clients may give up at once, and a stack trace would be most of the cost. */
const CANCELED = contextCanceled();
const DEADLINE_EXCEEDED = new EtcdError(Code.DeadlineExceeded, 'context deadline exceeded');

/** A decoded log entry. */
export interface ReadEntry {
  /** The request ID that the proposer waits on; 0n if the entry has none. */
  readonly id: bigint;
  /** Undefined if there is nothing to apply. */
  readonly command: Command | undefined;
  /** Undefined in entries of old releases. */
  readonly header: RequestHeader | undefined;
}

interface Waiting extends ReadEntry {
  readonly startMs: number;
  /** Decoded when the request came in; applying uses it instead of decoding the entry again. */
  readonly command: Command;
  /** What was proposed, encoded. */
  readonly data: Uint8Array;
  /** Undefined for this member's own requests. */
  readonly caller: Caller | undefined;
  readonly memory: ResponseMemory;
  readonly resolve: (response: AnyResponse | undefined) => void;
  readonly reject: (error: Error) => void;
}

/** How an attempt entered Raft: at this member as the leader, through the leader, or as a leader's own decision. */
export type Route = 'accepted' | 'forwarded' | 'own-term';

export interface LostAttempt extends Pick<Waiting, 'id' | 'data' | 'caller'> {
  readonly sentTerm: number;
  readonly route: Route;
}

/** How a client's write left its queue (write-admission.ts). */
interface Admission {
  /** Its end in the sequence of admitted writes. */
  readonly offset: number;
  readonly atMs: number;
  readonly applyCost: ApplyCost;
}

interface Slot {
  readonly id: bigint;
  readonly startMs: number;
  /** Cleared once settled, so that a stuck proposal at the head of the queue does not keep later requests in memory. */
  waiting: Waiting | undefined;
  /** The only term in which the current attempt can commit. Set only while that attempt is known to be unapplied. */
  sentTerm: number | undefined;
  route: Route;
  admission: Admission | undefined;
}

export class Proposals {
  readonly #slots = new Map<bigint, Slot>();
  /**
   * In proposal order. This is also deadline order, because all proposals have the same timeout, and log order
   * unless the member is overloaded.
   */
  readonly #queue = new Denque<Slot>();
  #bytes = 0;
  #failures = 0;
  #endedOffset = 0;
  #latencyMs = 0;
  readonly timeoutMs: number;

  /**
   * Called for every proposal that was applied or failed. `isApplied` is true even if applying it returned an error.
   * `endMs` is set only if the caller of settle() supplied the time.
   */
  onEnded:
    ((kind: Command['kind'], startMs: number, isApplied: boolean, endMs: number | undefined) => void) | undefined;

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  get size(): number {
    return this.#slots.size;
  }

  /** The length of the deadline queue: pending proposals, plus settled ones that have not been removed yet. */
  get deadlines(): number {
    return this.#queue.length;
  }

  /** The number of proposals that timed out or were dropped. */
  get failures(): number {
    return this.#failures;
  }

  /** The size of all proposals that wait, as encoded. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The highest offset of a proposal that is no longer pending. */
  get endedOffset(): number {
    return this.#endedOffset;
  }

  /** How long the latest applied write of a client took from its admission. */
  get latencyMs(): number {
    return this.#latencyMs;
  }

  /** The promise settles when the entry with this ID is applied or times out. `header` is the one encoded in `data`. */
  add(
    id: bigint,
    command: Command,
    nowMs: number,
    data: Uint8Array,
    header?: RequestHeader,
    caller?: Caller,
    memory: ResponseMemory = ANY_RESPONSE,
  ): Promise<AnyResponse | undefined> {
    const before = this.#slots.size;
    const slot: Slot = {
      id,
      startMs: nowMs,
      waiting: undefined,
      sentTerm: undefined,
      route: 'forwarded',
      admission: undefined,
    };
    this.#slots.set(id, slot);
    assert(this.#slots.size > before, 'proposal id used twice', { id });
    this.#queue.push(slot);
    this.#bytes += data.length;
    return new Promise((resolve, reject) => {
      slot.waiting = { id, startMs: nowMs, command, data, header, caller, memory, resolve, reject };
    });
  }

  /** The memory for the response to the entry with this ID. */
  responseMemoryOf(id: bigint): ResponseMemory {
    return this.#slots.get(id)?.waiting?.memory ?? NO_RESPONSE;
  }

  has(id: bigint): boolean {
    return this.#slots.has(id);
  }

  /**
   * Whether the proposal is pending, and its result is still awaited. Fails it if its client has given up. One that has
   * timed out is left to expire().
   */
  checkAwaited(id: bigint, nowMs: number): boolean {
    const waiting = this.#slots.get(id)?.waiting;
    if (waiting === undefined) return false;
    const { caller, startMs } = waiting;
    const isLate = (caller?.deadlineMs ?? Infinity) <= nowMs;
    if (!isLate && caller?.cancelled !== true) return nowMs < startMs + this.timeoutMs;
    this.fail(id, isLate ? DEADLINE_EXCEEDED : CANCELED);
    return false;
  }

  markAdmitted(id: bigint, admission: Admission): void {
    must(this.#slots.get(id), 'admitted proposal').admission = admission;
  }

  /** Records that Raft has bound an attempt to `term`. */
  markSent(id: bigint, term: number, route: Route): void {
    const slot = this.#slots.get(id);
    assert(slot !== undefined && slot.sentTerm === undefined, 'a proposal has two live attempts', { id });
    slot.sentTerm = term;
    slot.route = route;
  }

  /** Call for every entry that is applied. Its proposal may be settled much later, and must not be repeated meanwhile. */
  markApplied(id: bigint): void {
    const slot = this.#slots.get(id);
    if (slot !== undefined) slot.sentTerm = undefined;
  }

  /** Call when a snapshot skips entries. Any attempt so far may be among them, so none is repeated. */
  forgetAttempts(): void {
    for (const slot of this.#slots.values()) slot.sentTerm = undefined;
  }

  /** Returns the proposals that can never commit now that an entry of `appliedTerm` is applied, each attempt once. */
  takeLost(appliedTerm: number): LostAttempt[] {
    const lost: LostAttempt[] = [];
    for (const slot of this.#slots.values()) {
      const { id, sentTerm, route } = slot;
      if (sentTerm === undefined || sentTerm >= appliedTerm) continue;
      slot.sentTerm = undefined;
      const { data, caller } = must(slot.waiting, 'pending proposal');
      lost.push({ id, data, caller, sentTerm, route });
    }
    return lost;
  }

  /**
   * Returns the decoded form of `data` if it is the oldest pending proposal of this member, which saves decoding it
   * again. Otherwise returns undefined, and the caller decodes the entry. The match is by buffer identity, not by ID:
   * after a restart with the clock set back, an entry of the previous run can have the same ID.
   */
  entryOf(data: Uint8Array): ReadEntry | undefined {
    for (let first = this.#queue.peekFront(); first !== undefined; first = this.#queue.peekFront()) {
      const { waiting } = first;
      if (waiting !== undefined) return waiting.data === data && waiting.header !== undefined ? waiting : undefined;
      this.#queue.shift();
    }
    return undefined;
  }

  /** A caller that has just applied the entry passes the current time, and how long applying took. */
  settle(
    id: bigint,
    response: AnyResponse | undefined,
    error: EtcdError | undefined,
    nowMs?: number,
    applyMs = 0,
  ): void {
    const admission = this.#slots.get(id)?.admission;
    if (admission !== undefined && nowMs !== undefined) {
      this.#latencyMs = nowMs - admission.atMs;
      admission.applyCost.noteApplied(applyMs);
    }
    const waiting = this.#take(id);
    if (waiting === undefined) return;
    this.onEnded?.(waiting.command.kind, waiting.startMs, true, nowMs);
    if (error === undefined) waiting.resolve(response);
    else waiting.reject(error);
  }

  fail(id: bigint, error: Error): void {
    const waiting = this.#take(id);
    if (waiting === undefined) return;
    this.#failures++;
    this.onEnded?.(waiting.command.kind, waiting.startMs, false, undefined);
    waiting.reject(error);
  }

  failAll(error: Error): void {
    for (const { waiting } of this.#slots.values()) waiting?.reject(error);
    this.#slots.clear();
    this.#queue.clear();
    this.#bytes = 0;
  }

  /**
   * Fails the proposals that have timed out, and returns their number. Their entries may still be applied later. Also
   * removes settled proposals from the head of the queue, which would otherwise grow for a full timeout. `timeoutError`
   * returns the error for a proposal made at `startMs`.
   */
  expire(nowMs: number, timeoutError: (startMs: number) => EtcdError = plainTimeout): number {
    let expired = 0;
    for (let next = this.#queue.peekFront(); next !== undefined; next = this.#queue.peekFront()) {
      const isWaiting = next.waiting !== undefined;
      if (isWaiting && next.startMs + this.timeoutMs > nowMs) break;
      this.#queue.shift();
      if (!isWaiting) continue;
      expired++;
      this.fail(next.id, timeoutError(next.startMs));
    }
    return expired;
  }

  #take(id: bigint): Waiting | undefined {
    const slot = this.#slots.get(id);
    const waiting = slot?.waiting;
    if (slot === undefined || waiting === undefined) return undefined;
    this.#slots.delete(id);
    slot.waiting = undefined;
    this.#bytes -= waiting.data.length;
    this.#endedOffset = Math.max(this.#endedOffset, slot.admission?.offset ?? 0);
    return waiting;
  }
}

function plainTimeout(): EtcdError {
  return etcdError('Timeout');
}
