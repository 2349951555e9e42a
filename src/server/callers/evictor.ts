/**
 * Closes connections that hold memory of the pool and have stalled. It does so for one of three reasons:
 * - Stalled clients hold most of a lane, and another client has waited WAIT_MS for that memory, or was refused.
 * - They have held most of a full lane for WAIT_MS, and the process nears its memory limit.
 * - Memory that cannot wait, such as the responses of writes, has exhausted the pool.
 *
 * A client that reads or sends 64 KiB per second is never evicted.
 */
import { assert } from '#core/base/assert.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Lane } from './lane.ts';
import type { Refusals } from './refusals.ts';

/** Receives memory that only the client can free: unsent responses, and incomplete requests. */
export type OwedVisitor = (lane: Lane, bytes: number) => void;

/** A connection, or an HTTP request. */
export interface Holder {
  /** The client's address, if known. */
  readonly remote?: string;
  /** As in Caller. A client that waits for memory which it holds itself is not evicted for that. */
  readonly connection: unknown;
  /** Set for an HTTP request. It is evicted alone, so it also yields to the other calls of its connection. */
  readonly isSingleCall?: boolean;
  /** Measures progress: the total bytes of messages that the client has read or sent. */
  readonly movedBytes: number;
  /** The share of the time since the last call for which the server, and not the client, held up the connection. */
  takeDelayShare?(): number;
  visitOwed(visit: OwedVisitor): void;
  /**
   * Replaces the eviction of a proxy, whose uploads may be blocked by those that wait on its other connections.
   * Returns whether it then owes nothing of the lane `requests`.
   */
  refuseUploads?(): boolean;
  /** Releases everything at once. */
  evict(): void;
}

/** See MemoryPool. */
export interface WatchedPool {
  readonly isChecked: boolean;
  readonly lanes: readonly Lane[];
  readonly standing: Lane;
  readonly calls: Lane;
  readonly requests: Lane;
  readonly longReads: Lane;
  readonly spareBytes: number;
  readonly usedBytes: number;
  readonly floorBytes: number;
  readonly claimedBytes: number;
  readonly isPressed: boolean;
  readonly refusals: Refusals;
  isExhaustedBy(lane: Lane): boolean;
}

/** How often the holders' progress is checked. */
const CHECK_MS = 250;
/** How long a stalled holder may keep another client waiting. */
const WAIT_MS = 2000;
/** How long a refused client counts as waiting. */
const REFUSED_MS = 3000;
/** A holder that owes this much, and moves less between two checks, has stalled. */
const MOVED_BYTES_MIN = 16 * 1024;
/** While stalled holders have at most this share of a lane's use, clients wait for active ones and not for them. */
const STALLED_SHARE = 1 / 2;

/** What a holder owes of one lane. Its times are per lane, so that an old small debt cannot shorten those of a new one. */
interface Debt {
  readonly holder: Holder;
  readonly bytes: number;
  /** 0 unless the holder has stalled. */
  readonly stalledMs: number;
  /** How long others have waited during this stall. It counts checks, so a pause of the server is not the holder's. */
  readonly blockingMs: number;
}

/** A holder at one check. */
interface Sample {
  readonly debts: ReadonlyMap<Lane, Debt>;
  /** The holder has stalled unless its movedBytes reach this by the next check. */
  readonly dueBytes: number;
}

/** The connections that wait for each lane's memory. */
type Demand = ReadonlyMap<Lane, ReadonlySet<unknown>>;

export class Evictor {
  readonly #pool: WatchedPool;
  readonly #clock: Clock;
  readonly #holders = new Set<Holder>();
  #samples = new Map<Holder, Sample>();
  /** The latest refusals of two different connections, newest first. */
  #refused: { readonly connection: unknown; readonly atMs: number }[] = [];
  #isCheckDue = false;

  constructor(pool: WatchedPool, clock: Clock) {
    this.#pool = pool;
    this.#clock = clock;
  }

  get holders(): number {
    return this.#holders.size;
  }

  join(holder: Holder): void {
    this.#holders.add(holder);
  }

  leave(holder: Holder): void {
    this.#holders.delete(holder);
    this.#samples.delete(holder);
  }

  noteRefusal(connection: unknown): void {
    const other = this.#refused.filter((refusal) => refusal.connection !== connection).slice(0, 1);
    this.#refused = [{ connection, atMs: this.#clock.monotonicMs() }, ...other];
    this.watch();
  }

