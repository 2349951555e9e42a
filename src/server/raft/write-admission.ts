/**
 * Shares a member's write capacity among its connections (docs/operations.md, "Overload").
 *
 * The log is applied in order, so a write waits for every write that was proposed before it. Only a window of writes is
 * therefore in flight, from their proposal until they are applied. The others wait in a queue per connection.
 *
 * Invariants:
 * - A write is refused only before it is proposed, and only because of its own connection's queue.
 * - Time without progress, such as an election, does not count as queueing delay.
 * - A proposal that the network has lost cannot keep the window closed: each tick admits one write, and the end of a
 *   write frees the window of all earlier ones.
 */
import { type EtcdError, contextCanceled, etcdError } from '../../base/etcd-error.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Caller } from '../callers/caller.ts';
import { FairQueue } from './fair-queue.ts';
import type { Proposals } from './proposals.ts';

/** The window while applying is the bottleneck: a few hundred writes of Kubernetes. */
const WINDOW_BYTES = 768 * 1024;
/**
 * Without an apply backlog, writes wait for a disk or the network, and larger batches help. A full window then doubles
 * after each such interval, up to this factor.
 */
const GROWTH_MS = 50;
const GROWTH_MAX = 16;
/** The work of a write that does not depend on its size. */
const WRITE_OVERHEAD_BYTES = 1024;
/** A connection whose next write would wait longer is refused. */
const QUEUE_DELAY_MS_MAX = 2000;
/** A write that has waited this long would probably time out after its proposal, and so waste capacity. */
const WAITED_MS_MAX = 5000;
/** Nothing is admitted above this apply backlog. The window alone would not bound it, because timeouts free the window. */
const UNAPPLIED_ENTRIES_MAX = 5000;
/** Shared, because a stack trace would be most of the cost of a refusal. */
const TOO_MANY_REQUESTS = etcdError('TooManyRequests');
/** Of a longer time without progress, only this much counts as queueing delay. */
const PROGRESS_GAP_MS_MAX = 250;

interface Write {
  readonly id: bigint;
  readonly data: Uint8Array;
  readonly caller: Caller;
  readonly costBytes: number;
  /** On the queue's clock. */
  readonly sinceMs: number;
}

export interface WriteAdmissionDeps {
  readonly clock: Clock;
  readonly proposals: Proposals;
  readonly propose: (write: Pick<Write, 'id' | 'data'>) => void;
  readonly unappliedEntries: () => number;
  /** Overrides WINDOW_BYTES, for tests with few clients. */
  readonly windowBytes?: number | undefined;
}

export class WriteAdmission {
  readonly #deps: WriteAdmissionDeps;
  readonly #queue = new FairQueue<Write>();
  readonly #windowBytes: number;
  /** The current window, as a multiple of #windowBytes. */
  #growth = GROWTH_MAX;
  /** When the window was last reset or grown, or else when the first write had to queue. */
  #resizedMs = 0;
  /** The cost of all writes admitted so far. Proposals.endedOffset follows it. */
  #offset = 0;
  /** The queue's clock, and the real time at which it last advanced. */
  #serviceMs = 0;
  #progressMs = 0;
  #refused = 0;

  constructor(deps: WriteAdmissionDeps) {
    this.#deps = deps;
    this.#windowBytes = deps.windowBytes ?? WINDOW_BYTES;
  }

  get queued(): number {
    return this.#queue.size;
  }

  get refused(): number {
    return this.#refused;
  }

  /** Counts a refusal, and returns its error. */
  refuse(): EtcdError {
    this.#refused++;
    return TOO_MANY_REQUESTS;
  }

  hasQueue({ connection }: Caller): boolean {
    return this.#queue.has(connection);
  }

  isOverloading({ connection }: Caller): boolean {
    // No queue moves meanwhile, so its delay says nothing about the connection.
    if (this.#isFarBehind()) return false;
    return this.#queue.delayMs(connection, this.#serviceMs, this.#inFlightBytes) > QUEUE_DELAY_MS_MAX;
  }

  /** `id` must be a pending proposal. */
  add(id: bigint, data: Uint8Array, caller: Caller): void {
    const write = { id, data, caller, costBytes: WRITE_OVERHEAD_BYTES + data.length, sinceMs: this.#serviceMs };
    if (this.#queue.size === 0) {
      if (this.#isOpen()) return this.#admit(write);
      this.#progressMs = this.#resizedMs = this.#deps.clock.monotonicMs();
    }
    this.#queue.push(caller.connection, write, this.#inFlightBytes);
  }

  /** Admits the queued writes that fit into the window. */
  fillWindow(hasApplyBacklog: boolean): void {
    if (hasApplyBacklog) this.#growth = 1;
    if (this.#queue.size === 0) return;
    const nowMs = this.#deps.clock.monotonicMs();
    if (hasApplyBacklog) this.#resizedMs = nowMs;
    else if (nowMs - this.#resizedMs >= GROWTH_MS) {
      this.#growth = Math.min(2 * this.#growth, GROWTH_MAX);
      this.#resizedMs = nowMs;
    }
    while (this.#queue.size > 0 && this.#isOpen()) this.#admitNext();
  }

  /** Call when entries have been applied. */
  noteProgress(): void {
    if (this.#queue.size === 0) return;
    const nowMs = this.#deps.clock.monotonicMs();
    this.#serviceMs += Math.min(nowMs - this.#progressMs, PROGRESS_GAP_MS_MAX);
    this.#progressMs = nowMs;
  }

  /** Call after the proposals that have timed out were failed. */
  tick(): void {
    this.#queue.dropWhile(({ id }) => !this.#deps.proposals.has(id));
    if (!this.#isFarBehind()) this.#admitNext();
  }

  get #inFlightBytes(): number {
    return this.#offset - this.#deps.proposals.endedOffset;
  }

  #isOpen(): boolean {
    return this.#inFlightBytes < this.#growth * this.#windowBytes && !this.#isFarBehind();
  }

  #isFarBehind(): boolean {
    return this.#deps.unappliedEntries() > UNAPPLIED_ENTRIES_MAX;
  }

  #admitNext(): void {
    const { proposals } = this.#deps;
    for (let write = this.#queue.shift(); write !== undefined; write = this.#queue.shift()) {
      if (!proposals.has(write.id)) continue;
      if (write.caller.cancelled) proposals.fail(write.id, contextCanceled());
      else if (this.#serviceMs - write.sinceMs > WAITED_MS_MAX) proposals.fail(write.id, this.refuse());
      else return this.#admit(write);
    }
  }

  #admit(write: Write): void {
    this.#offset += write.costBytes;
    this.#deps.proposals.markAdmitted(write.id, this.#offset);
    this.#deps.propose(write);
  }
}
