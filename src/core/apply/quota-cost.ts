/** How much a request may grow the database, as etcd estimates it for the quota. */
import { equalBytes } from '../base/bytes.ts';
import { utf8Encode } from '../base/utf8.ts';
import type { PutRequest, RequestOp, TxnRequest } from '../gen/rpc.ts';

const PUT_OVERHEAD_BYTES = 256;
export const LEASE_COST_BYTES = 64;

export function putCost(request: PutRequest): number {
  return PUT_OVERHEAD_BYTES + request.key.length + request.value.length;
}

/** The cost of the more expensive branch, including nested txns. */
export function txnCost(request: TxnRequest): number {
  return Math.max(branchCost(request.success), branchCost(request.failure));
}

const MARK_KEY = utf8Encode('compact_rev_key');
const MARK_BYTES_MAX = 64;

/**
 * Whether this is the txn with which kube-apiserver records a revision before it compacts. kube-apiserver compacts only
 * if the txn succeeds, so rejecting it for lack of space would prevent space from ever being freed.
 */
export function isCompactionMark({ success, failure }: TxnRequest): boolean {
  const ops = [...success, ...failure];
  return ops.every(({ requestPut: put, requestTxn }) => {
    if (requestTxn !== undefined) return false;
    return put === undefined || (equalBytes(put.key, MARK_KEY) && put.value.length <= MARK_BYTES_MAX);
  });
}

function branchCost(ops: readonly RequestOp[]): number {
  let cost = 0;
  for (const op of ops) {
    if (op.requestPut !== undefined) cost += putCost(op.requestPut);
    else if (op.requestTxn !== undefined) cost += txnCost(op.requestTxn);
  }
  return cost;
}
