/** Proposals of this member that wait for their entry to be applied. */
import { assert } from '../../base/assert.ts';
import { etcdError, type EtcdError } from '../../base/etcd-error.ts';
import { Queue } from '../../base/queue.ts';
import type { AnyResponse } from '../../apply/applier.ts';
import type { Command } from '../../apply/command.ts';
import type { RequestHeader } from '../../gen/raft-internal.ts';

/** What an entry says. */
export interface ReadEntry {
  /** What its proposer waits for it under; 0n in entries without one. */
  readonly id: bigint;
  /** Undefined where there is nothing to carry out. */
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
  readonly resolve: (response: AnyResponse | undefined) => void;
  readonly reject: (error: Error) => void;
}

interface Place {
  readonly id: bigint;
  readonly startMs: number;
  /** Undefined once it is settled: one that is stuck before many others must not keep their requests in memory. */
  waiting: Waiting | undefined;
}

export class Proposals {
  readonly #places = new Map<bigint, Place>();
  /**
   * In the order in which they were made. That is the order of their deadlines, because every proposal gets the same time, and nearly
   * always that of their entries in the log.
   */
  readonly #queue = new Queue<Place>();
  #bytes = 0;
  #failures = 0;
  readonly #timeoutMs: number;

  /**
   * Told of every proposal that was applied, or given up on: what it was, when it was made, whether it was applied (what that
   * answered does not matter), and when that was, where it is known.
   */
  onEnded:
    ((kind: Command['kind'], startMs: number, isApplied: boolean, endMs: number | undefined) => void) | undefined;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  get size(): number {
    return this.#places.size;
  }

  /** How many deadlines are remembered: those of proposals under way, and of some that were settled. */
  get deadlines(): number {
    return this.#queue.size;
  }

  /** How many were not applied in time, or could not be made. */
  get failures(): number {
    return this.#failures;
  }

  /** The size of all proposals that wait, as encoded. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The promise settles when the entry with this id was applied, or the time is up. `header`: of a request, as encoded in `data`. */
  add(
    id: bigint,
    command: Command,
    nowMs: number,
    data: Uint8Array,
    header?: RequestHeader,
  ): Promise<AnyResponse | undefined> {
    const before = this.#places.size;
    const place: Place = { id, startMs: nowMs, waiting: undefined };
    this.#places.set(id, place);
    assert(this.#places.size > before, 'proposal id used twice', { id });
    this.#queue.push(place);
    this.#bytes += data.length;
    return new Promise((resolve, reject) => {
      place.waiting = { id, startMs: nowMs, command, data, header, resolve, reject };
    });
  }

  has(id: bigint): boolean {
    return this.#places.has(id);
  }

  /**
   * What the next entry says, where this member proposed it, still waits for it, and took it into its own log. Told by the bytes
   * themselves, not by their id: after a restart with a clock that was set back, an entry of the run before can have the same. Undefined,
   * too, where an earlier proposal still waits: whoever asks can decode the entry.
   */
  entryOf(data: Uint8Array): ReadEntry | undefined {
    for (let first = this.#queue.peek(); first !== undefined; first = this.#queue.peek()) {
      const { waiting } = first;
      if (waiting !== undefined) return waiting.data === data && waiting.header !== undefined ? waiting : undefined;
      this.#queue.shift();
    }
    return undefined;
  }

  /** `nowMs`: for who has just looked at the clock. */
  settle(id: bigint, response: AnyResponse | undefined, error: EtcdError | undefined, nowMs?: number): void {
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
    for (const { waiting } of this.#places.values()) waiting?.reject(error);
    this.#places.clear();
    this.#queue.clear();
    this.#bytes = 0;
  }

  /**
   * Gives up on proposals whose time is up; their entries may still be applied later. Returns how many. Also forgets the
   * deadlines of those at the front that were settled: else there would be as many as come in until the first would be due.
   * `timeoutError` tells what to say of a proposal made at `startMs`.
   */
  expire(nowMs: number, timeoutError: (startMs: number) => EtcdError = plainTimeout): number {
    let expired = 0;
    for (let next = this.#queue.peek(); next !== undefined; next = this.#queue.peek()) {
      const isWaiting = next.waiting !== undefined;
      if (isWaiting && next.startMs + this.#timeoutMs > nowMs) break;
      this.#queue.shift();
      if (!isWaiting) continue;
      expired++;
      this.fail(next.id, timeoutError(next.startMs));
    }
    return expired;
  }

  #take(id: bigint): Waiting | undefined {
    const place = this.#places.get(id);
    const waiting = place?.waiting;
    if (place === undefined || waiting === undefined) return undefined;
    this.#places.delete(id);
    place.waiting = undefined;
    this.#bytes -= waiting.data.length;
    return waiting;
  }
}

function plainTimeout(): EtcdError {
  return etcdError('Timeout');
}
