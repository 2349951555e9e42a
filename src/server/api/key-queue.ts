/**
 * Clients that stand in line: each has a key `<name>/<lease in hex>`, and the one whose key was created first is at the front
 * (etcd-behaviour §2.13). Locks and elections are such lines.
 */
import { received } from '../../apply/proposal.ts';
import { responseBytes } from '../../apply/segmented-response.ts';
import { concatBytes, prefixEnd } from '../../base/bytes.ts';
import { contextCanceled, etcdError, type EtcdError } from '../../base/etcd-error.ts';
import { EventType, decodeEvent, decodeKeyValue, type KeyValue } from '../../gen/mvccpb.ts';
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
} from '../../gen/rpc.ts';
import type { Logger } from '../../ports/logger.ts';
import type { WatchHub } from '../../watch/watch-hub.ts';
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

/** A client that brings no lease is granted one of this length. */
const LEASE_SECONDS = 60;
/** Clients that wait at once: each looks at the keys of all that wait for the same. */
const IN_LINE_MAX = 1024;
/** Looks at a line at a time. Each goes through all that wait in it, and everybody's writes wait behind those that are committed. */
const LOOKS_MAX = 8;

const SLASH = new Uint8Array([0x2f]);

/** What belongs to a client that stands in line. */
export interface Place {
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  readonly createRev: number;
  /** What its owner is told when it is taken away. */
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
  readonly #looks = new Semaphore(LOOKS_MAX);
  #inLine = 0;
  #isStopped = false;

  constructor(deps: KeyQueueDeps) {
    this.#deps = deps;
  }

  /**
   * Runs `body`, in which a client gets in line and waits, and counts it against IN_LINE_MAX. Rejects with TooManyRequests
   * beyond that.
   */
  async standing<T>(body: () => Promise<T>): Promise<T> {
    if (this.#inLine >= IN_LINE_MAX) throw etcdError('TooManyRequests');
    this.#inLine++;
    try {
      return await body();
    } finally {
      this.#inLine--;
    }
  }

  /** The lease as it is, or a new one. Nobody keeps it alive but the client. */
  async leaseFor(caller: Caller, lease: bigint): Promise<bigint> {
    if (lease !== 0n) return lease;
    const { ID = 0n } = await this.#deps.leases.grant(caller, { ID: 0n, TTL: LEASE_SECONDS });
    return ID;
  }

  async range(caller: Caller, request: RangeRequestInit): Promise<RangeResponse> {
    const { kv } = this.#deps;
    const pieces = await this.#look(caller, () => kv.range(caller, decodeRangeRequest(encodeRangeRequest(request))));
    return decodeRangeResponse(concatBytes(...pieces));
  }

  async txn(caller: Caller, request: TxnRequestInit): Promise<TxnResponse> {
    const { core, kv } = this.#deps;
    const response = await this.#look(caller, () => kv.txn(caller, received('txn', encodeTxnRequest(request))));
    return decodeTxnResponse(responseBytes(core.withHeader(response), encodeTxnResponse));
  }

  #look<T>(caller: Caller, look: () => T | Promise<T>): Promise<T> {
    return this.#looks.run(() => {
      if (caller.cancelled) throw contextCanceled();
      return look();
    });
  }

  /**
   * Resolves when the place is the first in line, with the answer that shows it there. Rejects with what `place` has for that as
   * soon as its key is gone, most likely with its lease; with Canceled when the caller is gone, with Stopped, and with what its
   * reads are refused with.
   */
  async untilFirst(caller: WaitingCaller, place: Place): Promise<RangeResponse> {
    const { prefix, createRev, gone } = place;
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
        own ??= await this.#watchOwn(caller, waiting, place);
        await this.#untilGone(waiting, decodeKeyValue(ahead).key, header?.revision ?? 0);
      }
      return await this.#stillThere(caller, place);
    } finally {
      own?.fail(gone);
      this.#waiting.delete(waiting);
    }
  }

  /** Throws what `place` has for it where the key is gone, or another's by now. */
  async #stillThere(caller: WaitingCaller, { key, createRev, gone }: Place): Promise<RangeResponse> {
    const response = await this.range(caller, { key });
    if (firstOf(response)?.createRevision !== createRev) throw gone;
    return response;
  }

  /** Ends the wait when the key of the one who waits is deleted. */
  async #watchOwn(caller: WaitingCaller, waiting: Waiting, place: Place): Promise<KeyWatch> {
    const { header } = await this.#stillThere(caller, place);
    const watch = new KeyWatch(this.#deps.hub, { key: place.key, startRevision: (header?.revision ?? 0) + 1 });
    void untilDeleted(watch).then(
      () => interrupt(waiting, place.gone),
      // The watch may end for other reasons, which tell nothing of the key: it is looked at when its turn comes.
      () => {},
    );
    return watch;
  }

  /**
   * Takes the key of one that has given up out of the line, unless it is another's by now. In this server's name: the caller,
   * who was allowed to put it there, may be gone by now, and its token with it. Not while the server stops or its disk is stalled:
   * the client may come back to another member, and finds its place kept until its lease ends.
   */
  async leave(key: Uint8Array, createRev: number): Promise<void> {
    if (this.#isStopped || this.#deps.core.isUnavailable) return;
    try {
      await this.txn(SELF, {
        compare: [createdAt(key, createRev)],
        success: [{ requestDeleteRange: { key } }],
      });
    } catch (error) {
      // Its lease will end.
      const { logger } = this.#deps;
      logger.warn('failed to remove the key of a client that gave up waiting', { error: String(error) });
    }
  }

  /** Everybody's wait ends with Stopped. */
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

/** The first in line. */
export function oldestBelow(prefix: Uint8Array): RangeRequestInit {
  return { ...below(prefix), sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.CREATE, limit: 1 };
}

function newestBelow(prefix: Uint8Array): RangeRequestInit {
  return { ...below(prefix), sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.CREATE, limit: 1 };
}

/** The range of all keys that begin so; `prefix` ends in a slash, so there is an end. */
export function below(prefix: Uint8Array): { key: Uint8Array; rangeEnd: Uint8Array | undefined } {
  return { key: prefix, rangeEnd: prefixEnd(prefix) };
}

/** 0: that there is no such key. */
export function createdAt(key: Uint8Array, createRevision: number): CompareInit {
  return { result: CompareResult.EQUAL, target: CompareTarget.CREATE, key, createRevision };
}

export function firstOf(response: RangeResponse | undefined): KeyValue | undefined {
  const [first] = response?.kvs ?? [];
  return first === undefined ? undefined : decodeKeyValue(first);
}
