/** Describes a request as a child span of its call's span, with etcd's names and attributes. */
import type { Attributes } from '@opentelemetry/api';
import { isReadOnlyTxn } from '#core/apply/txn-kind.ts';
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodeLeaseGrantRequest,
  decodeLeaseGrantResponse,
  decodeLeaseKeepAliveRequest,
  decodeLeaseRevokeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  decodeWatchRequest,
  type RequestOp,
  type TxnRequest,
} from '#core/gen/rpc.ts';
import { KVService, LeaseService, WatchService } from '#core/gen/services.ts';

export interface InnerSpan {
  readonly name: string;
  readonly attributes: Attributes;
}

/** Returns undefined if the request has no span. */
type Describe = (request: Uint8Array) => InnerSpan | undefined;

const { Range, RangeStream, Put, DeleteRange, Txn, Compact } = KVService.methods;
const { LeaseGrant, LeaseRevoke, LeaseKeepAlive } = LeaseService.methods;

const BY_PATH: Readonly<Record<string, Describe>> = {
  [Range.path]: (bytes) => {
    const { attributes, keysOnly } = rangeOf(bytes);
    return { name: 'range', attributes: { ...attributes, keys_only: keysOnly } };
  },
  [RangeStream.path]: (bytes) => ({ name: 'range_streaming', attributes: rangeOf(bytes).attributes }),
  [Put.path]: (bytes) => ({ name: 'put', attributes: { key: text(decodePutRequest(bytes).key) } }),
  [DeleteRange.path]: (bytes) => {
    const { key, rangeEnd } = decodeDeleteRangeRequest(bytes);
    return { name: 'delete_range', attributes: { range_begin: text(key), range_end: text(rangeEnd) } };
  },
  [Txn.path]: (bytes) => ({ name: 'txn', attributes: txnAttributes(decodeTxnRequest(bytes)) }),
  [Compact.path]: (bytes) => {
    const { physical, revision } = decodeCompactionRequest(bytes);
    return { name: 'compact', attributes: { is_physical: physical, rev: revision } };
  },
  [LeaseGrant.path]: (bytes) => {
    const { ID, TTL } = decodeLeaseGrantRequest(bytes);
    return { name: 'lease_grant', attributes: { id: idOf(ID), ttl: TTL } };
  },
  [LeaseRevoke.path]: (bytes) => ({
    name: 'lease_revoke',
    attributes: { id: idOf(decodeLeaseRevokeRequest(bytes).ID) },
  }),
  [LeaseKeepAlive.path]: (bytes) => ({
    name: 'lease_renew',
    attributes: { id: idOf(decodeLeaseKeepAliveRequest(bytes).ID) },
  }),
  [WatchService.methods.Watch.path]: (bytes) => {
    const { createRequest } = decodeWatchRequest(bytes);
    if (createRequest === undefined) return undefined;
    const { key, rangeEnd, startRevision, progressNotify, prevKv, fragment } = createRequest;
    const attributes = {
      key: text(key),
      range_end: rangeEnd.length === 1 && rangeEnd[0] === 0 ? '' : text(rangeEnd),
      start_rev: startRevision,
      progress_notify: progressNotify,
      prev_kv: prevKv,
      fragment,
    };
    return { name: 'watch', attributes };
  },
};

export function innerSpan(path: string, request: Uint8Array): InnerSpan | undefined {
  return BY_PATH[path]?.(request);
}

/** Attributes known only from the response: the ID of a granted lease, which the server may choose. */
export function responseAttributes(path: string, response: Uint8Array): Attributes {
  return path === LeaseGrant.path ? { id: idOf(decodeLeaseGrantResponse(response).ID) } : {};
}

function rangeOf(bytes: Uint8Array): { readonly attributes: Attributes; readonly keysOnly: boolean } {
  const { key, rangeEnd, revision, limit, countOnly, keysOnly } = decodeRangeRequest(bytes);
  const attributes = {
    range_begin: text(key),
    range_end: text(rangeEnd),
    rev: revision,
    limit,
    count_only: countOnly,
  };
  return { attributes, keysOnly };
}

function txnAttributes(request: TxnRequest): Attributes {
  const { compare, success, failure } = request;
  const [first] = success;
  const put = success.find(({ requestPut }) => requestPut !== undefined)?.requestPut;
  return {
    compare_first_key: firstKey(compare),
    success_first_key: firstKey(success.map(subjectOf)),
    success_first_type: first === undefined ? '' : typeOf(first),
    success_first_lease: put === undefined ? -1 : idOf(put.lease),
    compare_len: compare.length,
    success_len: success.length,
    failure_len: failure.length,
    read_only: isReadOnlyTxn(request),
  };
}

function subjectOf({
  requestRange,
  requestPut,
  requestDeleteRange,
}: RequestOp): { readonly key: Uint8Array } | undefined {
  return requestRange ?? requestPut ?? requestDeleteRange;
}

function typeOf({ requestRange, requestPut, requestDeleteRange }: RequestOp): string {
  if (requestRange !== undefined) return 'range';
  if (requestPut !== undefined) return 'put';
  return requestDeleteRange === undefined ? 'txn' : 'delete_range';
}

/** Returns the first non-empty key. */
function firstKey(subjects: readonly ({ readonly key: Uint8Array } | undefined)[]): string {
  return text(subjects.find((subject) => (subject?.key.length ?? 0) > 0)?.key ?? new Uint8Array());
}

const KEY_BYTES_MAX = 1024;

function text(key: Uint8Array): string {
  return Buffer.from(key.subarray(0, KEY_BYTES_MAX)).toString();
}

/** OpenTelemetry attributes cannot be bigints, and most lease IDs exceed 2^53, so those are sent as strings. */
function idOf(id: bigint): number | string {
  const number = Number(id);
  return Number.isSafeInteger(number) ? number : String(id);
}
