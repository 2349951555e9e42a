/**
 * Applies small puts, deletes, ranges and txns to the store in one step, and returns their responses as objects. staged-kv.ts
 * applies large ones. Both take a txn's branches and errors from txn-plan.ts; the split keeps generators and segment buffers
 * out of the execution of small txns, which are Kubernetes' hot path.
 */
import { etcdError } from '../base/etcd-error.ts';
import { decodeKeyValue } from '../gen/mvccpb.ts';
import type {
  DeleteRangeRequest,
  DeleteRangeResponseInit,
  PutRequest,
  PutResponseInit,
  RangeRequest,
  RangeResponseInit,
  ResponseOpInit,
  TxnRequest,
  TxnResponseInit,
} from '../gen/rpc.ts';
import { fetchKeyValue } from '../mvcc/range.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { WriteTxn } from '../mvcc/write-txn.ts';
import { runToEnd } from '../ports/job.ts';
import { allHold } from './compare.ts';
import { rangeOf } from './range-of.ts';
import { checkRangeRevision, planTxn, type LeaseExists, type Path, type Revisions, type Step } from './txn-plan.ts';

export function applyPut(txn: WriteTxn, leaseExists: LeaseExists, request: PutRequest): PutResponseInit {
  if (request.lease !== 0n && !leaseExists(request.lease)) throw etcdError('LeaseNotFound');
  return putInTxn(txn, request);
}

/** Without `isAnswered`, the response lacks prev_kv. */
export function putInTxn(txn: WriteTxn, request: PutRequest, isAnswered = true): PutResponseInit {
  const { key, prevKv, ignoreValue, ignoreLease } = request;
  const version = prevKv || ignoreValue || ignoreLease ? txn.versionOf(key) : undefined;
  if (version === undefined && (ignoreValue || ignoreLease)) throw etcdError('KeyNotFound');
  const returnsOld = prevKv && isAnswered;
  const old = version !== undefined && (returnsOld || ignoreValue) ? fetchKeyValue(txn.reader, version) : undefined;
  const value = ignoreValue && old !== undefined ? decodeKeyValue(old).value : request.value;
  txn.put(key, value, ignoreLease && version !== undefined ? version.lease : request.lease);
  return { header: { revision: txn.revision }, prevKv: returnsOld ? old : undefined };
}

export function applyDeleteRange(txn: WriteTxn, request: DeleteRangeRequest): DeleteRangeResponseInit {
  const prevKvs = request.prevKv ? txn.range(rangeOf(request.key, request.rangeEnd)).kvs : [];
  const deleted = txn.deleteRange(request.key, request.rangeEnd);
  return { header: { revision: txn.revision }, deleted, prevKvs };
}

export function applyRange(txn: WriteTxn, request: RangeRequest): RangeResponseInit {
  const { kvs, count, more } = txn.range(request);
  return { header: { revision: txn.revision }, kvs, count, more };
}

/** Applies a small txn in one step. Throws only before the first write: see planTxn. */
export function applyTxn(
  store: MvccStore,
  txn: WriteTxn,
  leaseExists: LeaseExists,
  request: TxnRequest,
): TxnResponseInit {
  const path = runToEnd(planTxn(store, txn, leaseExists, request));
  const { succeeded, responses } = runPath(txn, path);
  return { header: { revision: txn.revision }, succeeded, responses };
}

/**
 * Serves a read-only txn from the store, without going through the log. Only for txns of single keys: it never pauses.
 */
export function readOnlyTxn(store: MvccStore, request: TxnRequest): TxnResponseInit;
/** Returns undefined if operations remain after more than `bytesMax` have been read. */
export function readOnlyTxn(store: MvccStore, request: TxnRequest, bytesMax: number): TxnResponseInit | undefined;
export function readOnlyTxn(store: MvccStore, request: TxnRequest, bytesMax = Infinity): TxnResponseInit | undefined {
  const revision = store.currentRev;
  const { totals } = store;
  const rangesBefore = totals.ranges;
  const succeeded = allHold(request.compare, store);
  const responses: ResponseOpInit[] = [];
  let bytes = 0;
  for (const query of readQueries(store, request, succeeded)) {
    if (bytes > bytesMax) {
      totals.ranges = rangesBefore;
      return undefined;
    }
    const { kvs, count, more } = store.range(query);
    for (const kv of kvs) bytes += kv.length;
    responses.push({ responseRange: { header: { revision }, kvs, count, more } });
  }
  if (totals.ranges - rangesBefore > 1) totals.txns++;
  return { header: { revision }, succeeded, responses };
}

/** The ranges of one branch of a read-only txn, all checked before anything is read. */
export function readQueries(revisions: Revisions, request: TxnRequest, succeeded: boolean): RangeRequest[] {
  return (succeeded ? request.success : request.failure).map(({ requestRange }) => {
    if (requestRange === undefined) throw etcdError('KeyNotFound');
    checkRangeRevision(revisions, requestRange);
    return requestRange;
  });
}

function runPath(txn: WriteTxn, path: Path): TxnResponseInit {
  return { succeeded: path.succeeded, responses: path.steps.map((step) => runStep(txn, step)) };
}

function runStep(txn: WriteTxn, { op, nested }: Step): ResponseOpInit {
  // A nested txn's response has a header, but an empty one.
  if (nested !== undefined) return { responseTxn: { ...runPath(txn, nested), header: {} } };
  if (op.requestRange !== undefined) return { responseRange: applyRange(txn, op.requestRange) };
  if (op.requestPut !== undefined) return { responsePut: putInTxn(txn, op.requestPut) };
  if (op.requestDeleteRange !== undefined) return { responseDeleteRange: applyDeleteRange(txn, op.requestDeleteRange) };
  throw etcdError('KeyNotFound');
}
