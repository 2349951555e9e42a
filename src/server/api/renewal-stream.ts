/**
 * The renewals of one keep-alive stream. Each renewal waits for a round trip to the quorum, and a client library sends
 * the renewals of all its leases on one stream. The stream therefore starts them concurrently, and responds in request
 * order, as etcd does.
 */
import Denque from 'denque';
import type { LeaseKeepAliveResponseInit } from '#core/gen/rpc.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Caller } from '../callers/caller.ts';

/** Limits on concurrent renewals, beyond the one that each stream may always run. Reads share the same confirmations. */
export const RENEWALS_PER_CONNECTION_MAX = 2048;
export const RENEWALS_MAX = 8192;
/** A client counts the TTL from the response. A renewal that has waited this long to be acknowledged is repeated. */
export const STALE_MS = 1000;

/** Counts the concurrent renewals of all streams. */
export class RenewalSlots {
  /** No count is 0. */
  readonly #byConnection = new Map<unknown, number>();
  #taken = 0;

  tryAcquire(connection: unknown): boolean {
    const own = this.#byConnection.get(connection) ?? 0;
    if (own >= RENEWALS_PER_CONNECTION_MAX || this.#taken >= RENEWALS_MAX) return false;
    this.#byConnection.set(connection, own + 1);
    this.#taken++;
    return true;
  }

  release(connection: unknown): void {
    const own = (this.#byConnection.get(connection) ?? 0) - 1;
    if (own > 0) this.#byConnection.set(connection, own);
    else this.#byConnection.delete(connection);
    this.#taken--;
  }
}

export interface RenewalSink {
  respond(response: LeaseKeepAliveResponseInit): void;
  /** Called at most once. No response follows. */
  fail(error: unknown): void;
  /** `isSaturated` or `isIdle` may have changed. */
  changed(): void;
}

export interface RenewalStreamDeps {
  readonly caller: Caller;
  readonly sink: RenewalSink;
  readonly slots: RenewalSlots;
  readonly clock: Clock;
  readonly renew: (ID: bigint) => LeaseKeepAliveResponseInit | Promise<LeaseKeepAliveResponseInit>;
}

type Outcome = { readonly response: LeaseKeepAliveResponseInit; readonly atMs: number } | { readonly error: unknown };

interface Renewal {
  readonly ID: bigint;
  /** undefined while the renewal runs. */
  outcome: Outcome | undefined;
}

export class RenewalStream {
  readonly #deps: RenewalStreamDeps;
  readonly #connection: unknown;
  /** In request order. The stream holds one slot for each renewal but the first. */
  readonly #started: Renewal[] = [];
  /** Not empty only while #started is not empty, so the end of a renewal of this stream always starts the next. */
  readonly #waiting = new Denque<bigint>();
  #hasFailed = false;

  constructor(deps: RenewalStreamDeps) {
    this.#deps = deps;
    this.#connection = deps.caller.connection;
  }

  /** A request waits for a slot, so the transport should stop reading. */
  get isSaturated(): boolean {
    return this.#waiting.length > 0;
  }

  get isIdle(): boolean {
    return this.#started.length === 0;
  }

  add(ID: bigint): void {
    this.#waiting.push(ID);
    this.#advance();
  }

  get #isOver(): boolean {
    return this.#hasFailed || this.#deps.caller.cancelled;
  }

  #advance(): void {
    do this.#respond();
    while (this.#startNext());
    this.#deps.sink.changed();
  }

  #startNext(): boolean {
    if (this.#isOver) this.#waiting.clear();
    const ID = this.#waiting.peekFront();
    if (ID === undefined || (!this.isIdle && !this.#deps.slots.tryAcquire(this.#connection))) return false;
    this.#waiting.shift();
    const renewal: Renewal = { ID, outcome: undefined };
    this.#started.push(renewal);
    this.#run(renewal);
    return true;
  }

  #run(renewal: Renewal): void {
    const { renew, clock } = this.#deps;
    const result = renew(renewal.ID);
    if (!(result instanceof Promise)) {
      renewal.outcome = { response: result, atMs: clock.monotonicMs() };
      return;
    }
    renewal.outcome = undefined;
    const settle = (outcome: Outcome): void => {
      renewal.outcome = outcome;
      this.#advance();
    };
    result.then(
      (response) => settle({ response, atMs: clock.monotonicMs() }),
      (error: unknown) => settle({ error }),
    );
  }

  #respond(): void {
    const { sink, slots } = this.#deps;
    for (let outcome = this.#started[0]?.outcome; outcome !== undefined; outcome = this.#started[0]?.outcome) {
      if (this.#isStale(outcome)) {
        for (const renewal of this.#started) if (this.#isStale(renewal.outcome)) this.#run(renewal);
        continue;
      }
      this.#started.shift();
      if (!this.isIdle) slots.release(this.#connection);
      if (this.#isOver) continue;
      if ('response' in outcome) sink.respond(outcome.response);
      else {
        this.#hasFailed = true;
        sink.fail(outcome.error);
      }
    }
  }

  #isStale(outcome: Outcome | undefined): boolean {
    if (this.#isOver || outcome === undefined || !('response' in outcome) || outcome.response.TTL === 0) return false;
    return this.#deps.clock.monotonicMs() - outcome.atMs >= STALE_MS;
  }
}
