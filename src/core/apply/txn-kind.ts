/** Classifies a txn: it either goes through the log or is served as a read. */
import type { TxnRequest } from '../gen/rpc.ts';

/** Every operation of both branches is a range; a nested txn counts as a write, whatever is in it. */
export function isReadOnlyTxn(request: TxnRequest): boolean {
  return [...request.success, ...request.failure].every((op) => op.requestRange !== undefined);
}

/** Whether every operation and every comparison reads a single key. */
export function readsSingleKeys({ compare, success, failure }: TxnRequest): boolean {
  return (
    compare.every(({ rangeEnd }) => rangeEnd.length === 0) &&
    [...success, ...failure].every(({ requestRange }) => requestRange?.rangeEnd.length === 0)
  );
}

/** Whether every operation is a serializable range. True for a txn without operations. */
export function isSerializableTxn(request: TxnRequest): boolean {
  return [...request.success, ...request.failure].every((op) => op.requestRange?.serializable === true);
}
