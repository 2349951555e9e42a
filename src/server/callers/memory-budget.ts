/**
 * A shared limit on the memory that requests and responses occupy while their clients are slow to send or read them.
 *
 * Above the limit, large reads and requests wait. At the ceiling, the calls of busy connections are refused. A connection
 * that has stalled is closed only for one of two reasons:
 * - Another client has waited WAIT_MS for the memory, or was refused for that long.
 * - Memory that neither has held back exceeds BUDGET_OVERSHOOT times the limit.
 *
 * A client that keeps reading is never evicted.
 */
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import { AMPLE_MEMORY } from '../memory-plan.ts';
import { BUDGET_OVERSHOOT, BUDGET_SHARE_MIN, ClientPool } from './client-pool.ts';
import { Refusals } from './refusals.ts';
import { RequestGate } from './request-gate.ts';
import { SharedBuffers } from './shared-buffers.ts';

/** A user of the budget, usually a connection. */
export interface Holder {
  /** The client's address, if known. */
  readonly remote?: string;
  /** As in Caller. A client that waits for memory which it holds itself is not evicted for that. */
  readonly connection?: unknown;
  readonly heldBytes: number;
  /** The part of heldBytes that is responses of large reads. The budget admitted them, so the ceiling excludes them. */
  readonly admittedBytes?: number;
  /** The part of admittedBytes that is JSON, which no other holder shares. */
  readonly printedBytes?: number;
  /** The part of heldBytes that is complete requests without a response. */
  readonly pendingBytes?: number;
  /** The part of heldBytes that is the streams of those requests. The budget reads it only at its checks. */
  readonly waitingBytes?: number;
  /** The part of heldBytes that is in MemoryBudget.shared. */
  readonly sharedBytes?: number;
  /** The server does not read from the client, so a lack of progress is not the client's fault. */
  readonly isPaused?: boolean;
  /** Measures progress: the total bytes that the client has read, or that are no longer needed. */
  readonly releasedBytes: number;
  /** Releases everything at once. */
  evict(): void;
}

/** A read whose response is at most this large waits for memory only at the ceiling, or not at all. */
export const SMALL_RESPONSE_BYTES = 64 * 1024;
/** How often the holders' progress is checked while the budget is exceeded. */
const POLL_MS = 250;
/** How long a stalled holder may keep another client waiting. */
const WAIT_MS = 2000;
/** A holder that releases less than this between two checks counts as stalled. */
const MOVED_BYTES_MIN = 16 * 1024;
/** The ceiling, as a multiple of the limit. */
const CEILING_FACTOR = 1.5;
/** The share of the limit that modest reads may use above the ceiling. */
const MODEST_SHARE = 0.25;
/** Eviction stops once the holders use at most this share of the limit. */
const EVICTION_TARGET_SHARE = 0.75;
/** While stalled holders use at most this share of the limit, clients wait for active readers and not for them. */
const STALLED_SHARE = 0.5;
/** Candidates that together use less than this share of the limit are not the cause of a shortage. */
const CANDIDATES_SHARE_MIN = 0.125;
/** Holders of less than the average divided by this are never evicted. */
const SMALL_HOLDER_DIVISOR = 4;
/** The limit shrinks while the process uses between these shares of its memory. */
const PRESSURE_FROM = 0.7;
const PRESSURE_TO = 0.85;
const TURNOVER_BYTES = 1024 ** 2;
const RESPONSE_TOO_LARGE =
  "etcdserver: the response does not fit into the member's memory: read the range in pages, or raise the memory limit";

/** A holder's memory in bytes, by what frees it. */
interface Use {
  readonly pending: number;
  /** The part of `pending` that is streams. */
  readonly waiting: number;
  readonly admitted: number;
  readonly unadmitted: number;
}

interface Progress {
  /** The holder's releasedBytes at the last check; undefined before the first. */
  releasedBytes: number | undefined;
  /**
   * How long other clients have waited since the holder last made progress. It is counted in checks, so that a pause of
   * the server is not blamed on the holder.
   */
  blockingMs: number;
  /** At the last check, the client had too little to read or send to show progress. */
  hadLittle?: boolean;
}

export class MemoryBudget {
  /** Called after every TURNOVER_BYTES of garbage. */
  onTurnover: (() => void) | undefined;
  readonly pool: ClientPool;
  readonly requests: RequestGate;
  /** The buffers of admitted responses, and those of all other messages. */
  readonly sharedAdmitted = new SharedBuffers();
  readonly shared = new SharedBuffers();
  readonly #clock: Clock;
  readonly refusals: Refusals;
  readonly #holders = new Map<Holder, Progress>();
  readonly #waiterSources: (() => readonly unknown[])[] = [];
  /** Bytes that belong to holders, and bytes that belong to none. */
  #heldBytes = 0;
  #otherBytes = 0;
  /** The part of #heldBytes that is pending requests. */
  #pendingBytes = 0;
  /** The sum of the holders' admittedBytes. */
  #admittedBytes = 0;
  /** The holders' waitingBytes at the last check. */
  #waitingBytes = 0;
  #turnoverBytes = 0;
  /** From 0 to 1. */
  #pressure = 0;
  #isPolling = false;