  /** Call when a shortage may have begun. The checks continue until it ends. */
  watch(): void {
    const pool = this.#pool;
    if (this.#isCheckDue || pool.usedBytes - pool.standing.usedBytes < pool.floorBytes) return;
    this.#isCheckDue = true;
    this.#clock.after(CHECK_MS, () => {
      this.#isCheckDue = false;
      if (this.#check()) this.watch();
      if (!this.#isCheckDue) this.#samples.clear();
    });
  }

  /** Returns whether a lane is short. */
  #check(): boolean {
    const pool = this.#pool;
    const demand = this.#demand();
    // A full lane counts too, so that the records outlast the gaps between a waiting client's calls.
    if (!pool.lanes.some((lane) => lane !== pool.standing && (demand.has(lane) || lane.isFull))) return false;
    if (pool.isChecked) this.#checkShortage();
    // The HTTP requests of a connection share its delay.
    const delays = new Map<unknown, number>();
    for (const holder of this.#holders) {
      const share = holder.takeDelayShare?.() ?? 0;
      if (share > 0) delays.set(holder.connection, share);
    }
    const samples = new Map<Holder, Sample>();
    for (const holder of this.#holders) {
      const sample = this.#sample(holder, demand, CHECK_MS * (1 - (delays.get(holder.connection) ?? 0)));
      if (sample !== undefined) samples.set(holder, sample);
    }
    this.#samples = samples;
    for (const lane of pool.lanes) this.#relieve(lane, demand);
    return true;
  }

  #checkShortage(): void {
    const { spareBytes, calls, lanes } = this.#pool;
    const isShort = spareBytes <= 0 || calls.isFull || lanes.some((lane) => lane.wantedBytes > 0);
    assert(isShort, 'clients may be evicted without a shortage', { spareBytes });
  }

  #demand(): Demand {
    const { lanes, calls, longReads, claimedBytes, floorBytes, spareBytes } = this.#pool;
    const nowMs = this.#clock.monotonicMs();
    // These clients need the common memory, whichever lane has borrowed it.
    const common = [
      ...this.#refused.filter(({ atMs }) => nowMs - atMs < REFUSED_MS).map(({ connection }) => connection),
      ...(claimedBytes > 0 ? longReads.waitingConnections() : []),
    ];
    const demand = new Map<Lane, Set<unknown>>();
    for (const lane of lanes) {
      if (spareBytes > 0 && lane.wantedBytes === 0 && !(lane === calls && lane.isFull)) continue;
      const waiting = new Set([...lane.waitingConnections(), ...common]);
      if (waiting.size > 0 && lane.usedBytes >= floorBytes) demand.set(lane, waiting);
    }
    return demand;
  }

  /** Returns undefined for a holder that owes nothing. */
  #sample(holder: Holder, demand: Demand, addedMs: number): Sample | undefined {
    const owed = new Map<Lane, number>();
    let owedBytes = 0;
    holder.visitOwed((lane, bytes) => {
      if (bytes > 0) owed.set(lane, (owed.get(lane) ?? 0) + bytes);
      owedBytes += bytes;
    });
    if (owed.size === 0) return undefined;
    const last = this.#samples.get(holder);
    const unpaid = last !== undefined && holder.movedBytes < last.dueBytes ? last.debts : undefined;
    const debts = new Map<Lane, Debt>();
    for (const [lane, bytes] of owed) {
      const old = unpaid?.get(lane);
      const stalledMs = old === undefined ? 0 : old.stalledMs + addedMs;
      const blockingMs = old === undefined ? 0 : old.blockingMs + (othersWait(demand, lane, holder) ? addedMs : 0);
      debts.set(lane, { holder, bytes, stalledMs, blockingMs });
    }
    return { debts, dueBytes: holder.movedBytes + Math.min(owedBytes, MOVED_BYTES_MIN) };
  }

  /** Evicts the largest stalled holders until the rest have STALLED_SHARE of what the lane used. */
  #relieve(lane: Lane, demand: Demand): void {
    const isExhausted = this.#pool.isExhaustedBy(lane);
    const isRecalled = this.#pool.isPressed && lane.isFull;
    if (!isExhausted && !isRecalled && !demand.has(lane)) return;
    const sum = (debts: readonly Debt[]): number => debts.reduce((total, { bytes }) => total + bytes, 0);
    const owing = [...this.#samples.values()].flatMap(({ debts }) => debts.get(lane) ?? []);
    const stalled = owing.filter(({ stalledMs }) => stalledMs > 0).toSorted((a, b) => b.bytes - a.bytes);
    // Each holder of a shared buffer owes all of it, so their sum may exceed the lane's use.
    let excessBytes = sum(stalled) - STALLED_SHARE * Math.max(lane.usedBytes, sum(owing));
    for (const { holder, bytes, blockingMs, stalledMs } of stalled) {
      if (excessBytes <= 0) return;
      // A smaller holder is not closed in place of one whose time has not run out yet.
      excessBytes -= bytes;
      const isNeeded = isExhausted || (isRecalled && stalledMs >= WAIT_MS);
      if (!isNeeded && (blockingMs < WAIT_MS || !othersWait(demand, lane, holder))) continue;
      if (lane === this.#pool.requests && holder.refuseUploads?.() === true) continue;
      const reason = isNeeded ? 'memory is exhausted' : 'another client has waited for the memory';
      this.#pool.refusals.record('memory', { remote: holder.remote, bytes, reason });
      holder.evict();
    }
  }
}

function othersWait(demand: Demand, lane: Lane, { connection, isSingleCall }: Holder): boolean {
  const waiting = demand.get(lane);
  return waiting !== undefined && waiting.size > (isSingleCall !== true && waiting.has(connection) ? 1 : 0);
}
