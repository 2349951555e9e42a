/** Requests to other members' peer ports (etcd-behaviour §5.4). */
import { setMaxListeners } from 'node:events';
import type { OutgoingHttpHeaders } from 'node:http';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { decodeLeaseInternalResponse, encodeLeaseInternalRequest } from '#core/gen/leasepb.ts';
import {
  decodeLeaseKeepAliveResponse,
  encodeLeaseKeepAliveRequest,
  type HashKVResponse,
  type LeaseTimeToLiveRequest,
  type LeaseTimeToLiveResponse,
} from '#core/gen/rpc.ts';
import type { Member } from '#core/membership/member.ts';
import type { Clock } from '#core/ports/clock.ts';
import { PeerCallError, type PeerCalls, type PeerMembers, type PeerVersions } from '#server/peers/peer-transport.ts';
import { CallWindow, WINDOW_MAX } from './call-window.ts';
import { Connections, Dialer, type PeerResponse } from './dialer.ts';
import {
  APPLY_TIMEOUT,
  LEASE_NOT_FOUND,
  LEARNER_NOT_READY,
  MEMBER_NOT_FOUND,
  NOT_A_LEARNER,
  SENDER_NOT_FOUND,
  TO_MISMATCH,
} from './error-texts.ts';
import {
  MIN_CLUSTER_VERSION,
  confirmingHeaders,
  headerText,
  hexId,
  parseHexId,
  parseProgress,
  requestHeaders,
} from './headers.ts';
import { BATCH_PATHS, decodeResults, encodeInt64s, type BatchResults, type LeaseTimes } from './lease-batch.ts';
import { LeaseBatcher } from './lease-batcher.ts';
import { parseHashKv, parseMembers, parseVersions } from './member-json.ts';
import type { NameLookup } from './name-lookup.ts';
import { parsePeerAddress, type PeerAddress } from './peer-address.ts';
import type { PeerTls } from './peer-tls.ts';
import { DEFAULT_TIMING } from './timing.ts';

export interface PeerCallsOptions {
  readonly clock: Clock;
  /** undefined while this member does not know its cluster. Peers then skip the cluster ID check. */
  readonly clusterId?: bigint | undefined;
  readonly tls?: PeerTls | undefined;
  readonly names?: NameLookup | undefined;
  readonly localAddress?: string | undefined;
  readonly dialMs?: number | undefined;
  /** Timeout for requests that are served from memory. */
  readonly responseMs?: number | undefined;
  /** Timeout for hashing the entire store, or for a change that must be committed. */
  readonly longResponseMs?: number | undefined;
}

/** A full window of lease requests leaves connections for the other calls. */
const CONNECTIONS_PER_MEMBER_MAX = WINDOW_MAX + 64;
/** A LeaseTimeToLive response may list every key of the lease. The limit is that of etcd 3.7.5. */
const LEASE_RESPONSE_BYTES_MAX = 100 << 20;

/** One request, and how to parse its response. */
interface Call<T> {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: Uint8Array;
  readonly responseMs?: number;
  readonly responseBytesMax?: number;
  /** Parses a response. An EtcdError that it throws ends the call; after any other error the next URL is tried. */
  readonly read: (response: PeerResponse) => T;
}

export class HttpPeerCalls implements PeerCalls {
  readonly #options: PeerCallsOptions;
  readonly #dialer: Dialer;
  readonly #connections = new Connections(CONNECTIONS_PER_MEMBER_MAX);
  /** By the URLs of the member. No window is idle. */
  readonly #windows = new Map<string, CallWindow>();
  /** For the member that was last sent a lease request, by path and confirming term. */
  #batchers = { urls: '', byKind: new Map<string, LeaseBatcher>() };
  /** Without it, a call whose connection close() has destroyed would be repeated on a new one. */
  readonly #closing = new AbortController();
  readonly #responseMs: number;
  readonly #longResponseMs: number;

