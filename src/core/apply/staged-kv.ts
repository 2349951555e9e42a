/**
 * Applies deletes, revokes and txns over many keys in slices, on a staged transaction, and encodes their responses into
 * segments. The responses, the changes and their order are the same as those of kv.ts.
 *
 * Once `budget` has dropped the response, the checks and the changes continue, and the returned segments mean nothing.
 */
import { SegmentWriter } from '../base/segment-writer.ts';
import { etcdError } from '../base/etcd-error.ts';
import {
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type DeleteRangeRequest,
  type RangeRequest,
  type TxnRequest,
} from '../gen/rpc.ts';
import { BYTES_PER_UNIT } from '../mvcc/visitors.ts';
import { RangeJob } from '../mvcc/range-job.ts';
import type { StagedTxn } from '../mvcc/staged-txn.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Work } from '../ports/job.ts';
import { applyRange, putInTxn } from './kv.ts';
import { writeOpResponse } from './segmented-response.ts';
import { RangeResponseJob } from './range-response-job.ts';
import { RangeResponseBuilder } from './range-response-builder.ts';
import type { ResponseBudget } from './response-memory.ts';
import { planTxn, type LeaseExists, type Path, type Step } from './txn-plan.ts';

/** Tag of DeleteRangeResponse.prev_kvs. */
const PREV_KVS_TAG = 0x1a;
/** Tags of ResponseOp. */
const RESPONSE_RANGE_TAG = 0x0a;
const RESPONSE_PUT_TAG = 0x12;
const RESPONSE_DELETE_RANGE_TAG = 0x1a;
const RESPONSE_TXN_TAG = 0x22;

const RANGE_STEP_UNITS = 64;

/** Returns the encoded response without its header. */
export function* deleteRangeWork(
  txn: StagedTxn,
  { key, rangeEnd, prevKv }: DeleteRangeRequest,
  budget: ResponseBudget,
): Work<Uint8Array[]> {
  const prevKvs = new SegmentWriter();
  const visitor = budget.counting({ take: (bytes, start, end) => prevKvs.field(PREV_KVS_TAG, bytes, start, end) });
  if (prevKv) txn.countRange();
  const deleted = yield* txn.deleteRangeWork(key, rangeEnd, prevKv && budget.isKept ? visitor : undefined);
  return [encodeDeleteRangeResponse({ deleted }), ...prevKvs.finish()];
}

/** Returns no segments: the response consists of its header. */
export function* revokeWork(txn: StagedTxn, lease: bigint): Work<Uint8Array[]> {
  yield* txn.deleteLeaseKeys(lease);
  return [];
}

/** Returns the encoded response without the header. Throws only before the first write: see planTxn. */
export function* txnWork(
  store: MvccStore,
  txn: StagedTxn,
  leaseExists: LeaseExists,
  request: TxnRequest,
  budget: ResponseBudget,
): Work<Uint8Array[]> {
  const path = yield* planTxn(store, txn, leaseExists, request);
  const responses = yield* runPath(txn, path, budget);
  return [encodeTxnResponse({ succeeded: path.succeeded }), ...responses];
}

function* runPath(txn: StagedTxn, path: Path, budget: ResponseBudget): Work<Uint8Array[]> {
  const responses = new SegmentWriter();
  const copiedBytes = (): number => responses.heldBytes + txn.changedBytes;
  for (const step of path.steps) {
    const before = copiedBytes();
    const { tag, segments } = yield* runStep(txn, step, budget);
    if (budget.isKept) writeOpResponse(responses, tag, segments);
    yield 1 + Math.max(0, copiedBytes() - before) / BYTES_PER_UNIT;
  }
  return responses.finish();
}

interface OpResponse {
  readonly tag: number;
  readonly segments: readonly Uint8Array[];
}

function* runStep(txn: StagedTxn, { op, nested }: Step, budget: ResponseBudget): Work<OpResponse> {
  if (nested !== undefined) {
    const responses = yield* runPath(txn, nested, budget);
    // A nested txn's response has a header, but an empty one.
    const first = encodeTxnResponse({ header: {}, succeeded: nested.succeeded });
    return { tag: RESPONSE_TXN_TAG, segments: [first, ...responses] };
  }
  if (op.requestRange !== undefined) {
    // A count fails wherever the range would, and reads no value.
    const request = budget.isKept ? op.requestRange : { ...op.requestRange, countOnly: true };
    return { tag: RESPONSE_RANGE_TAG, segments: yield* rangeWork(txn, request, budget) };
  }
  if (op.requestPut !== undefined) {
    const response = encodePutResponse(putInTxn(txn, op.requestPut, budget.isKept));
    return { tag: RESPONSE_PUT_TAG, segments: counted(response, budget) };
  }
  if (op.requestDeleteRange !== undefined) {
    const response = yield* deleteRangeWork(txn, op.requestDeleteRange, budget);
    const header = encodeDeleteRangeResponse({ header: { revision: txn.revision } });
    return { tag: RESPONSE_DELETE_RANGE_TAG, segments: [header, ...response] };
  }
  throw etcdError('KeyNotFound');
}

function* rangeWork(txn: StagedTxn, request: RangeRequest, budget: ResponseBudget): Work<readonly Uint8Array[]> {
  if (request.rangeEnd.length === 0) return counted(encodeRangeResponse(applyRange(txn, request)), budget);
  txn.countRange();
  const job = new RangeResponseJob(
    new RangeResponseBuilder(),
    (visitor) => new RangeJob(txn, request, { visitor: budget.counting(visitor) }),
  );
  try {
    while (!job.step(RANGE_STEP_UNITS)) {
      // Only a range's first step can fail.
      if (!budget.borrow(job.sortBytes)) return [];
      yield RANGE_STEP_UNITS;
    }
    const { builder, count, more } = job.result();
    return builder.response({ revision: txn.revision }, count, more);
  } finally {
    job.close();
  }
}

function counted(response: Uint8Array, budget: ResponseBudget): Uint8Array[] {
  return budget.add(response.length) ? [response] : [];
}
