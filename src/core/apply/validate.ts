/**
 * Validates a KV request before it is proposed. The checks run in etcd's order, so the first error is the one that etcd
 * would return. Pure: a request either passes or throws an EtcdError.
 */
import { toBinaryString } from '../base/bytes.ts';
import { etcdError } from '../base/etcd-error.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } from '../gen/rpc.ts';

const SORT_ORDER_MAX = 2;
const SORT_TARGET_MAX = 4;

export function validateRange(request: RangeRequest): void {
  if (request.key.length === 0) throw etcdError('EmptyKey');
  if (request.sortOrder < 0 || request.sortOrder > SORT_ORDER_MAX) throw etcdError('InvalidSortOption');
  if (request.sortTarget < 0 || request.sortTarget > SORT_TARGET_MAX) throw etcdError('InvalidSortOption');
}

export function validatePut(request: PutRequest): void {
  if (request.key.length === 0) throw etcdError('EmptyKey');
  if (request.ignoreValue && request.value.length !== 0) throw etcdError('ValueProvided');
  if (request.ignoreLease && request.lease !== 0n) throw etcdError('LeaseProvided');
}

export function validateDeleteRange(request: DeleteRangeRequest): void {
  if (request.key.length === 0) throw etcdError('EmptyKey');
}

/** `opsMax`: how many operations each of the three lists may have (max-txn-ops). */
export function validateTxn(request: TxnRequest, opsMax: number): void {
  validateTxnOps(request, opsMax);
  checkWrites(request.success);
  checkWrites(request.failure);
}

/** A single operation other than a nested txn cannot write a key twice. Nearly all txns take this shortcut. */
function checkWrites(ops: readonly RequestOp[]): void {
  if (ops.length > 1 || ops[0]?.requestTxn !== undefined) branchWrites(ops);
}

function validateTxnOps(request: TxnRequest, opsMax: number): void {
  const ops = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (ops > opsMax) throw etcdError('TooManyOps');
  for (const compare of request.compare) if (compare.key.length === 0) throw etcdError('EmptyKey');
  for (const op of request.success) validateOp(op, opsMax - ops);
  for (const op of request.failure) validateOp(op, opsMax - ops);
}

function validateOp(op: RequestOp, opsMax: number): void {
  if (op.requestRange !== undefined) validateRange(op.requestRange);
  else if (op.requestPut !== undefined) validatePut(op.requestPut);
  else if (op.requestDeleteRange !== undefined) validateDeleteRange(op.requestDeleteRange);
  else if (op.requestTxn !== undefined) validateTxnOps(op.requestTxn, opsMax);
  else throw etcdError('KeyNotFound');
}

/** What one branch of a txn writes, its nested txns included. Keys have one char per byte, so they sort as bytes do. */
interface BranchWrites {
  readonly puts: Set<string>;
  /** Sorted and disjoint, so that a large txn is not checked in quadratic time. */
  readonly deletes: DeleteInterval[];
}

interface DeleteInterval {
  readonly from: string;
  /** Exclusive. */
  readonly to: string;
}

/**
 * Throws DuplicateKey when a branch would write a key twice. The two branches of a nested txn exclude each other, so they
 * may put the same key. A range end of one zero byte is compared literally, as etcd does: "delete from key" overlaps nothing.
 */
function branchWrites(ops: readonly RequestOp[]): BranchWrites {
  const writes: BranchWrites = { puts: new Set(), deletes: [] };
  for (const { requestDeleteRange: del } of ops) {
    if (del === undefined) continue;
    const from = toBinaryString(del.key);
    addDelete(writes.deletes, { from, to: del.rangeEnd.length === 0 ? `${from}\0` : toBinaryString(del.rangeEnd) });
  }
  for (const { requestTxn: txn } of ops) {
    if (txn === undefined) continue;
    const success = branchWrites(txn.success);
    const failure = branchWrites(txn.failure);
    for (const key of new Set([...success.puts, ...failure.puts])) addPut(writes, key);
    for (const interval of [...success.deletes, ...failure.deletes]) addDelete(writes.deletes, interval);
  }
  for (const { requestPut: put } of ops) if (put !== undefined) addPut(writes, toBinaryString(put.key));
  return writes;
}

function addPut({ puts, deletes }: BranchWrites, key: string): void {
  const interval = deletes[firstEndingAfter(deletes, key)];
  if (puts.has(key) || (interval !== undefined && interval.from <= key)) throw etcdError('DuplicateKey');
  puts.add(key);
}

/** Merges the interval with those that it overlaps. */
function addDelete(deletes: DeleteInterval[], interval: DeleteInterval): void {
  let { from, to } = interval;
  if (from >= to) return;
  const first = firstEndingAfter(deletes, from);
  let end = first;
  for (let next = deletes[end]; next !== undefined && next.from < to; next = deletes[++end]) {
    if (next.from < from) from = next.from;
    if (next.to > to) to = next.to;
  }
  deletes.splice(first, end - first, { from, to });
}

function firstEndingAfter(deletes: readonly DeleteInterval[], key: string): number {
  let low = 0;
  let high = deletes.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((deletes[middle] as DeleteInterval).to > key) high = middle;
    else low = middle + 1;
  }
  return low;
}
