/** What the clients of the overload test do, and what they observe. */
import { decodeEvent, decodeKeyValue } from '#core/gen/mvccpb.ts';
import {
  decodeWatchResponse,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  encodeWatchRequest,
  SortOrder,
} from '#core/gen/rpc.ts';
import { KVService, WatchService } from '#core/gen/services.ts';
import { type Client, type ClientOptions, OK } from './client.ts';
import type { Rig } from './member.ts';

const RETRY_MS = 500;
const { Put, Range, Txn } = KVService.methods;

/** Returns the path and the message of a client's request number `at`. */
export type Requests = (at: number) => readonly [string, Uint8Array];

const rangeOf = (prefix: string) => ({ key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`) });

export function puts(prefix: string, bytes: number, keys = 100): Requests {
  const value = new Uint8Array(bytes);
  return (at) => [Put.path, encodePutRequest({ key: Buffer.from(`${prefix}${at % keys}`), value })];
}

export function gets(key: string): Requests {
  return () => [Range.path, encodeRangeRequest({ key: Buffer.from(key) })];
}

export function lists(prefix: string): Requests {
  return () => [Range.path, encodeRangeRequest(rangeOf(prefix))];
}

/** Such a response is always built whole. */
export function descendingLists(prefix: string): Requests {
  return () => [Range.path, encodeRangeRequest({ ...rangeOf(prefix), sortOrder: SortOrder.DESCEND })];
}

/** Watches from the first revision, which discard their events. With `keyBytes`, each watches an absent key of that size. */
export function watchAll(
  rig: Rig,
  { clients, watches, keyBytes, gapMs = 0 }: { clients: number; watches: number; keyBytes?: number; gapMs?: number },
  options: ClientOptions,
): void {
  const { remote } = rig.loop;
  const all = Buffer.of(0);
  const createRequest =
    keyBytes === undefined ? { key: all, rangeEnd: all, startRevision: 1 } : { key: Buffer.alloc(keyBytes) };
  const request = encodeWatchRequest({ createRequest });
  for (let at = 0; at < clients; at++) {
    const client = rig.connect(options);
    for (let i = 0; i < watches; i++)
      remote.at(remote.nowMs + at * gapMs + 4 * i, () =>
        client.call(WatchService.methods.Watch.path, request, { onEnd() {}, onMessage: 'discard' }),
      );
  }
}

/** Small requests that take long to apply. */
export function scanningTxns(prefix: string): Requests {
  const success = [
    { requestPut: { key: Buffer.from('scan') } },
    { requestRange: { ...rangeOf(prefix), keysOnly: true } },
  ];
  return () => [Txn.path, encodeTxnRequest({ success })];
}

/** The calls of one connection. */
export class Load {
  served = 0;
  slowestMs = 0;
  readonly client: Client;
  readonly errors = new Set<string>();
  readonly #rig: Rig;
  readonly #call: (then: (isServed: boolean) => void) => void;

  constructor(rig: Rig, requests: Requests, options?: ClientOptions) {
    const [client, { remote }] = [rig.connect(options), rig.loop];
    let count = 0;
    this.client = client;
    this.#rig = rig;
    this.#call = (then) => {
      const startMs = remote.nowMs;
      client.call(...requests(count++), {
        onEnd: (status) => {
          if (status === OK) this.served++;
          else this.errors.add(status);
          this.slowestMs = Math.max(this.slowestMs, remote.nowMs - startMs);
          then(status === OK);
        },
      });
    };
  }

  /** Calls on schedule, however many calls are open. */
  atRate(perSecond: number): this {
    const { remote } = this.#rig.loop;
    this.#call(() => {});
    remote.at(remote.nowMs + 1000 / perSecond, () => this.atRate(perSecond));
    return this;
  }

  /** Keeps this many calls open. */
  inFlight(count: number): this {
    const { remote } = this.#rig.loop;
    for (let i = 0; i < count; i++)
      this.#call((isServed) => remote.at(remote.nowMs + (isServed ? 0 : RETRY_MS), () => this.inFlight(1)));
    return this;
  }

  /** Resolves when `count` calls have ended. */
  async once(count: number): Promise<void> {
    await this.#rig.loop.until(Promise.all(Array.from({ length: count }, () => new Promise(this.#call))));
  }
}

/** Watches every key with prev_kv. It throws on a gap or a cancellation. */
export class Watcher {
  readonly #rig: Rig;
  #revision: number;

  constructor(rig: Rig, afterRevision = rig.member.state.store.currentRev) {
    this.#rig = rig;
    this.#revision = afterRevision;
    const all = Buffer.of(0);
    const createRequest = { key: all, rangeEnd: all, prevKv: true, startRevision: this.#revision + 1 };
    rig.connect().call(WatchService.methods.Watch.path, encodeWatchRequest({ createRequest }), {
      onEnd: (status) => {
        throw new Error(`the watch has ended: ${status}`);
      },
      onMessage: (message) => {
        const { events, canceled } = decodeWatchResponse(message);
        if (canceled || events.some((event) => decodeKeyValue(decodeEvent(event).kv!).modRevision !== ++this.#revision))
          throw new Error(`the watch is broken at revision ${this.#revision}`);
      },
    });
  }

  /** The age of the oldest event that has not arrived. */
  get lagMs(): number {
    const { appliedMs, loop } = this.#rig;
    return loop.nowMs - (appliedMs[this.#revision + 1] ?? loop.nowMs);
  }
}
