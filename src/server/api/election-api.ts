/**
 * The v3election service. The leader is the first client in the election's key queue, and its key holds the proclaimed
 * value.
 */
import { equalBytes } from '#core/base/bytes.ts';
import { Code, contextCanceled, EtcdError } from '#core/base/etcd-error.ts';
import { EventType, decodeEvent, decodeKeyValue, type KeyValue } from '#core/gen/mvccpb.ts';
import type { ResponseHeader } from '#core/gen/rpc.ts';
import type {
  CampaignRequest,
  CampaignResponseInit,
  LeaderKey,
  LeaderRequest,
  LeaderResponseInit,
  ProclaimRequest,
  ProclaimResponseInit,
  ResignRequest,
  ResignResponseInit,
} from '#core/gen/v3electionpb.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import type { Caller } from '../callers/caller.ts';
import {
  below,
  createdAt,
  firstOf,
  waiterKey,
  oldestBelow,
  prefixOf,
  type KeyQueue,
  type WaitingCaller,
} from './key-queue.ts';
import { KeyWatch } from './key-watch.ts';

interface Leader {
  readonly header: ResponseHeader;
  readonly kv: KeyValue;
}

export class ElectionApi {
  readonly #queue: KeyQueue;
  readonly #hub: WatchHub;

  constructor(queue: KeyQueue, hub: WatchHub) {
    this.#queue = queue;
    this.#hub = hub;
  }

  /**
   * Resolves when the caller is elected, with the header of the txn that queued it. Rejects with `election: session is
   * expired` as soon as the caller's lease ends during the wait. etcd does not notice that, and elects the caller
   * anyway.
   */
  campaign(caller: WaitingCaller, request: CampaignRequest): Promise<CampaignResponseInit> {
    return this.#queue.asWaiter(() => this.#campaign(caller, request));
  }

  async #campaign(caller: WaitingCaller, { name, lease, value }: CampaignRequest): Promise<CampaignResponseInit> {
    const queue = this.#queue;
    const session = await queue.leaseFor(caller, lease);
    const prefix = prefixOf(name);
    const key = waiterKey(prefix, session);
    const { header, succeeded, responses } = await queue.txn(caller, {
      compare: [createdAt(key, 0)],
      success: [{ requestPut: { key, value, lease: session } }],
      failure: [{ requestRange: { key } }],
    });
    const own = succeeded ? undefined : firstOf(responses[0]?.responseRange);
    const rev = own?.createRevision ?? header?.revision ?? 0;
    const leader = { name, key, rev, lease: session };
    try {
      if (own !== undefined && !equalBytes(own.value, value)) await this.#proclaim(caller, leader, value);
      const gone = new EtcdError(Code.Unknown, 'election: session is expired');
      await queue.untilFirst(caller, { prefix, key, createRev: rev, gone });
    } catch (error) {
      if (caller.cancelled) await queue.leave(key, rev);
      throw error;
    }
    return { header, leader };
  }

  async proclaim(caller: Caller, { leader, value }: ProclaimRequest): Promise<ProclaimResponseInit> {
    if (leader === undefined) throw missingLeader();
    const lease = await this.#queue.leaseFor(caller, leader.lease);
    return this.#proclaim(caller, { ...leader, lease }, value);
  }

  async resign(caller: Caller, { leader }: ResignRequest): Promise<ResignResponseInit> {
    if (leader === undefined) throw missingLeader();
    await this.#queue.leaseFor(caller, leader.lease);
    const { header } = await this.#queue.txn(caller, {
      compare: [createdAt(leader.key, leader.rev)],
      success: [{ requestDeleteRange: { key: leader.key } }],
    });
    return { header };
  }

  async leader(caller: Caller, { name }: LeaderRequest): Promise<LeaderResponseInit> {
    const response = await this.#queue.range(caller, oldestBelow(prefixOf(name)));
    const kv = firstOf(response);
    if (kv === undefined) throw new EtcdError(Code.Unknown, 'election: no leader');
    return { header: response.header, kv };
  }

  /** Yields the current leader, and again whenever the leader or its value changes. Ends only with an error. */
  async *observe(caller: WaitingCaller, { name }: LeaderRequest): AsyncGenerator<LeaderResponseInit, never> {
    const prefix = prefixOf(name);
    for (;;) {
      const response = await this.#queue.range(caller, oldestBelow(prefix));
      const revision = response.header?.revision ?? 0;
      const kv = firstOf(response);
      const leader =
        kv === undefined || response.header === undefined
          ? await this.#firstCandidate(caller, prefix, revision)
          : { header: response.header, kv };
      yield leader;
      yield* this.#proclamations(caller, leader);
    }
  }

  /** Waits for the first candidate of an election that has none. */
  async #firstCandidate(caller: WaitingCaller, prefix: Uint8Array, startRevision: number): Promise<Leader> {
    for await (const { header, kv, deleted } of this.#events(caller, { ...below(prefix), startRevision })) {
      if (!deleted) return { header: { ...header, revision: kv.modRevision }, kv };
    }
    throw new EtcdError(Code.Canceled, 'the watch for candidates ended');
  }

  /** Yields the leader's proclamations until its key is deleted. */
  async *#proclamations(caller: WaitingCaller, leader: Leader): AsyncGenerator<LeaderResponseInit, void> {
    const { key } = leader.kv;
    const startRevision = leader.header.revision + 1;
    for await (const { header, kv, deleted } of this.#events(caller, { key, startRevision })) {
      if (deleted) return;
      yield { header, kv };
    }
  }

  async *#events(
    caller: WaitingCaller,
    range: { key: Uint8Array; rangeEnd?: Uint8Array | undefined; startRevision: number },
  ): AsyncGenerator<Leader & { readonly deleted: boolean }, void> {
    const watch = new KeyWatch(this.#hub, range);
    caller.onCancel(() => watch.fail(contextCanceled()));
    try {
      for (;;) {
        const { header, events } = await watch.next();
        for (const bytes of events) {
          const { type, kv } = decodeEvent(bytes);
          if (kv === undefined || header === undefined) continue;
          yield { header, kv: decodeKeyValue(kv), deleted: type === EventType.DELETE };
        }
      }
    } finally {
      watch.close();
    }
  }

  async #proclaim(caller: Caller, { key, rev, lease }: LeaderKey, value: Uint8Array): Promise<ProclaimResponseInit> {
    const { header, succeeded } = await this.#queue.txn(caller, {
      compare: [createdAt(key, rev)],
      success: [{ requestPut: { key, value, lease } }],
    });
    if (!succeeded) throw new EtcdError(Code.Unknown, 'election: not leader');
    return { header };
  }
}

function missingLeader(): EtcdError {
  return new EtcdError(Code.Unknown, '"leader" field must be provided');
}
