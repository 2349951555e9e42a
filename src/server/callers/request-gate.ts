/**
 * Reserves the memory of a large request before it is read. While the budget is full, the request waits in its socket.
 *
 * Invariants:
 * - Half of the budget is always available to requests, whatever the responses hold.
 * - A request waits only if that holds back no request that has a reservation. Otherwise it may exceed the budget up to
 *   the ceiling, and is refused there.
 * - No request waits for longer than WAIT_MS, because the other calls and the pings of its connection wait with it.
 */
import type { Clock } from '#core/ports/clock.ts';

/** What the socket of a waiting request buffers. A request of at most this size gains nothing from waiting. */
const WAITING_REQUEST_BYTES = 192 * 1024;
/** Shares of the budget: what requests may always take, and what the waiting ones may buffer in addition. */
const GUARANTEED_SHARE = 1 / 2;
const WAITING_SHARE = 1 / 2;
/** Longer than a stalled client may keep the memory, and shorter than the usual timeouts of requests and pings. */
export const WAIT_MS = 3000;
const POLL_MS = 5;

export interface GatedBudget {
  readonly max: number;
  readonly ceilingBytes: number;
  readonly total: number;
  /** Complete requests without a response. */
  readonly pendingBytes: number;
}

export interface WaitingRequest {
  readonly bytes: number;
  /** As in Caller. */
  readonly connection: unknown;
  isGone(): boolean;
  /** Called once. An admitted request must report its bytes before it returns. */
  done(isAdmitted: boolean): void;
}

export class RequestGate {
  readonly #budget: GatedBudget;
  readonly #clock: Clock;
  /** Oldest first, each with its deadline. */
  readonly #waiting = new Map<WaitingRequest, number>();
  /** The reservations of incomplete requests. */
  #uploadBytes = 0;
  /** The latest refusals of two different connections, newest first. */
  #refusals: { readonly connection: unknown; readonly atMs: number }[] = [];
  #isPolling = false;

  constructor(budget: GatedBudget, clock: Clock) {
    this.#budget = budget;
    this.#clock = clock;
  }

  get nowMs(): number {
    return this.#clock.monotonicMs();
  }

  get waitingBytes(): number {
    return this.#waiting.size * WAITING_REQUEST_BYTES;
  }

  waitingConnections(): unknown[] {
    return Array.from(this.#waiting.keys(), ({ connection }) => connection);
  }

  /** Those that were refused within WAIT_MS. */
  refusedConnections(): unknown[] {
    return this.#refusals.filter(({ atMs }) => this.nowMs - atMs < WAIT_MS).map(({ connection }) => connection);
  }

  /** Records a change in the reservations. Their holders report them to the budget as well. */
  uploadChanged(byBytes: number): void {
    this.#uploadBytes += byBytes;
  }

  /** After 'wait', the caller stops reading and calls wait(). */
  decide(connection: unknown, bytes: number, mayWait: boolean): 'admit' | 'wait' | 'refuse' {
    const { total, max, ceilingBytes } = this.#budget;
    if (this.#waiting.size === 0 && this.#fits(bytes)) return 'admit';
    const waits = mayWait && bytes > WAITING_REQUEST_BYTES;
    if (waits && this.waitingBytes < max * WAITING_SHARE) return 'wait';
    if (!waits && (total + bytes <= ceilingBytes || this.#isGuaranteed(bytes))) return 'admit';
    this.noteRefusal(connection);
    return 'refuse';
  }

  noteRefusal(connection: unknown): void {
    const other = this.#refusals.filter((refusal) => refusal.connection !== connection).slice(0, 1);
    this.#refusals = [{ connection, atMs: this.#clock.monotonicMs() }, ...other];
  }

  wait(request: WaitingRequest, waitMs = WAIT_MS): void {
    this.#waiting.set(request, this.#clock.monotonicMs() + waitMs);
    this.#pollLater();
  }

  #fits(bytes: number): boolean {
    return this.#budget.total <= this.#budget.max || this.#isGuaranteed(bytes);
  }

  #isGuaranteed(bytes: number): boolean {
    const requestBytes = this.#uploadBytes + this.#budget.pendingBytes;
    return requestBytes === 0 || requestBytes + bytes <= this.#budget.max * GUARANTEED_SHARE;
  }

  #pollLater(): void {
    if (this.#isPolling || this.#waiting.size === 0) return;
    this.#isPolling = true;
    this.#clock.after(POLL_MS, () => {
      this.#isPolling = false;
      this.#poll();
      this.#pollLater();
    });
  }

  #poll(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [request, deadlineMs] of this.#waiting) {
      const isGone = request.isGone();
      const isAdmitted = !isGone && this.#fits(request.bytes);
      if (!isAdmitted && !isGone && nowMs < deadlineMs) continue;
      this.#waiting.delete(request);
      request.done(isAdmitted);
    }
  }
}
