/** The v3lock service. The first client in the lock's key queue holds the lock. */
import { received } from '#core/apply/proposal.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { encodeDeleteRangeRequest } from '#core/gen/rpc.ts';
import type { LockRequest, LockResponseInit, UnlockRequest, UnlockResponseInit } from '#core/gen/v3lockpb.ts';
import type { Caller } from '../callers/caller.ts';
import type { ServerCore } from '../core.ts';
import {
  createdAt,
  firstOf,
  waiterKey,
  oldestBelow,
  prefixOf,
  type KeyQueue,
  type WaitingCaller,
} from './key-queue.ts';
import type { KvApi } from './kv-api.ts';

export class LockApi {
  readonly #core: ServerCore;
  readonly #kv: KvApi;
  readonly #queue: KeyQueue;

  constructor(core: ServerCore, kv: KvApi, queue: KeyQueue) {
    this.#core = core;
    this.#kv = kv;
    this.#queue = queue;
  }

  /** Resolves when the caller holds the lock. Rejects with `mutex: session is expired` as soon as its lease ends while it waits. */
  lock(caller: WaitingCaller, request: LockRequest): Promise<LockResponseInit> {
    return this.#queue.asWaiter(() => this.#lock(caller, request));
  }

  async #lock(caller: WaitingCaller, { name, lease }: LockRequest): Promise<LockResponseInit> {
    const queue = this.#queue;
    const session = await queue.leaseFor(caller, lease);
    const prefix = prefixOf(name);
    const key = waiterKey(prefix, session);
    const first = { requestRange: oldestBelow(prefix) };
    const { header, succeeded, responses } = await queue.txn(caller, {
      compare: [createdAt(key, 0)],
      success: [{ requestPut: { key, lease: session } }, first],
      failure: [{ requestRange: { key } }, first],
    });
    const [own, owner] = responses;
    const createRev = succeeded ? (header?.revision ?? 0) : (firstOf(own?.responseRange)?.createRevision ?? 0);
    const holder = firstOf(owner?.responseRange);
    if (!caller.cancelled && (holder === undefined || holder.createRevision === createRev)) return { header, key };
    return this.#wait(caller, prefix, key, createRev);
  }

  async unlock(caller: Caller, { key }: UnlockRequest): Promise<UnlockResponseInit> {
    const deletion = received('deleteRange', encodeDeleteRangeRequest({ key }));
    const { header } = await this.#kv.deleteRange(caller, deletion);
    return this.#core.withHeader({ header });
  }

  async #wait(
    caller: WaitingCaller,
    prefix: Uint8Array,
    key: Uint8Array,
    createRev: number,
  ): Promise<LockResponseInit> {
    const gone = new EtcdError(Code.Unknown, 'mutex: session is expired');
    try {
      const { header } = await this.#queue.untilFirst(caller, { prefix, key, createRev, gone });
      return { header, key };
    } catch (error) {
      if (error !== gone) await this.#queue.leave(key, createRev);
      throw error;
    }
  }
}
