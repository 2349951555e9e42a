/**
 * The queue behind locks and elections (etcd-behaviour §2.13). Each client has a key `<name>/<lease in hex>`. The
 * client whose key has the lowest create revision is first.
 */
import { received } from '#core/apply/proposal.ts';
import { responseBytes } from '#core/apply/segmented-response.ts';
import { concatBytes, prefixEnd, toBinaryString } from '#core/base/bytes.ts';
import { contextCanceled, etcdError, type EtcdError } from '#core/base/etcd-error.ts';
import { EventType, decodeEvent, decodeKeyValue, type KeyValue } from '#core/gen/mvccpb.ts';
import {
  CompareResult,
  CompareTarget,
  SortOrder,
  SortTarget,
  decodeRangeRequest,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeRangeRequest,
  encodeTxnRequest,
  encodeTxnResponse,
  type CompareInit,
  type RangeRequestInit,
  type RangeResponse,
  type TxnRequestInit,
  type TxnResponse,
} from '#core/gen/rpc.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import { SELF, type Caller } from '../callers/caller.ts';
import type { ServerCore } from '../core.ts';
import { KeyWatch } from './key-watch.ts';
import type { KvApi } from './kv-api.ts';
import type { LeaseApi } from './lease-api.ts';
import { Semaphore } from '../semaphore.ts';

/** A caller that may go away while it waits. */
export interface WaitingCaller extends Caller {
  onCancel(callback: () => void): void;
}

/** TTL of the lease that is granted to a client without one. */
const LEASE_SECONDS = 60;
/** Limit on waiting clients. Each of them scans the keys of all clients in its queue. */
const WAITERS_MAX = 16_384;
/** Limit on concurrent scans of one queue. Each reads all of it, and those in committed txns delay all other writes. */
const SCANS_MAX = 16;

const SLASH = new Uint8Array([0x2f]);

/** A client's position in a queue. */
export interface QueuePosition {
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  readonly createRev: number;
  /** The error that the client receives if its key is deleted. */
  readonly gone: EtcdError;
}

interface Waiting {
  error: EtcdError | undefined;
  watch: KeyWatch | undefined;
}

export interface KeyQueueDeps {
  readonly core: ServerCore;
  readonly logger: Logger;
  readonly kv: KvApi;
  readonly leases: LeaseApi;
  readonly hub: WatchHub;
}

export class KeyQueue {
  readonly #deps: KeyQueueDeps;
  readonly #waiting = new Set<Waiting>();
  /** By prefix, for the queues that are being scanned. */
  readonly #scans = new Map<string, { readonly slots: Semaphore; users: number }>();
  #waiterCount = 0;
  #isStopped = false;

  constructor(deps: KeyQueueDeps) {
    this.#deps = deps;
  }

  /** Runs `body`, in which a client joins a queue and waits. Rejects with TooManyRequests above WAITERS_MAX clients. */
  async asWaiter<T>(body: () => Promise<T>): Promise<T> {
    if (this.#waiterCount >= WAITERS_MAX) throw etcdError('TooManyRequests');
    this.#waiterCount++;
    try {
      return await body();
    } finally {
      this.#waiterCount--;
    }
  }

  /** Returns `lease`, or grants a new one if it is 0. The client must keep the lease alive. */
  async leaseFor(caller: Caller, lease: bigint): Promise<bigint> {
    if (lease !== 0n) return lease;
    const { ID = 0n } = await this.#deps.leases.grant(caller, { ID: 0n, TTL: LEASE_SECONDS });
    return ID;
  }

  async range(caller: Caller, request: RangeRequestInit): Promise<RangeResponse> {
    const { kv } = this.#deps;
    const segments = await this.#scan(caller, request, () =>
      kv.range(caller, decodeRangeRequest(encodeRangeRequest(request))),
    );
    return decodeRangeResponse(concatBytes(...segments));
  }

  async txn(caller: Caller, request: TxnRequestInit): Promise<TxnResponse> {
    const { core, kv } = this.#deps;
    const range = request.success?.find((op) => op.requestRange !== undefined)?.requestRange;
    const response = await this.#scan(caller, range, () => kv.txn(caller, received('txn', encodeTxnRequest(request))));
    return decodeTxnResponse(responseBytes(core.withHeader(response), encodeTxnResponse));
  }

