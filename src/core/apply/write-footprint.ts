/**
 * Predicts from the index how much memory a write will need for stored values, so that a member can refuse or delay it
 * before its proposal. It reads no value except for a comparison. Writes that commit earlier may change the result.
 */
import { intervalHolds, intervalOf } from '../auth/key-interval.ts';
import { EtcdError } from '../base/etcd-error.ts';
import { SortOrder, SortTarget } from '../gen/rpc.ts';
import type { PutRequest, RangeRequest, RequestOp, TxnRequest } from '../gen/rpc.ts';
import { POINTERS, type KeyVersion } from '../mvcc/key-index.ts';
import { keyValueLength } from '../mvcc/key-value.ts';
import { PinnedSource } from '../mvcc/pinned-source.ts';
import { RangeJob } from '../mvcc/range-job.ts';
import { hasFilters, type RangeSource } from '../mvcc/range.ts';
import { isInScanOrder, SELECTED_BYTES } from '../mvcc/sorted-selection.ts';
import { type Work, workOf } from '../ports/job.ts';
import type { Command } from './command.ts';
import { RangeComparison } from './compare.ts';
import { rangeOf } from './range-of.ts';
import { EarlierWrites } from './txn-plan.ts';
import { isSortedByValue } from './write-size.ts';

const KEYS_PER_STEP = 64;
/** A txn's reads of its own shorter values are not predicted, which bounds the comparisons of keys. */
const OWN_VALUE_BYTES_MIN = 4096;

type Write = Extract<Command, { kind: 'put' | 'deleteRange' | 'txn' }>;

export interface Footprint {
  /** The response, and the largest sort. Only the member whose client waits needs this memory. */
  readonly responseBytes: number;
  /** The values that `ignore_value` writes again. Every member needs this memory. */
  readonly keptBytes: number;
}

/** Measures the state at its first step. It stops counting the response once that exceeds `responseBytesMax`. */
export function* measureWrite(store: RangeSource, write: Write, responseBytesMax: number): Work<Footprint> {
  const source = new PinnedSource(store);
  try {
    const meter = new Meter(source, responseBytesMax);
    const ops = write.kind === 'txn' ? yield* takenOps(source, write.request) : [opOf(write)];
    for (const op of ops) yield* meter.add(op);
    return { responseBytes: meter.responseBytes, keptBytes: meter.keptBytes };
  } finally {
    source.close();
  }
}

/** The operations of the branches that the txn takes in this state, in order and with nested txns flattened. */
export function* takenOps(source: RangeSource, request: TxnRequest, ops: RequestOp[] = []): Work<RequestOp[]> {
  let succeeded = true;
  for (const compare of request.compare) {
    const visitor = new RangeComparison(compare);
    yield* workOf(new RangeJob(source, rangeOf(compare.key, compare.rangeEnd), { visitor }));
    yield visitor.units;
    succeeded = visitor.holds;
    if (!succeeded) break;
  }
  for (const op of succeeded ? request.success : request.failure) {
    if (op.requestTxn === undefined) ops.push(op);
    else yield* takenOps(source, op.requestTxn, ops);
  }
  return ops;
}

function opOf({ kind, request }: Write): RequestOp {
  return {
    requestPut: kind === 'put' ? request : undefined,
    requestDeleteRange: kind === 'deleteRange' ? request : undefined,
    requestRange: undefined,
    requestTxn: undefined,
  };
}

class Meter {
  keptBytes = 0;
  readonly #source: RangeSource;
  readonly #responseBytesMax: number;
  readonly #earlier = new EarlierWrites();
  readonly #ownValues: { readonly key: Uint8Array; readonly bytes: number }[] = [];
  #returnedBytes = 0;
  #sortBytes = 0;

  constructor(source: RangeSource, responseBytesMax: number) {
    this.#source = source;
    this.#responseBytesMax = responseBytesMax;
  }

