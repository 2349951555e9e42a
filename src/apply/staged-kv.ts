/**
 * Deletes and txns over many keys, in slices on a staged transaction: what kv.ts does in one piece, with the same answers and the same
 * changes in the same order.
 */
import { toBinaryString } from '../base/bytes.ts';
import { SegmentWriter } from '../base/segment-writer.ts';
import { etcdError } from '../base/etcd-error.ts';
import {
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type Compare,
  type DeleteRangeRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from '../gen/rpc.ts';
import { BYTES_PER_UNIT } from '../mvcc/visitors.ts';
import { RangeJob } from '../mvcc/range.ts';
import type { StagedTxn } from '../mvcc/staged-txn.ts';
import type { MvccStore } from '../mvcc/store.ts';
import { type Work, workOf } from '../ports/job.ts';
import { holds, RangeComparison } from './compare.ts';
import {
  applyRange,
  checkPut,
  checkRangeRevision,
  operationsOf,
  putInTxn,
  writesKey,
  type LeaseExists,
  type Path,
  type Step,
} from './kv.ts';
import { writeOpResponse } from './segmented-response.ts';
import { RangeResponseJob } from './range-response-job.ts';
import { rangeOf } from './range-of.ts';
import { RangeResponseBuilder } from './range-response-builder.ts';

/** Tag of DeleteRangeResponse.prev_kvs. */
const PREV_KVS_TAG = 0x1a;
/** Tags of ResponseOp. */
const RESPONSE_RANGE_TAG = 0x0a;
const RESPONSE_PUT_TAG = 0x12;
const RESPONSE_DELETE_RANGE_TAG = 0x1a;
const RESPONSE_TXN_TAG = 0x22;

/** Looking whether so many operations write a key counts as one unit. */
const LOOKS_PER_UNIT = 16;

/** The answer but for its header. */
export function* deleteRangeWork(txn: StagedTxn, request: DeleteRangeRequest): Work<Uint8Array[]> {
  const prevKvs = new SegmentWriter();
  const visitor = {
    take: (bytes: Uint8Array, start: number, end: number) => prevKvs.field(PREV_KVS_TAG, bytes, start, end),
  };
  const deleted = yield* txn.deleteRangeWork(request.key, request.rangeEnd, request.prevKv ? visitor : undefined);
  return [encodeDeleteRangeResponse({ deleted }), ...prevKvs.finish()];
}

/** The answer has nothing but its header. */
export function* revokeWork(txn: StagedTxn, lease: bigint): Work<Uint8Array[]> {
  yield* txn.deleteLeaseKeys(lease);
  return [];
}

/** The answer but for its header. What would fail throws before the first write. */
export function* txnWork(
  store: MvccStore,
  txn: StagedTxn,
  leaseExists: LeaseExists,
  request: TxnRequest,
): Work<Uint8Array[]> {
  const path = yield* choosePath(txn, request);
  yield* checkPath(store, txn, leaseExists, path);
  txn.endReads();
  const answers = yield* runPath(txn, path);
  return [encodeTxnResponse({ succeeded: path.succeeded }), ...answers];
}

function* choosePath(txn: StagedTxn, request: TxnRequest): Work<Path> {
  let succeeded = true;
  for (const compare of request.compare) {
    succeeded = yield* compareWork(txn, compare);
    if (!succeeded) break;
  }
  const steps: Step[] = [];
  for (const op of succeeded ? request.success : request.failure) {
    steps.push({ op, nested: op.requestTxn === undefined ? undefined : yield* choosePath(txn, op.requestTxn) });
  }
  return { succeeded, steps };
}

function* compareWork(txn: StagedTxn, compare: Compare): Work<boolean> {
  yield 1;
  if (compare.rangeEnd.length === 0) return holds(compare, txn);
  const comparison = new RangeComparison(compare);
  yield* txn.rangeWork(rangeOf(compare.key, compare.rangeEnd), comparison);
  return comparison.holds;
}

function* checkPath(store: MvccStore, txn: StagedTxn, leaseExists: LeaseExists, path: Path): Work<void> {
  const before = new EarlierWrites();
  for (const op of operationsOf(path, [])) {
    if (op.requestRange !== undefined) checkRangeRevision(store, op.requestRange);
    if (op.requestPut !== undefined) {
      const { key } = op.requestPut;
      checkPut(txn, leaseExists, op.requestPut, () => before.lastOf(key));
    }
    before.add(op);
    yield 1 + before.takeLooks() / LOOKS_PER_UNIT;
  }
}

/** Finds the last operation that wrote a key without going through all of them. */
class EarlierWrites {
  readonly #singles = new Map<string, { readonly op: RequestOp; readonly at: number }>();
  readonly #ranges: { readonly op: RequestOp; readonly at: number }[] = [];
  #count = 0;
  #looks = 0;

  add(op: RequestOp): void {
    const at = this.#count++;
    const { requestPut: put, requestDeleteRange: del } = op;
    const write = put ?? del;
    if (write === undefined) return;
    if (del !== undefined && del.rangeEnd.length > 0) this.#ranges.push({ op, at });
    else this.#singles.set(toBinaryString(write.key), { op, at });
  }

  lastOf(key: Uint8Array): RequestOp | undefined {
    const single = this.#singles.get(toBinaryString(key));
    for (let i = this.#ranges.length - 1; i >= 0; i--) {
      const range = this.#ranges[i];
      if (range === undefined || range.at < (single?.at ?? 0)) break;
      this.#looks++;
      if (writesKey(range.op, key)) return range.op;
    }
    return single?.op;
  }

  /** How many ranges were looked at since the last call. */
  takeLooks(): number {
    const looks = this.#looks;
    this.#looks = 0;
    return looks;
  }
}

function* runPath(txn: StagedTxn, path: Path): Work<Uint8Array[]> {
  const answers = new SegmentWriter();
  for (const step of path.steps) {
    const before = answers.heldBytes;
    const { tag, pieces } = yield* runStep(txn, step);
    writeOpResponse(answers, tag, pieces);
    yield 1 + Math.max(0, answers.heldBytes - before) / BYTES_PER_UNIT;
  }
  return answers.finish();
}

interface OpResponse {
  readonly tag: number;
  readonly pieces: readonly Uint8Array[];
}

function* runStep(txn: StagedTxn, { op, nested }: Step): Work<OpResponse> {
  if (nested !== undefined) {
    const answers = yield* runPath(txn, nested);
    // The header of a nested txn's answer is there, and empty.
    const first = encodeTxnResponse({ header: {}, succeeded: nested.succeeded });
    return { tag: RESPONSE_TXN_TAG, pieces: [first, ...answers] };
  }
  if (op.requestRange !== undefined) return { tag: RESPONSE_RANGE_TAG, pieces: yield* rangeWork(txn, op.requestRange) };
  if (op.requestPut !== undefined) {
    return { tag: RESPONSE_PUT_TAG, pieces: [encodePutResponse(putInTxn(txn, op.requestPut))] };
  }
  if (op.requestDeleteRange !== undefined) {
    const answer = yield* deleteRangeWork(txn, op.requestDeleteRange);
    const header = encodeDeleteRangeResponse({ header: { revision: txn.revision } });
    return { tag: RESPONSE_DELETE_RANGE_TAG, pieces: [header, ...answer] };
  }
  throw etcdError('KeyNotFound');
}

function* rangeWork(txn: StagedTxn, request: RangeRequest): Work<readonly Uint8Array[]> {
  if (request.rangeEnd.length === 0) return [encodeRangeResponse(applyRange(txn, request))];
  txn.countRange();
  const { builder, count, more } = yield* workOf(
    new RangeResponseJob(new RangeResponseBuilder(), (visitor) => new RangeJob(txn, request, { visitor })),
  );
  return builder.answer({ revision: txn.revision }, count, more);
}