  /** Runs `read`, whose only range is `range`. Reads of single keys and of other queues do not wait for each other. */
  async #scan<T>(caller: Caller, range: RangeRequestInit | undefined, read: () => T | Promise<T>): Promise<T> {
    const unlessCancelled = (): T | Promise<T> => {
      if (caller.cancelled) throw contextCanceled();
      return read();
    };
    if (range?.key === undefined || range.rangeEnd === undefined) return unlessCancelled();
    const prefix = toBinaryString(range.key);
    const scans = this.#scans.get(prefix) ?? { slots: new Semaphore(SCANS_MAX), users: 0 };
    this.#scans.set(prefix, scans);
    scans.users++;
    try {
      return await scans.slots.run(unlessCancelled);
    } finally {
      if (--scans.users === 0) this.#scans.delete(prefix);
    }
  }

  /**
   * Resolves once `position` is first in its queue, with the range response that shows its key. Rejects with `position.gone`
   * as soon as the key is deleted, usually because its lease ended. Also rejects with Canceled if the caller is gone,
   * with Stopped, and with the errors of its reads.
   */
  async untilFirst(caller: WaitingCaller, position: QueuePosition): Promise<RangeResponse> {
    const { prefix, createRev, gone } = position;
    const waiting: Waiting = { error: this.#isStopped ? etcdError('Stopped') : undefined, watch: undefined };
    this.#waiting.add(waiting);
    caller.onCancel(() => interrupt(waiting, contextCanceled()));
    let own: KeyWatch | undefined;
    try {
      for (;;) {
        if (waiting.error !== undefined) throw waiting.error;
        const { header, kvs } = await this.range(caller, { ...newestBelow(prefix), maxCreateRevision: createRev - 1 });
        const [ahead] = kvs;
        if (ahead === undefined) break;
        own ??= await this.#watchOwn(caller, waiting, position);
        await this.#untilGone(waiting, decodeKeyValue(ahead).key, header?.revision ?? 0);
      }
      return await this.#stillThere(caller, position);
    } finally {
      own?.fail(gone);
      this.#waiting.delete(waiting);
    }
  }

  /** Throws `gone` if the key was deleted, even if it was created again. */
  async #stillThere(caller: WaitingCaller, { key, createRev, gone }: QueuePosition): Promise<RangeResponse> {
    const response = await this.range(caller, { key });
    if (firstOf(response)?.createRevision !== createRev) throw gone;
    return response;
  }

  /** Interrupts the wait when the waiter's own key is deleted. */
  async #watchOwn(caller: WaitingCaller, waiting: Waiting, position: QueuePosition): Promise<KeyWatch> {
    const { header } = await this.#stillThere(caller, position);
    const watch = new KeyWatch(this.#deps.hub, { key: position.key, startRevision: (header?.revision ?? 0) + 1 });
    void untilDeleted(watch).then(
      () => interrupt(waiting, position.gone),
      // The watch may end for reasons unrelated to the key. The key is checked again when it reaches the front.
      () => {},
    );
    return watch;
  }

  /**
   * Deletes the key of a client that gave up, unless the key was created again since. It runs as the server, because
   * the caller's token may no longer be valid. It does nothing while the server is stopping or its disk is stalled: the
   * client may reconnect to another member, and keeps its position until its lease ends.
   */
  async leave(key: Uint8Array, createRev: number): Promise<void> {
    if (this.#isStopped || this.#deps.core.isUnavailable) return;
    try {
      await this.txn(SELF, {
        compare: [createdAt(key, createRev)],
        success: [{ requestDeleteRange: { key } }],
      });
    } catch (error) {
      // The key is deleted anyway when its lease ends.
      const { logger } = this.#deps;
      logger.warn('failed to remove the key of a client that gave up waiting', { error: String(error) });
    }
  }

  /** Ends every wait with Stopped. */
  stop(): void {
    this.#isStopped = true;
    this.interruptAll(etcdError('Stopped'));
  }

  interruptAll(error: EtcdError): void {
    for (const waiting of this.#waiting) interrupt(waiting, error);
  }

  async #untilGone(waiting: Waiting, key: Uint8Array, startRevision: number): Promise<void> {
    if (waiting.error !== undefined) throw waiting.error;
    const watch = new KeyWatch(this.#deps.hub, { key, startRevision });
    waiting.watch = watch;
    try {
      await untilDeleted(watch);
    } finally {
      waiting.watch = undefined;
      watch.close();
    }
  }
}

/** Rejects when the watch ends. */
async function untilDeleted(watch: KeyWatch): Promise<void> {
  for (;;) {
    const { events } = await watch.next();
    if (events.some((event) => decodeEvent(event).type === EventType.DELETE)) return;
  }
}

function interrupt(waiting: Waiting, error: EtcdError): void {
  waiting.error ??= error;
  waiting.watch?.fail(error);
}

export function prefixOf(name: Uint8Array): Uint8Array {
  return concatBytes(name, SLASH);
}

export function waiterKey(prefix: Uint8Array, lease: bigint): Uint8Array {
  return concatBytes(prefix, new TextEncoder().encode(lease.toString(16)));
}

/** A request for the first key in the queue. */
export function oldestBelow(prefix: Uint8Array): RangeRequestInit {
  return { ...below(prefix), sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.CREATE, limit: 1 };
}

function newestBelow(prefix: Uint8Array): RangeRequestInit {
  return { ...below(prefix), sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.CREATE, limit: 1 };
}

/** The range of all keys with this prefix. The prefix ends in a slash, so the range has an end. */
export function below(prefix: Uint8Array): { key: Uint8Array; rangeEnd: Uint8Array | undefined } {
  return { key: prefix, rangeEnd: prefixEnd(prefix) };
}

/** Compares the key's create revision. 0 tests that the key does not exist. */
export function createdAt(key: Uint8Array, createRevision: number): CompareInit {
  return { result: CompareResult.EQUAL, target: CompareTarget.CREATE, key, createRevision };
}

export function firstOf(response: RangeResponse | undefined): KeyValue | undefined {
  const [first] = response?.kvs ?? [];
  return first === undefined ? undefined : decodeKeyValue(first);
}
