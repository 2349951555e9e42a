/**
 * Batches linearizable reads into rounds. The reads of a round share one ReadIndex request, which is retried every 500
 * ms and with each new leader, until there is a response or the reads time out.
 */
import { type EtcdError, etcdError, type EtcdErrorName } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { RequestIds } from './request-ids.ts';

export interface ReadIndexBatcherDeps {
  readonly clock: Clock;
  /** An etcd leader identifies reads by their context alone, so contexts must be unique across the cluster. */
  readonly requestIds: RequestIds;
  /** Asks Raft for a read index under this context. */
  readonly ask: (context: Uint8Array) => void;
  /** See ApplyLoop.whenApplied. */
  readonly whenApplied: (index: number, done: () => void) => (() => void) | undefined;
  readonly timeoutMs: number;
}

interface Reader {
  readonly resolve: () => void;
  readonly reject: (error: EtcdError) => void;
  readonly deadlineMs: number;
  /** A probe only confirms the leader. It does not wait for the read index to be applied. */
  readonly isProbe: boolean;
}

interface Round {
  readers: Reader[];
  /** One context for each attempt. A response to any of them completes the round. */
  readonly contexts: bigint[];
  requestedMs: number;
  /** Cancels the wait for the read index to be applied. */
  cancelWait: (() => void) | undefined;
}

const RETRY_MS = 500;
/** Limit on pending reads. Further reads are rejected. */
const READERS_MAX = 65_536;
/** Limit on rounds in flight. At the limit, new reads wait and share the next round. */
const ROUNDS_MAX = 8;

export class ReadIndexBatcher {
  readonly #deps: ReadIndexBatcherDeps;
  readonly #rounds = new Set<Round>();
  readonly #byContext = new Map<bigint, Round>();
  /** Reads that wait for the next round. */
  #waiting: Reader[] = [];
  /** Rounds that wait for their read index to be applied, with that index. A tick drops those without a reader. */
  readonly #applying = new Map<Round, number>();
  #size = 0;
  /** Counted as in etcd. `slow`: timeouts and stale responses. `failed`: requests lost in a leader change. */
  readonly totals = { slow: 0, failed: 0 };

  constructor(deps: ReadIndexBatcherDeps) {
    this.#deps = deps;
  }

  get size(): number {
    return this.#size;
  }

  /** A linearizable read. Rejects with Timeout, Stopped or TooManyRequests. */
  add(): Promise<void> {
    return this.#add(false);
  }

  /** As add(), without waiting for what is to be applied: resolves when the leader is confirmed. */
  addProbe(): Promise<void> {
    return this.#add(true);
  }

  #add(isProbe: boolean): Promise<void> {
    if (this.#size >= READERS_MAX) return Promise.reject(etcdError('TooManyRequests'));
    this.#size++;
    const deadlineMs = this.#deps.clock.monotonicMs() + this.#deps.timeoutMs;
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject, deadlineMs, isProbe }));
  }

  /** Starts a round for the reads that wait for one. */
  begin(): void {
    if (this.#waiting.length === 0 || this.#rounds.size >= ROUNDS_MAX) return;
    const round: Round = { readers: this.#waiting, contexts: [], requestedMs: 0, cancelWait: undefined };
    this.#waiting = [];
    this.#rounds.add(round);
    this.#request(round);
  }

  /** Handles a ReadState from Raft. A response to a finished round is ignored. */
  answered(index: number, context: Uint8Array): void {
    if (context.length !== 8) return;
    const id = new DataView(context.buffer, context.byteOffset, 8).getBigUint64(0);
    const round = this.#byContext.get(id);
    if (round === undefined) {
      this.totals.slow++;
      return;
    }
    this.#forget(round);
    const probes = round.readers.filter(({ isProbe }) => isProbe);
    round.readers = round.readers.filter(({ isProbe }) => !isProbe);
    this.#size -= probes.length;
    for (const probe of probes) probe.resolve();
    this.#applying.set(round, index);
    round.cancelWait = this.#deps.whenApplied(index, () => {
      this.#applying.delete(round);
      this.#size -= round.readers.length;
      for (const reader of round.readers) reader.resolve();
    });
  }

  /** Repeats the requests in flight, because the previous leader may never respond. */
  leaderChanged(): void {
    for (const round of this.#rounds) {
      this.totals.failed++;
      this.#request(round);
    }
  }

  /** The reads that wait for an index beyond `committed` join the next round, because a new leader may never reach it. */
  termChanged(committed: number): void {
    for (const [round, index] of this.#applying) {
      if (index <= committed) continue;
      this.#applying.delete(round);
      this.#waiting = this.#waiting.concat(round.readers);
      round.readers = [];
    }
  }

  tick(nowMs: number): void {
    const expire = (readers: Reader[]): Reader[] => {
      if (!readers.some(({ deadlineMs }) => deadlineMs <= nowMs)) return readers;
      this.totals.slow++;
      this.#fail(
        readers.filter(({ deadlineMs }) => deadlineMs <= nowMs),
        'Timeout',
      );
      return readers.filter(({ deadlineMs }) => deadlineMs > nowMs);
    };
    this.#waiting = expire(this.#waiting);
    for (const round of this.#applying.keys()) {
      round.readers = expire(round.readers);
      if (round.readers.length > 0) continue;
      this.#applying.delete(round);
      round.cancelWait?.();
    }
    for (const round of this.#rounds) {
      round.readers = expire(round.readers);
      if (round.readers.length === 0) this.#forget(round);
      else if (nowMs - round.requestedMs >= RETRY_MS) this.#request(round);
    }
  }

  stop(): void {
    for (const round of [...this.#rounds, ...this.#applying.keys()]) {
      this.#fail(round.readers, 'Stopped');
      round.readers = [];
    }
    this.#fail(this.#waiting, 'Stopped');
    this.#rounds.clear();
    this.#byContext.clear();
    this.#waiting = [];
  }

  #request(round: Round): void {
    const { requestIds, clock, ask } = this.#deps;
    const id = requestIds.next();
    round.contexts.push(id);
    round.requestedMs = clock.monotonicMs();
    this.#byContext.set(id, round);
    const context = new Uint8Array(8);
    new DataView(context.buffer).setBigUint64(0, id);
    ask(context);
  }

  #forget(round: Round): void {
    this.#rounds.delete(round);
    for (const id of round.contexts) this.#byContext.delete(id);
  }

  #fail(readers: readonly Reader[], why: EtcdErrorName): void {
    this.#size -= readers.length;
    for (const reader of readers) reader.reject(etcdError(why));
  }
}