  constructor(options: PeerCallsOptions) {
    this.#options = options;
    const { clock, tls, names, localAddress, dialMs = DEFAULT_TIMING.dialMs } = options;
    this.#dialer = new Dialer({ clock, tls, names, localAddress, timing: { ...DEFAULT_TIMING, dialMs } });
    this.#responseMs = options.responseMs ?? DEFAULT_TIMING.responseMs;
    this.#longResponseMs = options.longResponseMs ?? 60_000;
    setMaxListeners(0, this.#closing.signal);
  }

  members(urls: readonly string[]): Promise<PeerMembers> {
    return this.#call(urls, {
      method: 'GET',
      path: '/members',
      read: (response) => {
        const clusterId = parseHexId(headerText(response.headers['x-etcd-cluster-id']) ?? '');
        if (clusterId === undefined) throw new Error('the answer names no cluster');
        const progress = parseProgress(response.headers);
        return { clusterId, members: parseMembers(bodyOf(response)), progress };
      },
    });
  }

  /**
   * etcd lists its removed members nowhere, but its stream endpoint looks the sender up before it checks the addressee.
   * A request that is addressed to no member therefore opens no stream, and its refusal is the result.
   */
  knowsMember(urls: readonly string[], id: bigint): Promise<boolean> {
    const sender = { id, clusterId: this.#options.clusterId ?? 0n, serverVersion: MIN_CLUSTER_VERSION, urls: [] };
    return this.#call(urls, {
      method: 'GET',
      path: `/raft/stream/message/${hexId(id)}`,
      headers: { ...requestHeaders(sender), 'X-Raft-To': hexId(0n) },
      read: (response) => {
        const text = textOf(response);
        if (response.status === 410 || text === TO_MISMATCH) return true;
        if (text === SENDER_NOT_FOUND) return false;
        throw new Error(`it answered ${response.status} ${text}`);
      },
    });
  }

  versions(urls: readonly string[]): Promise<PeerVersions> {
    return this.#call(urls, { method: 'GET', path: '/version', read: (response) => parseVersions(bodyOf(response)) });
  }

  hashKv(urls: readonly string[], revision: number): Promise<HashKVResponse> {
    const { clusterId } = this.#options;
    return this.#call(urls, {
      method: 'GET',
      path: '/members/hashkv',
      headers: clusterId === undefined ? {} : { 'X-Etcd-Cluster-ID': hexId(clusterId) },
      body: utf8Encode(`{"revision":${revision}}`),
      responseMs: this.#longResponseMs,
      read: (response) => {
        const text = textOf(response);
        for (const name of ['FutureRev', 'Compacted', 'ClusterIDMismatch'] as const) {
          const error = etcdError(name);
          // Peers omit the "etcdserver: " prefix.
          if (response.status !== 200 && error.message.endsWith(text) && text !== '') throw error;
        }
        return parseHashKv(bodyOf(response));
      },
    });
  }

  promoteMember(urls: readonly string[], id: bigint, authorization?: string): Promise<readonly Member[]> {
    return this.#call(urls, {
      method: 'POST',
      path: `/members/promote/${id}`,
      headers: authorization === undefined ? {} : { Authorization: authorization },
      responseMs: this.#longResponseMs,
      read: (response) => {
        const text = textOf(response);
        if (response.status === 404 && text.includes(MEMBER_NOT_FOUND)) throw etcdError('MemberNotFound');
        if (response.status === 408) throw etcdError('Timeout');
        if (response.status === 412 && text.includes(LEARNER_NOT_READY)) throw etcdError('LearnerNotReady');
        if (response.status === 412 && text.includes(NOT_A_LEARNER)) throw etcdError('MemberNotLearner');
        return parseMembers(bodyOf(response));
      },
    });
  }

  async renewLease(urls: readonly string[], id: bigint, confirmingTerm?: number): Promise<number> {
    const sendOne = (ID: bigint): Promise<LeaseTimes> => this.#renewOne(urls, ID, confirmingTerm);
    const batcher = this.#batcher(urls, BATCH_PATHS.renew, sendOne, confirmingTerm);
    return (await batcher.send(id)).TTL;
  }

  async leaseTimeToLive(urls: readonly string[], request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponse> {
    if (request.keys) return this.#timeToLiveOne(urls, request);
    const batcher = this.#batcher(urls, BATCH_PATHS.timeToLive, (ID) => this.#timeToLiveOne(urls, { ID, keys: false }));
    const { TTL, grantedTTL } = await batcher.send(request.ID);
    return { header: undefined, ID: request.ID, TTL, grantedTTL, keys: [] };
  }

  #batcher(
    urls: readonly string[],
    path: string,
    sendOne: (ID: bigint) => Promise<LeaseTimes>,
    confirmingTerm?: number,
  ): LeaseBatcher {
    const key = urls.join();
    if (this.#batchers.urls !== key) this.#batchers = { urls: key, byKind: new Map() };
    const sendBatch = (ids: readonly bigint[]): Promise<BatchResults | undefined> =>
      this.#forward(urls, {
        method: 'POST',
        path,
        headers: confirmingHeaders(confirmingTerm),
        body: encodeInt64s(ids),
        read: (response) => (response.status === 404 ? undefined : decodeResults(okBody(response), ids.length)),
      });
    const kind = `${path} ${confirmingTerm}`;
    return this.#batchers.byKind.getOrInsertComputed(
      kind,
      () => new LeaseBatcher({ clock: this.#options.clock, sendBatch, sendOne }),
    );
  }

  #renewOne(urls: readonly string[], id: bigint, confirmingTerm: number | undefined): Promise<LeaseTimes> {
    return this.#forward(urls, {
      method: 'POST',
      path: '/leases',
      headers: { 'Content-Type': 'application/protobuf', ...confirmingHeaders(confirmingTerm) },
      body: encodeLeaseKeepAliveRequest({ ID: id }),
      read: (response) => {
        checkLease(response);
        const renewed = decodeLeaseKeepAliveResponse(okBody(response));
        if (renewed.ID !== id) throw new Error('the answer is about another lease');
        return { TTL: renewed.TTL, grantedTTL: renewed.TTL };
      },
    });
  }

  #timeToLiveOne(urls: readonly string[], request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponse> {
    return this.#forward(urls, {
      method: 'POST',
      path: '/leases/internal',
      headers: { 'Content-Type': 'application/protobuf' },
      body: encodeLeaseInternalRequest({ leaseTimeToLiveRequest: request }),
      responseBytesMax: LEASE_RESPONSE_BYTES_MAX,
      read: (response) => {
        checkLease(response);
        const { leaseTimeToLiveResponse } = decodeLeaseInternalResponse(okBody(response));
        if (leaseTimeToLiveResponse?.ID !== request.ID) throw new Error('the answer is about another lease');
        return leaseTimeToLiveResponse;
      },
    });
  }

  isDowngradeEnabled(urls: readonly string[]): Promise<boolean> {
    return this.#call(urls, {
      method: 'GET',
      path: '/downgrade/enabled',
      read: (response) => {
        const text = bodyOf(response).trim();
        if (text !== 'true' && text !== 'false') throw new Error(`the answer is neither true nor false: ${text}`);
        return text === 'true';
      },
    });
  }

  close(): void {
    this.#closing.abort();
    this.#connections.close();
  }

  /** For calls that clients cause, in any number. */
  async #forward<T>(urls: readonly string[], call: Call<T>): Promise<T> {
    const key = urls.join();
    const window = this.#windows.get(key) ?? new CallWindow(this.#options.clock);
    this.#windows.set(key, window);
    try {
      return await window.run(() => this.#call(urls, call), this.#responseMs);
    } finally {
      if (window.isIdle && this.#windows.get(key) === window) this.#windows.delete(key);
    }
  }

  async #call<T>(urls: readonly string[], call: Call<T>): Promise<T> {
    const failures: string[] = [];
    const codes: unknown[] = [];
    for (const url of urls) {
      const address = parsePeerAddress(url);
      if (address === undefined) {
        failures.push(`${url}: no peer URL`);
        continue;
      }
      try {
        return call.read(await this.#exchange(address, call));
      } catch (error) {
        if (error instanceof EtcdError) throw error;
        failures.push(`${url}: ${messageOf(error)}`);
        codes.push(codeOf(error));
      }
    }
    throw new PeerCallError(`no member answered ${call.method} ${call.path}: ${failures.join('; ')}`, codes);
  }

  /** All calls are safe to repeat. */
  #exchange<T>(address: PeerAddress, call: Call<T>): Promise<PeerResponse> {
    const { method, path, headers = {}, body = EMPTY, responseMs = this.#responseMs, responseBytesMax } = call;
    const options = { method, path, headers, connections: this.#connections, isRepeatable: true, responseBytesMax };
    return this.#dialer.exchange(address, options, body, responseMs, this.#closing.signal);
  }
}

function checkLease(response: PeerResponse): void {
  if (response.status === 404 && textOf(response).includes(LEASE_NOT_FOUND)) throw etcdError('LeaseNotFound');
  if (response.status === 408 && textOf(response).includes(APPLY_TIMEOUT)) throw etcdError('Timeout');
}

function okBody(response: PeerResponse): Uint8Array {
  if (response.status !== 200) throw new Error(`it answered ${response.status} ${textOf(response)}`);
  return response.body;
}

function bodyOf(response: PeerResponse): string {
  okBody(response);
  return response.body.toString('utf8');
}

function textOf(response: PeerResponse): string {
  return response.body.toString('utf8', 0, 300).trim();
}
