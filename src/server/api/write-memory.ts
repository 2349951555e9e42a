/**
 * Finds the memory for a write's stored values before its proposal, because no member can refuse a committed entry.
 *
 * A write that reads many values is measured. If it cannot fit, it is refused. Otherwise it waits for a permit for its
 * response, as a read does. A response that has outgrown the memory by the time of applying is dropped.
 *
 * A write that reads few values always fits, but a crowd of them may not. It needs a permit too, unless the spare memory
 * covers the worst case of all such writes in progress. That spares Kubernetes' updates a lookup.
 *
 * A measurement costs as much as a list of keys itself, so short lists are measured only in a shortage.
 */
import { authorize } from '#core/apply/authorize.ts';
import type { Proposal } from '#core/apply/proposal.ts';
import { ResponseDropped, type ResponseMemory } from '#core/apply/response-memory.ts';
import { measureWrite, type Footprint } from '#core/apply/write-footprint.ts';
import {
  FEW_VALUES,
  isShortList,
  keptValuesOf,
  keyListsOf,
  keyReadBytesOf,
  readValuesOf,
} from '#core/apply/write-size.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { WorkJob } from '#core/ports/job.ts';
import type { Caller } from '../callers/caller.ts';
import { FairSemaphore } from '../callers/fair-semaphore.ts';
import type { MemoryPool } from '../callers/memory-pool.ts';
import { ResponsePermit } from '../callers/response-permit.ts';
import type { Server } from '../core.ts';
import { sleep } from '../sleep.ts';
import { UNCOUNTED_BYTES_MAX } from './read-admission.ts';

/** Each measurement pins a state of the database, and may sort keys. */
const MEASUREMENTS_MAX = 4;
/** A full or stalled disk never ends its flush, and the write may be the delete that frees it. */
const FLUSH_WAIT_MS_MAX = 5000;
const FLUSH_POLL_MS = 10;
const UNMEASURED: Footprint = { responseBytes: 0, keptBytes: 0 };

export type WriteMemoryDeps = Pick<Server, 'authenticator' | 'clock' | 'core' | 'jobs' | 'limits' | 'store'>;
type Write = Proposal<'put'> | Proposal<'deleteRange'> | Proposal<'txn'>;
type Propose<T> = (memory?: ResponseMemory) => Promise<T>;

export class WriteMemory {
  readonly #deps: WriteMemoryDeps;
  readonly #pool: MemoryPool;
  readonly #slots: FairSemaphore;
  /** The most that the writes in progress without a permit can return. */
  #unreservedBytes = 0;

  constructor(deps: WriteMemoryDeps, pool: MemoryPool) {
    this.#deps = deps;
    this.#pool = pool;
    // The limit on calls bounds the queue.
    const queue = { waitingBytesMax: Infinity, nowMs: () => deps.clock.monotonicMs() };
    this.#slots = new FairSemaphore({ ...queue, slots: MEASUREMENTS_MAX });
  }

