/** A running quorate or etcd cluster, as undo, copy and the drill use it. All calls but `usage` are etcd's. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Code, EtcdError, isEtcdError } from '#core/base/etcd-error.ts';
import { decodeKeyValue, type KeyValue } from '#core/gen/mvccpb.ts';
import {
  CompareResult,
  CompareTarget,
  decodeAlarmResponse,
  decodeHashKVResponse,
  decodeLeaseGrantResponse,
  decodeLeaseTimeToLiveResponse,
  decodeMemberListResponse,
  decodeRangeResponse,
  decodeStatusResponse,
  decodeTxnResponse,
  encodeHashKVRequest,
  encodeLeaseGrantRequest,
  encodeLeaseKeepAliveRequest,
  encodeLeaseRevokeRequest,
  encodeLeaseTimeToLiveRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type HashKVResponse,
  type LeaseTimeToLiveRequestInit,
  type LeaseTimeToLiveResponse,
  type ResponseHeader,
  type StatusResponse,
} from '#core/gen/rpc.ts';
import { EMPTY } from '#core/base/bytes.ts';
import type { UsageReport } from '#core/ports/usage-report.ts';
import { decodeJsonMessage, encodeJsonMessage, USAGE_REPORT_PATH } from '#adapters/rpc/services/usage-service.ts';
import {
  ifPermitted,
  type Change,
  type ChangeQuery,
  type Cluster,
  type KeyRange,
  type RevisionSpan,
  type Write,
} from '../../undo/history.ts';
import type { Connection } from '../client/connection.ts';
import { watchHistory } from './watch-history.ts';

/** Enough for an election. */
const ATTEMPTS = 5;
const RETRY_MS = 1000;
const PROBE_TTL_SECONDS = 60;
/** These releases respond to a progress request before the watcher has caught up, which would cut the history short. */
const EARLY_PROGRESS = /^3\.(?:[0-3]\.\d+|4\.(?:[12]?\d|30)|5\.(?:\d|1[0-2]))(?!\d)/;

export class LiveCluster implements Cluster {
  readonly #connection: Connection;
  readonly #readableKey: Uint8Array;

  /** `readableKey`: any key that the user may read. It need not exist. */
  constructor(connection: Connection, readableKey: Uint8Array) {
    this.#connection = connection;
    this.#readableKey = readableKey;
  }