  get responseBytes(): number {
    return this.#returnedBytes + this.#sortBytes;
  }

  *add(op: RequestOp): Work<void> {
    const { requestPut: put, requestDeleteRange: deletion, requestRange: range } = op;
    if (put !== undefined) this.#addPut(put);
    if (deletion?.prevKv === true) yield* this.#addRange(rangeOf(deletion.key, deletion.rangeEnd));
    if (range !== undefined && !range.countOnly) yield* this.#addRange(range);
    this.#earlier.add(op);
    yield 1 + this.#earlier.takeUnits();
  }

  #addPut({ key, value, prevKv, ignoreValue }: PutRequest): void {
    const old = prevKv || ignoreValue ? POINTERS.find(this.#source.reader, key) : undefined;
    const oldBytes = old === undefined ? 0 : lengthOf(key, old, old.valueBytes);
    if (prevKv) this.#returnedBytes += oldBytes;
    if (ignoreValue) this.keptBytes += oldBytes;
    const bytes = ignoreValue ? oldBytes : value.length;
    if (bytes >= OWN_VALUE_BYTES_MIN) this.#ownValues.push({ key, bytes });
  }

  *#addRange(request: RangeRequest): Work<void> {
    const { limit, keysOnly, revision } = request;
    const isByValue = isSortedByValue(request);
    const query = selectionOf(request);
    const sortBytesPerKey = isInScanOrder(request) ? 0 : SELECTED_BYTES;
    const before = this.#returnedBytes;
    let [keys, bytes, sortBytes] = [0, 0, 0];
    const takeKey = (key: Uint8Array, version: KeyVersion): void => {
      if (revision <= 0 && this.#earlier.has(key)) return;
      keys++;
      bytes += lengthOf(key, version, keysOnly ? 0 : version.valueBytes);
      sortBytes += sortBytesPerKey + (isByValue ? version.valueBytes : 0);
    };
    const job = new RangeJob(this.#source, query, { visitor: { take: () => {}, takeKey } });
    try {
      for (let isDone = false; !isDone && this.responseBytes <= this.#responseBytesMax;) {
        isDone = job.step(KEYS_PER_STEP);
        // Which values a sort by value puts first is unknown.
        this.#returnedBytes = before + (limit > 0 && keys > limit ? Math.floor((bytes * limit) / keys) : bytes);
        this.#sortBytes = Math.max(this.#sortBytes, sortBytes, job.heldBytes);
        if (!isDone) yield KEYS_PER_STEP + this.#earlier.takeUnits();
      }
    } catch (error) {
      // A compacted or a future revision. Applying reports that.
      if (!(error instanceof EtcdError)) throw error;
    } finally {
      job.close();
    }
    if (revision <= 0 && limit <= 0 && !keysOnly && !hasFilters(request)) this.#addOwnValues(request);
  }

  #addOwnValues({ key: begin, rangeEnd }: RangeRequest): void {
    const interval = intervalOf(begin, rangeEnd);
    for (const { key, bytes } of this.#ownValues) {
      if (intervalHolds(interval, key) && !this.#earlier.isDeleted(key)) this.#returnedBytes += bytes;
    }
  }
}

/** The keys whose values the range reads. They are sorted only if the order decides which ones those are. */
function selectionOf(request: RangeRequest): RangeRequest {
  const query = { ...request, keysOnly: true };
  if (request.limit > 0 && !isSortedByValue(request)) return query;
  const isLimitedFirst = request.sortOrder === SortOrder.NONE && !hasFilters(request);
  return { ...query, sortOrder: SortOrder.NONE, sortTarget: SortTarget.KEY, limit: isLimitedFirst ? request.limit : 0 };
}

function lengthOf(key: Uint8Array, { createRevision, main, version, lease }: KeyVersion, valueBytes: number): number {
  return keyValueLength(key.length, createRevision, main, version, valueBytes, lease);
}