  /** Rejects with ResourceExhausted if the write was not proposed, and with ResponseDropped if it was applied. */
  run<T>(caller: Caller, write: Write, propose: Propose<T>): Promise<T> {
    const values = readValuesOf(write);
    const lists = keyListsOf(write);
    if (lists.length > 0) {
      const isSmall =
        values === 0 && this.#pool.spareBytes > 0 && lists.every((list) => isShortList(this.#deps.store, list));
      return isSmall ? this.#runReserved(caller, 0, propose) : this.#runMeasured(caller, write, propose);
    }
    if (values === 0) return propose();
    if (values > FEW_VALUES) return this.#runMeasured(caller, write, propose);
    const worstBytes = values * this.#deps.limits.requestBytesMax;
    if (this.#unreservedBytes + worstBytes <= this.#pool.spareBytes) return this.#runUnreserved(worstBytes, propose);
    const bytes = keyReadBytesOf(this.#deps.store, write);
    if (bytes === undefined) return this.#runMeasured(caller, write, propose);
    return bytes > UNCOUNTED_BYTES_MAX ? this.#runReserved(caller, bytes, propose) : propose();
  }

  #runUnreserved<T>(worstBytes: number, propose: Propose<T>): Promise<T> {
    const written = propose();
    this.#unreservedBytes += worstBytes;
    const end = (): void => void (this.#unreservedBytes -= worstBytes);
    written.then(end, end);
    return written;
  }

  async #runMeasured<T>(caller: Caller, write: Write, propose: Propose<T>): Promise<T> {
    return this.#runReserved(caller, await this.#admit(caller, write), propose);
  }

  async #runReserved<T>(caller: Caller, bytes: number, propose: Propose<T>): Promise<T> {
    const pool = this.#pool;
    const permit = new ResponsePermit(pool, this.#deps.limits);
    if (bytes > UNCOUNTED_BYTES_MAX && !permit.tryGrow(bytes, caller)) {
      permit.hold(await pool.laneOfResponse(bytes).acquire(bytes, caller));
    }
    let isAwaited = true;
    try {
      const response = await propose({
        tryGrow: (grown) => isAwaited && !caller.cancelled && !permit.isTooLarge(grown) && permit.tryOverdraw(grown),
      });
      if (permit.bytes > 0) pool.noteBuilt(permit.bytes);
      return response;
    } catch (error) {
      if (error instanceof ResponseDropped && !caller.cancelled) this.#record(caller, 'applied write', permit.bytesMax);
      throw error;
    } finally {
      isAwaited = false;
      permit.release();
    }
  }

  /** Returns the size of the response. A member that lags catches up before it refuses, or lets huge values be kept. */
  async #admit(caller: Caller, write: Write): Promise<number> {
    const { core, limits } = this.#deps;
    const permit = new ResponsePermit(this.#pool, limits);
    if (permit.isPlanned(keptValuesOf(write) * limits.requestBytesMax)) {
      const { responseBytes, keptBytes } = await this.#measure(caller, write, permit.bytesMax);
      const fitsNow = permit.isPlanned(responseBytes) || !(this.#isFlushLarge || permit.isTooLarge(responseBytes));
      if (permit.isPlanned(keptBytes) && fitsNow) return responseBytes;
    }
    await core.linearizable();
    await this.#outwaitLargeFlush(caller);
    const { responseBytes, keptBytes } = await this.#measure(caller, write, permit.bytesMax);
    if (!permit.isPlanned(keptBytes)) {
      this.#record(caller, 'write', limits.writeBytesMax);
      throw refusal('the copy of the values that it keeps (ignore_value)', 'split the txn');
    }
    if (!permit.isTooLarge(responseBytes)) return responseBytes;
    this.#record(caller, 'write', permit.bytesMax);
    throw refusal('its response', 'omit prev_kv, split the write');
  }

  /** Ordinary flushes stay below this size. */
  get #isFlushLarge(): boolean {
    const { store, limits } = this.#deps;
    return store.buffer.flushingBytes > limits.writeBytesMax / 4;
  }

  /** The rows of an earlier large write and a huge response can fill the process together, which drops the response. */
  async #outwaitLargeFlush(caller: Caller): Promise<void> {
    const { clock } = this.#deps;
    const endMs = clock.monotonicMs() + FLUSH_WAIT_MS_MAX;
    while (this.#isFlushLarge && !caller.cancelled && clock.monotonicMs() < endMs) await sleep(clock, FLUSH_POLL_MS);
  }

  /** A refusal would reveal the size of keys that the caller may not read. Applying denies such a write. */
  async #measure(caller: Caller, write: Write, bytesMax: number): Promise<Footprint> {
    const { authenticator, jobs, store } = this.#deps;
    let isPermitted = true;
    await authenticator.permit(caller, (auth, user) => {
      try {
        authorize(auth, store, user, write);
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        isPermitted = false;
      }
    });
    if (!isPermitted) return UNMEASURED;
    return this.#slots.run(caller, () => jobs.run(new WorkJob(measureWrite(store, write, bytesMax))));
  }

  #record({ peerAddress }: Caller, request: string, bytesMax: number): void {
    this.#pool.refusals.record('response-size', { remote: peerAddress, request, 'max-bytes': bytesMax });
  }
}

function refusal(what: string, remedy: string): EtcdError {
  return new EtcdError(
    Code.ResourceExhausted,
    `etcdserver: the write was not applied, because ${what} does not fit into the member's memory: ` +
      `${remedy}, or raise the memory limit`,
  );
}