  async currentRevision(): Promise<number> {
    return (await this.#header())?.revision ?? 0;
  }

  /** Two stores can have equal IDs, keys and revisions. The proof is a new lease, which changes no key or revision. */
  async isSameStore(other: LiveCluster): Promise<boolean> {
    if ((await this.#header())?.clusterId !== (await other.#header())?.clusterId) return false;
    const ID = await this.grantLease(BigInt.asUintN(63, randomBytes(8).readBigUInt64BE()), PROBE_TTL_SECONDS);
    // After a linearizable read, the other member has applied the grant.
    await other.#header();
    const isShared = (await other.leaseTtl(ID)) !== undefined;
    // This fails if the lease has expired, in which case its absence proves nothing.
    await this.#call('Lease/LeaseRevoke', encodeLeaseRevokeRequest({ ID }));
    return isShared;
  }

  async status(): Promise<StatusResponse> {
    return decodeStatusResponse(await this.#call('Maintenance/Status', EMPTY));
  }

  async memberIds(): Promise<bigint[]> {
    return decodeMemberListResponse(await this.#call('Cluster/MemberList', EMPTY)).members.map(({ ID }) => ID);
  }

  async hashKv(revision: number): Promise<HashKVResponse> {
    return decodeHashKVResponse(await this.#call('Maintenance/HashKV', encodeHashKVRequest({ revision })));
  }

  /** The types of the active alarms. */
  async alarms(): Promise<number[]> {
    return decodeAlarmResponse(await this.#call('Maintenance/Alarm', EMPTY)).alarms.map(({ alarm }) => alarm);
  }

  /** Only the totals and the quotas. */
  async usage(prefix: string): Promise<UsageReport> {
    const query = encodeJsonMessage({ prefix, prefixes: 0, children: 0, keys: 0 });
    return decodeJsonMessage(await this.#connection.call(USAGE_REPORT_PATH, query)) as UsageReport;
  }

  async read(range: KeyRange, revision: number, limit: number): Promise<KeyValue[]> {
    const response = await this.#call('KV/Range', encodeRangeRequest({ ...range, revision, limit }));
    return decodeRangeResponse(response).kvs.map((kv) => decodeKeyValue(kv));
  }

  isAtHand(): boolean {
    return true;
  }

  async changes(query: ChangeQuery, visit: (change: Change) => void): Promise<RevisionSpan> {
    // Only later releases of etcd 3.5 reserve the status for root.
    const { version = '' } = (await ifPermitted(this.status())) ?? {};
    if (EARLY_PROGRESS.test(version)) {
      throw new Error(
        `etcd ${version} does not report reliably where its history ends: searching it needs 3.5.13 or later`,
      );
    }
    return watchHistory(this.#connection, query, await this.currentRevision(), visit);
  }

  async commit(writes: readonly Write[], fence?: Pick<Write, 'key' | 'guard'>): Promise<boolean> {
    const request = encodeTxnRequest({
      compare: [...writes, ...(fence === undefined ? [] : [fence])].map(({ key, guard }) => ({
        key,
        target: CompareTarget.MOD,
        result: CompareResult.EQUAL,
        modRevision: guard,
      })),
      success: writes.map(({ key, value, lease = 0n }) =>
        value === undefined ? { requestDeleteRange: { key } } : { requestPut: { key, value, lease } },
      ),
    });
    return decodeTxnResponse(await this.#call('KV/Txn', request)).succeeded;
  }

  /** The granted TTL in seconds; undefined if there is no such lease. */
  async leaseTtl(ID: bigint): Promise<number | undefined> {
    const { grantedTTL } = await this.#timeToLive({ ID });
    return grantedTTL > 0 ? grantedTTL : undefined;
  }

  async leaseKeys(ID: bigint): Promise<Uint8Array[]> {
    return (await this.#timeToLive({ ID, keys: true })).keys;
  }

  /** With an ID of 0, the cluster chooses one. */
  async grantLease(ID: bigint, TTL: number): Promise<bigint> {
    try {
      return decodeLeaseGrantResponse(await this.#call('Lease/LeaseGrant', encodeLeaseGrantRequest({ ID, TTL }))).ID;
    } catch (error) {
      if (ID !== 0n && isEtcdError(error, 'LeaseExist')) return ID;
      throw error;
    }
  }

  /** A keep-alive stream with one request has the form of a unary call. */
  async renewLease(ID: bigint): Promise<void> {
    await this.#call('Lease/LeaseKeepAlive', encodeLeaseKeepAliveRequest({ ID }));
  }

  async #header(): Promise<ResponseHeader | undefined> {
    const request = encodeRangeRequest({ key: this.#readableKey, countOnly: true });
    return decodeRangeResponse(await this.#call('KV/Range', request)).header;
  }

  async #timeToLive(request: LeaseTimeToLiveRequestInit): Promise<LeaseTimeToLiveResponse> {
    return decodeLeaseTimeToLiveResponse(
      await this.#call('Lease/LeaseTimeToLive', encodeLeaseTimeToLiveRequest(request)),
    );
  }

  /** Every call may be repeated: the guards of a committed txn fail the second time. */
  async #call(method: string, request: Uint8Array): Promise<Uint8Array> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#connection.call(`/etcdserverpb.${method}`, request);
      } catch (error) {
        if (!(error instanceof EtcdError && error.code === Code.Unavailable) || attempt === ATTEMPTS) throw error;
      }
      await sleep(RETRY_MS);
    }
  }
}
