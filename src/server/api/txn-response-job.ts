/** Executes a read-only txn in slices. All of its comparisons and ranges see the state at the job's first step. */
import { readQueries } from '#core/apply/kv.ts';
import { RangeComparison } from '#core/apply/compare.ts';
import { RangeResponseJob, type ResponseJob } from '#core/apply/range-response-job.ts';
import { rangeOf } from '#core/apply/range-of.ts';
import { RangeResponseBuilder } from '#core/apply/range-response-builder.ts';
import { must } from '#core/base/assert.ts';
import { FIELD_PREFIX_BYTES_MAX, putFieldPrefix } from '#core/base/wire.ts';
import { encodeTxnResponse, type RangeRequest, type ResponseHeaderInit, type TxnRequest } from '#core/gen/rpc.ts';
import { PinnedSource } from '#core/mvcc/pinned-source.ts';
import { RangeJob } from '#core/mvcc/range-job.ts';
import type { MvccStore } from '#core/mvcc/store.ts';

export interface TxnResult {
  readonly succeeded: boolean;
  /** The response to each operation, in order: an encoded RangeResponse in segments. */
  readonly ranges: readonly (readonly Uint8Array[])[];
  readonly revision: number;
}

export class TxnResponseJob implements ResponseJob<TxnResult> {
  readonly #store: MvccStore;
  readonly #request: TxnRequest;
  #source: PinnedSource | undefined;
  /** The comparison in progress, at index #compared. */
  #comparison: { readonly comparison: RangeComparison; readonly job: RangeJob } | undefined;
  #compared = 0;
  /** The branch that was taken; undefined while comparing. */
  #branch: { readonly succeeded: boolean; readonly queries: readonly RangeRequest[] } | undefined;
  /** The range in progress, which follows those in #responses. */
  #range: RangeResponseJob<RangeResponseBuilder> | undefined;
  readonly #responses: (readonly Uint8Array[])[] = [];
  #responseBytes = 0;

  constructor(store: MvccStore, request: TxnRequest) {
    this.#store = store;
    this.#request = request;
  }

  get heldBytes(): number {
    return this.#responseBytes + (this.#range?.heldBytes ?? 0);
  }

  /** At most one comparison or range per step. */
  step(units: number): boolean {
    const source = (this.#source ??= new PinnedSource(this.#store));
    if (this.#branch === undefined) this.#compare(source, units);
    else this.#read(source, this.#branch.queries, units);
    if (this.#branch === undefined || this.#responses.length < this.#branch.queries.length) return false;
    this.#store.totals.addReads(this.#compared + this.#responses.length);
    return true;
  }

  result(): TxnResult {
    const { succeeded } = must(this.#branch, 'result of an unfinished txn');
    const { currentRev } = must(this.#source, 'state that a txn has read');
    return { succeeded, ranges: this.#responses, revision: currentRev };
  }

  close(): void {
    this.#comparison?.job.close();
    this.#range?.close();
    this.#source?.close();
  }

  /** The first comparison that fails selects the failure branch. */
  #compare(source: PinnedSource, units: number): void {
    const compare = this.#request.compare[this.#compared];
    if (compare === undefined) return this.#choose(source, true);
    if (this.#comparison === undefined) {
      const comparison = new RangeComparison(compare);
      const job = new RangeJob(source, rangeOf(compare.key, compare.rangeEnd), { visitor: comparison });
      this.#comparison = { comparison, job };
    }
    const { comparison, job } = this.#comparison;
    if (!job.step(units)) return;
    job.close();
    this.#comparison = undefined;
    this.#compared++;
    if (!comparison.holds) this.#choose(source, false);
  }

  #choose(source: PinnedSource, succeeded: boolean): void {
    this.#branch = { succeeded, queries: readQueries(source, this.#request, succeeded) };
  }

  #read(source: PinnedSource, queries: readonly RangeRequest[], units: number): void {
    const query = must(queries[this.#responses.length], 'a range that is not answered');
    this.#range ??= new RangeResponseJob(
      new RangeResponseBuilder(),
      (visitor) => new RangeJob(source, query, { visitor }),
    );
    if (!this.#range.step(units)) return;
    const { builder, count, more } = this.#range.result();
    this.#responseBytes += builder.heldBytes;
    this.#responses.push(builder.response({ revision: source.currentRev }, count, more));
    this.#range.close();
    this.#range = undefined;
  }
}

/** Tags of TxnResponse.responses and ResponseOp.response_range; each is followed by at most 5 bytes of length. */
const RESPONSES_TAG = 0x1a;
const RESPONSE_RANGE_TAG = 0x0a;
const PREFIX_BYTES_MAX = 2 * FIELD_PREFIX_BYTES_MAX;

/** Encodes a TxnResponse in segments. */
export function encodeTxnResult({ succeeded, ranges }: TxnResult, header: ResponseHeaderInit): Uint8Array[] {
  const segments = [encodeTxnResponse({ header, succeeded })];
  for (const range of ranges) {
    segments.push(beforeRange(range.reduce((sum, segment) => sum + segment.length, 0)));
    for (const segment of range) segments.push(segment);
  }
  return segments;
}

/** Encodes the prefix of a ResponseOp, which the bytes of its RangeResponse follow. */
function beforeRange(rangeBytes: number): Uint8Array {
  const out = new Uint8Array(PREFIX_BYTES_MAX);
  const inner = new Uint8Array(PREFIX_BYTES_MAX);
  const innerBytes = putFieldPrefix(inner, 0, RESPONSE_RANGE_TAG, rangeBytes);
  const used = putFieldPrefix(out, 0, RESPONSES_TAG, innerBytes + rangeBytes);
  out.set(inner.subarray(0, innerBytes), used);
  return out.subarray(0, used + innerBytes);
}