  /** `poolBytes` is the memory plan's entry for clients. */
  constructor(clock: Clock, max = AMPLE_MEMORY.clientBudgetBytes, refusals = new Refusals(), poolBytes = Infinity) {
    this.#clock = clock;
    this.pool = new ClientPool(max, poolBytes);
    this.refusals = refusals;
    this.requests = new RequestGate(this, clock);
    this.addWaiters(() => this.requests.waitingConnections());
  }

  get max(): number {
    return this.pool.budgetBytes * (1 - this.#pressure * (1 - BUDGET_SHARE_MIN));
  }

  get ceilingBytes(): number {
    return this.max * CEILING_FACTOR;
  }

  get total(): number {
    return this.#heldBytes - this.shared.excessBytes - this.sharedAdmitted.excessBytes + this.#otherBytes;
  }

  get isFull(): boolean {
    return this.total > this.max;
  }

  /** The part of the total that is freed only when clients read or send. */
  get clientBytes(): number {
    return this.total - this.#otherBytes - this.#pendingBytes - this.#waitingBytes;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** clientBytes without the responses of large reads, so that one slow LIST does not hold up watches and key reads. */
  get unadmittedBytes(): number {
    return this.clientBytes - (this.#admittedBytes - this.sharedAdmitted.excessBytes);
  }

  /** Uploads and small calls may keep the memory at the ceiling without ever stalling, so they must not starve such a read. */
  get admitsModestRead(): boolean {
    const { clientBytes, max } = this;
    const reserveBytes = max * MODEST_SHARE;
    const responseBytes = clientBytes - this.unadmittedBytes;
    return clientBytes <= max || (responseBytes <= reserveBytes && clientBytes <= this.ceilingBytes + reserveBytes);
  }

  /** Throws if a response that takes `bytes` cannot be served, even while all other large reads wait. */
  checkResponse(bytes: number, remote: string | undefined): void {
    const bytesMax = Math.floor(this.pool.freeBytes - this.max / 2);
    if (bytes <= bytesMax) return;
    this.refusals.record('response-size', { remote, 'max-bytes': bytesMax });
    throw new EtcdError(Code.ResourceExhausted, RESPONSE_TOO_LARGE);
  }

  /**
   * Whether a connection that holds `bytes` for its other calls may begin one more. At the ceiling, that needs less than an
   * equal share of the memory above it.
   */
  admitsCall(connection: unknown, bytes: number): boolean {
    if (this.#heldBytes - this.shared.excessBytes - this.#admittedBytes <= this.ceilingBytes) return true;
    if (bytes * this.#holders.size <= this.max * (BUDGET_OVERSHOOT - CEILING_FACTOR)) return true;
    this.requests.noteRefusal(connection);
    return false;
  }

  join(holder: Holder): void {
    this.#holders.set(holder, { releasedBytes: undefined, blockingMs: 0 });
  }

  /** Call after the holder has released everything. */
  leave(holder: Holder): void {
    this.#holders.delete(holder);
  }

  /** `waiting` returns the connections that wait for memory. */
  addWaiters(waiting: () => readonly unknown[]): void {
    this.#waiterSources.push(waiting);
  }

  /** Those that wait for memory, or for the turn of their large read. */
  waitingConnections(): Set<unknown> {
    return new Set(this.#waiterSources.flatMap((source) => source()));
  }

  /** Records a change, positive or negative, in a holder's bytes. */
  changed(byBytes: number): void {
    this.#heldBytes += byBytes;
    this.#watch();
  }

  /** Records a change in a holder's pendingBytes. Call changed() as well. */
  pendingChanged(byBytes: number): void {
    this.#pendingBytes += byBytes;
  }

  /** Records a change in a holder's admittedBytes. Call changed() as well. */
  admittedChanged(byBytes: number): void {
    this.#admittedBytes += byBytes;
  }

  /** Like changed(), for memory that eviction cannot free. */
  otherChanged(byBytes: number): void {
    this.#otherBytes += byBytes;
    this.#watch();
  }

  /**
   * Records buffers that no limit counts: what was read from a socket, and responses that were dropped. One event-loop
   * iteration may read 2 MiB from every socket, and run thousands of reads.
   */
  noteGarbage(bytes: number): void {
    this.#turnoverBytes += bytes;
    if (this.#turnoverBytes < TURNOVER_BYTES) return;
    this.#turnoverBytes = 0;
    this.onTurnover?.();
  }

  /** The plan cannot count the allocator's fragmentation, or what snapshots pin. Clients wait sooner to make up for them. */
  noteProcessUse(share: number): void {
    this.#pressure = Math.min(Math.max((share - PRESSURE_FROM) / (PRESSURE_TO - PRESSURE_FROM), 0), 1);
    this.#watch();
  }

  #watch(): void {
    if (this.isFull && !this.#isPolling) this.#schedulePoll();
  }

  #schedulePoll(): void {
    this.#isPolling = true;
    this.#clock.after(POLL_MS, () => {
      // After an eviction, the waiting reads soon fill the budget again. So polling continues, and keeps its records.
      const wasFull = this.isFull;
      if (wasFull) this.#poll();
      else this.#forget();
      this.#isPolling = false;
      if (wasFull) this.#schedulePoll();
    });
  }

  #poll(): void {
    const uses = new Map(Array.from(this.#holders.keys(), (holder) => [holder, this.#useOf(holder)]));
    const partOf = (part: keyof Use) => (holder: Holder) => uses.get(holder)?.[part] ?? 0;
    const [unadmittedOf, admittedOf, pendingOf] = [partOf('unadmitted'), partOf('admitted'), partOf('pending')];
    const clientBytesOf = (holder: Holder): number => unadmittedOf(holder) + admittedOf(holder);
    const { stalled, overdue } = this.#findStalled(clientBytesOf);
    this.#waitingBytes = sum(uses.keys(), partOf('waiting'));
    const excessBytes = Math.min(
      this.clientBytes - this.max * EVICTION_TARGET_SHARE,
      sum(stalled, clientBytesOf) - this.max * STALLED_SHARE,
    );
    this.#evict(overdue, clientBytesOf, this.clientBytes, excessBytes, 'another client has waited for the memory');
    // Apart, so that a connection which waits for the server is not closed for what others have not read.
    for (const bytesOf of [unadmittedOf, pendingOf]) {
      const bytes = sum(uses.keys(), bytesOf);
      if (bytes > this.pool.budgetBytes * BUDGET_OVERSHOOT)
        this.#evict(stalled, bytesOf, bytes, bytes - this.max * EVICTION_TARGET_SHARE, 'memory is exhausted');
    }
  }

  /** The holders of a shared buffer are each charged a part of it. */
  #useOf(holder: Holder): Use {
    const {
      heldBytes,
      admittedBytes = 0,
      printedBytes = 0,
      pendingBytes = 0,
      waitingBytes = 0,
      sharedBytes = 0,
    } = holder;
    const pending = pendingBytes + waitingBytes;
    return {
      pending,
      waiting: waitingBytes,
      admitted: admittedBytes - (admittedBytes - printedBytes) * this.sharedAdmitted.duplicateShare,
      unadmitted: heldBytes - pending - admittedBytes - sharedBytes * this.shared.duplicateShare,
    };
  }

  /**
   * Updates each holder's progress. Returns those that made none since the last check, and those of them that have
   * blocked others for WAIT_MS and still do.
   */
  #findStalled(clientBytesOf: (holder: Holder) => number): { stalled: Holder[]; overdue: Holder[] } {
    // A refused client counts too. Otherwise stalled uploads could keep their reservations for good.
    const waiting = new Set([...this.waitingConnections(), ...this.requests.refusedConnections()]);
    const stalled: Holder[] = [];
    const overdue: Holder[] = [];
    for (const [holder, progress] of this.#holders) {
      const movedBytes = holder.releasedBytes - (progress.releasedBytes ?? -Infinity);
      progress.releasedBytes = holder.releasedBytes;
      // The time that a client has waited for its response does not count against it.
      const hasLittle = clientBytesOf(holder) < MOVED_BYTES_MIN;
      if (progress.hadLittle === true && !hasLittle) progress.blockingMs = 0;
      progress.hadLittle = hasLittle;
      if (holder.heldBytes === 0 || movedBytes >= MOVED_BYTES_MIN) {
        progress.blockingMs = 0;
        continue;
      }
      if (holder.isPaused === true) continue;
      stalled.push(holder);
      const waitsItself = holder.connection !== undefined && waiting.has(holder.connection);
      if (waiting.size === (waitsItself ? 1 : 0)) continue;
      progress.blockingMs += POLL_MS;
      if (progress.blockingMs >= WAIT_MS) overdue.push(holder);
    }
    return { stalled, overdue };
  }

  /** Evicts the largest candidates until `excessBytes` are freed. `totalBytes` is the sum over all holders. */
  #evict(
    candidates: readonly Holder[],
    bytesOf: (holder: Holder) => number,
    totalBytes: number,
    excessBytes: number,
    reason: string,
  ): void {
    if (sum(candidates, bytesOf) < this.max * CANDIDATES_SHARE_MIN) return;
    // A holder that is small compared with the others is not the cause of the shortage.
    const bytesMin = totalBytes / this.#holders.size / SMALL_HOLDER_DIVISOR;
    let leftBytes = excessBytes;
    const sized = candidates.map((holder) => ({ holder, bytes: bytesOf(holder) }));
    for (const { holder, bytes } of sized.toSorted((a, b) => b.bytes - a.bytes)) {
      if (leftBytes <= 0 || bytes < bytesMin) return;
      leftBytes -= bytes;
      this.refusals.record('memory', { remote: holder.remote, bytes: holder.heldBytes, reason });
      holder.evict();
    }
  }

  #forget(): void {
    this.#waitingBytes = 0;
    for (const holder of this.#holders.keys()) this.join(holder);
  }
}

function sum(holders: Iterable<Holder>, bytesOf: (holder: Holder) => number): number {
  let total = 0;
  for (const holder of holders) total += bytesOf(holder);
  return total;
}
