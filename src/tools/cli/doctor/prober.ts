/** Examines single endpoints. No call of this file creates a log entry, and each has a timeout. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Metadata } from '@grpc/grpc-js';
import { EMPTY } from '#core/base/bytes.ts';
import { EtcdError, isEtcdError } from '#core/base/etcd-error.ts';
import { messageOf } from '#core/base/thrown.ts';
import { known, Missing, type ClientPort, type Observed, type Scrape } from '../../doctor/facts.ts';
import {
  decodeMemberListResponse,
  decodeStatusResponse,
  encodeRangeRequest,
  type MemberListResponse,
  type StatusResponse,
} from '#core/gen/rpc.ts';
import { Channel } from '../client/channel.ts';
import { chooseChannel } from '../client/choose-channel.ts';
import { CERTIFICATE_REQUIRED, failureCause } from '../client/failure-cause.ts';
import type { ConnectionSettings } from '../client/options.ts';
import type { Route } from '../client/routes.ts';
import { readCertificates, readScrape } from './http-facts.ts';

const RETRY_MS = 200;
export const PROXY: Missing = new Missing('is a gRPC proxy, which hides the members behind it');
export const PROBE_KEY: Uint8Array = Buffer.from('health');

/** A token is valid on all members, including learners, which cannot issue one. */
export interface Session {
  readonly metadata: Metadata;
  readonly isTls: boolean;
}

/** Calls a method such as `KV/Range` on one member. */
export type Call = (method: string, request: Uint8Array, timeoutMs?: number) => Promise<Uint8Array>;

export interface Probe {
  readonly route: Route;
  readonly certificates: ClientPort['certificates'];
  readonly scrape: Observed<Scrape>;
  readonly rpc: Observed<RpcProbe>;
}

export interface RpcProbe extends Pick<ClientPort, 'readError' | 'requires'> {
  readonly call: Call;
  readonly memberId: string | undefined;
  readonly clusterId: string | undefined;
  readonly status: Observed<StatusResponse>;
  readonly list: Observed<MemberListResponse>;
}

export function observe<T>(fact: Promise<T>): Promise<Observed<T>> {
  return fact.catch((error: unknown) => new Missing(messageOf(error)));
}

export function readStatus(call: Call): Promise<Observed<StatusResponse>> {
  return observe(call('Maintenance/Status', EMPTY).then(decodeStatusResponse));
}

export class Prober {
  readonly #settings: ConnectionSettings;
  readonly #session: Session | undefined;
  readonly #checksAccess: boolean;
  readonly #probes = new Map<string, Promise<Probe>>();
  readonly #channels: Channel[] = [];

  /** `checksAccess`: whether to try a read without credentials, which a member may log. */
  constructor(settings: ConnectionSettings, session: Session | undefined, checksAccess: boolean) {
    this.#settings = settings;
    this.#session = session;
    this.#checksAccess = checksAccess;
  }

  /** `routes`: the alternatives for one endpoint. Each address is probed once. */
  probe(routes: readonly Route[]): Promise<Probe> {
    const { target, isTls } = routes[0] as Route;
    const key = `${target} ${isTls}`;
    return this.#probes.getOrInsertComputed(key, () => this.#probe(routes));
  }

  close(): void {
    for (const { client } of this.#channels) client.close();
  }

  async #probe(routes: readonly Route[]): Promise<Probe> {
    const channel = await observe(chooseChannel(routes, this.#settings));
    const first = routes[0] as Route;
    const route = known(channel)?.route ?? first;
    const certificates = await readCertificates(route, this.#settings);
    if (channel instanceof Missing) return { route, certificates, scrape: channel, rpc: channel };
    this.#channels.push(channel);
    const call: Call = (method, request, timeoutMs) =>
      channel.send(`/etcdserverpb.${method}`, request, this.#metadataFor(route), timeoutMs);
    // The read comes first: it outlasts an election, and brings the member's state up to date.
    const readError = await this.#readError(channel);
    const [status, list, requires, scrape] = await Promise.all([
      readStatus(call),
      observe(call('Cluster/MemberList', EMPTY).then(decodeMemberListResponse)),
      this.#checksAccess ? readAnonymously(route, this.#settings) : new Missing('skipped'),
      readScrape(route, this.#settings),
    ]);
    const rpc = { call, status, list, readError, requires };
    // etcd's gRPC proxy lists itself, without an ID, and forwards everything else to any member.
    if (known(list)?.members.some(({ ID }) => ID === 0n) === true)
      return {
        route,
        certificates,
        scrape: PROXY,
        rpc: { ...rpc, memberId: undefined, clusterId: undefined, list: PROXY },
      };
    const header = known(status)?.header ?? known(list)?.header;
    const memberId = header?.memberId.toString(16) ?? known(scrape)?.memberId;
    const clusterId = header?.clusterId.toString(16);
    return { route, certificates, scrape, rpc: { ...rpc, memberId, clusterId } };
  }

  /** A token that was obtained over TLS is never sent without it. */
  #metadataFor({ isTls }: Route): Metadata {
    const session = this.#session;
    return session !== undefined && (isTls || !session.isTls) ? session.metadata : new Metadata();
  }

  async #readError(channel: Channel): Promise<string | undefined> {
    const deadlineMs = performance.now() + this.#settings.commandTimeoutMs;
    for (; ; await sleep(RETRY_MS)) {
      try {
        await channel.checkServing();
        return undefined;
      } catch (error) {
        // The code of this error differs between releases of etcd.
        const isLearner = messageOf(error).includes('not supported for learner');
        if (isLearner || performance.now() > deadlineMs) return messageOf(error);
      }
    }
  }
}

/** Tries a read without credentials, and resolves to what it lacked. */
export async function readAnonymously(route: Route, settings: ConnectionSettings): Promise<ClientPort['requires']> {
  const anonymous = new Channel(route, { ...settings, cert: '', key: '' });
  try {
    const request = encodeRangeRequest({ key: PROBE_KEY, countOnly: true, serializable: true });
    await anonymous.send('/etcdserverpb.KV/Range', request, new Metadata());
    return 'nothing';
  } catch (error) {
    if (isEtcdError(error, 'UserEmpty')) return 'a login';
    const isRejected = error instanceof EtcdError && failureCause(error.message, route, false) === CERTIFICATE_REQUIRED;
    return isRejected && settings.cert !== '' ? 'a client certificate' : new Missing(messageOf(error));
  } finally {
    anonymous.client.close();
  }
}
