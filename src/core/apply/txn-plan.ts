/**
 * Decides what a txn will do, before it writes anything: which branches it takes, and whether it fails and with which error.
 *
 * All comparisons, including those of nested txns, see the state before the txn. Every operation of the chosen branches is then
 * checked, so a txn that fails changes nothing. Small txns (kv.ts) run this work to completion; large ones (staged-kv.ts) run it
 * in slices.
 */
import { intervalHolds, intervalOf } from '../auth/key-interval.ts';
import { toBinaryString } from '../base/bytes.ts';
import { etcdError } from '../base/etcd-error.ts';
import { CompareTarget } from '../gen/rpc.ts';
import type { Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } from '../gen/rpc.ts';
import { StagedTxn } from '../mvcc/staged-txn.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { WriteTxn } from '../mvcc/write-txn.ts';
import type { Work } from '../ports/job.ts';
import { holds, RangeComparison } from './compare.ts';
import { rangeOf } from './range-of.ts';

/** Checking this many earlier range deletes against a key counts as one unit of work. */
const RANGE_CHECKS_PER_UNIT = 16;

/** A put may attach its key only to a lease that exists. */
export type LeaseExists = (id: bigint) => boolean;

export type Revisions = Pick<MvccStore, 'currentRev' | 'compactRev'>;

/** The branch that a txn takes, with the branches of the txns nested in it. */
export interface Path {
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}

export interface Step {
  readonly op: RequestOp;
  /** Set if `op` is a nested txn. */
  readonly nested: Path | undefined;
}

/** Returns the path to execute, or throws the txn's EtcdError. Only reads from `txn`. */
export function* planTxn(store: Revisions, txn: WriteTxn, leaseExists: LeaseExists, request: TxnRequest): Work<Path> {
  const ops: RequestOp[] = [];
  const path = yield* choosePath(txn, request, ops);
  // Few txns need the earlier writes, and indexing them costs a string per key.
  const earlier = ops.some(({ requestPut }) => needsExistingKey(requestPut)) ? new EarlierWrites() : undefined;
  // Operations are checked in execution order and the first error wins, as in etcd since 3.6.
  for (const op of ops) {
    if (op.requestRange !== undefined) checkRangeRevision(store, op.requestRange);
    if (op.requestPut !== undefined) checkPut(txn, leaseExists, op.requestPut, earlier);
    earlier?.add(op);
    yield 1 + (earlier?.takeUnits() ?? 0);
  }
  txn.endReads();
  return path;
}

/** Appends the operations of the path to `ops`, in execution order and with nested txns flattened. */
function* choosePath(txn: WriteTxn, request: TxnRequest, ops: RequestOp[]): Work<Path> {
  let succeeded = true;
  for (const compare of request.compare) {
    yield 1;
    // Only a staged txn can pause, and it compares values in place. Any other txn reads little: see isLargeWrite.
    const readsValues = compare.rangeEnd.length > 0 || compare.target === CompareTarget.VALUE;
    const isSliced = readsValues && txn instanceof StagedTxn;
    succeeded = isSliced ? yield* compareInSlices(txn, compare) : holds(compare, txn);
    if (!succeeded) break;
  }
  const steps: Step[] = [];
  for (const op of succeeded ? request.success : request.failure) {
    if (op.requestTxn === undefined) ops.push(op);
    steps.push({ op, nested: op.requestTxn === undefined ? undefined : yield* choosePath(txn, op.requestTxn, ops) });
  }
  return { succeeded, steps };
}

function* compareInSlices(txn: StagedTxn, compare: Compare): Work<boolean> {
  const comparison = new RangeComparison(compare);
  yield* txn.rangeWork(rangeOf(compare.key, compare.rangeEnd), comparison);
  yield comparison.units;
  return comparison.holds;
}

/** Inside a txn only 0 means the current revision: a negative revision is compared like any other. */
export function checkRangeRevision({ currentRev, compactRev }: Revisions, request: RangeRequest): void {
  if (request.revision === 0) return;
  if (request.revision > currentRev) throw etcdError('FutureRev');
  if (request.revision < compactRev) throw etcdError('Compacted');
}

function checkPut(
  txn: WriteTxn,
  leaseExists: LeaseExists,
  request: PutRequest,
  earlier: EarlierWrites | undefined,
): void {
  if (request.lease !== 0n && !leaseExists(request.lease)) throw etcdError('LeaseNotFound');
  if (!needsExistingKey(request)) return;
  // etcd's check misses a key that an earlier nested txn deletes, and etcd then panics. quorate rejects the txn.
  if (earlier?.isDeleted(request.key) === true || txn.versionOf(request.key) === undefined)
    throw etcdError('KeyNotFound');
}

function needsExistingKey(put: PutRequest | undefined): boolean {
  return put !== undefined && (put.ignoreValue || put.ignoreLease);
}

/** Indexes the writes checked so far, to find the last write of a key without scanning every operation. */
export class EarlierWrites {
  /** The last single-key write of each key. `at` is the position of the operation in the path. */
  readonly #singles = new Map<string, { readonly isDelete: boolean; readonly at: number }>();
  readonly #rangeDeletes: { readonly request: DeleteRangeRequest; readonly at: number }[] = [];
  #count = 0;
  #rangeChecks = 0;

  add({ requestPut: put, requestDeleteRange: del }: RequestOp): void {
    const at = this.#count++;
    const write = put ?? del;
    if (write === undefined) return;
    if (del !== undefined && del.rangeEnd.length > 0) this.#rangeDeletes.push({ request: del, at });
    else this.#singles.set(toBinaryString(write.key), { isDelete: del !== undefined, at });
  }

  /** Whether the last write of `key` deletes it. */
  isDeleted(key: Uint8Array): boolean {
    const single = this.#singles.get(toBinaryString(key));
    for (let i = this.#rangeDeletes.length - 1; i >= 0; i--) {
      const range = this.#rangeDeletes[i];
      if (range === undefined || range.at < (single?.at ?? 0)) break;
      this.#rangeChecks++;
      if (intervalHolds(intervalOf(range.request.key, range.request.rangeEnd), key)) return true;
    }
    return single?.isDelete === true;
  }

  /** Whether `key` was put or deleted. */
  has(key: Uint8Array): boolean {
    return this.#count > 0 && (this.#singles.has(toBinaryString(key)) || this.isDeleted(key));
  }

  /** The work of the range deletes that isDeleted has examined since the last call. */
  takeUnits(): number {
    const checks = this.#rangeChecks;
    this.#rangeChecks = 0;
    return checks / RANGE_CHECKS_PER_UNIT;
  }
}
