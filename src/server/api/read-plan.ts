/** Chooses how a read is executed. KvApi executes the plan in the same event-loop iteration, unless it is a long range. */
import { readsSingleKeys } from '#core/apply/txn-kind.ts';
import type { KeyInterval } from '#core/auth/key-interval.ts';
import type { RangeRequest, TxnRequest } from '#core/gen/rpc.ts';
import type { Server } from '../core.ts';
import { isLong } from './worker-ranges.ts';

/**
 * - `key`: one key, read synchronously.
 * - `shortRange`: read on this thread, in slices.
 * - `longRange`: read on a reader thread if there is one, for this caller only.
 * - `sharedRange`: like `longRange`, but callers with the same request share one result.
 */
export interface RangePlan {
  readonly kind: 'key' | 'shortRange' | 'longRange' | 'sharedRange';
  readonly request: RangeRequest;
  /** The parts of the range that the caller may read. undefined: all of it. */
  readonly permitted: readonly KeyInterval[] | undefined;
  /** Whether a long response can be sent in chunks instead. */
  readonly mayChunk?: boolean;
}

/**
 * - `keyTxn`: only single keys, read synchronously. With large values it becomes a `rangeTxn`.
 * - `rangeTxn`: read on this thread, in slices, all at one revision.
 */
export interface TxnPlan {
  readonly kind: 'keyTxn' | 'rangeTxn';
  readonly request: TxnRequest;
}

export type ReadPlan = RangePlan | TxnPlan;

export function planRange(
  server: Pick<Server, 'readers' | 'store'>,
  request: RangeRequest,
  permitted?: readonly KeyInterval[],
  earlyKeys = Infinity,
): RangePlan {
  if (request.rangeEnd.length === 0) return { kind: 'key', request, permitted };
  if (!isLong(server, request, earlyKeys)) return { kind: 'shortRange', request, permitted };
  // A result that was filtered by one caller's permissions must not be shared.
  return { kind: permitted === undefined ? 'sharedRange' : 'longRange', request, permitted };
}

export function planTxn(request: TxnRequest): TxnPlan {
  return { kind: readsSingleKeys(request) ? 'keyTxn' : 'rangeTxn', request };
}

/** Estimates the response of a `key` or `keyTxn` plan from the index. It assumes the current revision, and success. */
export function valueBytesOf(store: Server['store'], { request }: ReadPlan): number {
  const reads = 'success' in request ? request.success.flatMap(({ requestRange }) => requestRange ?? []) : [request];
  return reads.reduce(
    (sum, { key, keysOnly, countOnly }) =>
      sum + (keysOnly || countOnly ? 0 : (store.versionAt(key, store.currentRev)?.valueBytes ?? 0)),
    0,
  );
}
