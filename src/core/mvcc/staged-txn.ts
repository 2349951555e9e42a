/**
 * A large write transaction that runs in slices, with any amount of time between them. Its changes are held in a Stage,
 * and are invisible until publish() makes all of them visible at once. Watchers read them from history.
 */
import { EMPTY, compareBytes } from '../base/bytes.ts';
import type { ValueVisitor } from './backend.ts';
import type { CountIndex } from './count-index.ts';
import { scanEnd } from './live-scan.ts';
import { PREV_NONE, PREV_UNKNOWN } from './event.ts';
import type { KeyVersion } from './key-index.ts';
import { leaseKeyRow, leaseKeysFrom } from './lease-keys.ts';
import { PreviousVersions } from './previous-versions.ts';
import { visitKeyValue, type RangeQuery, type RangeResult } from './range.ts';
import { RangeJob } from './range-job.ts';
import type { Stage } from './stage.ts';
import type { Snapshot } from './snapshot.ts';
import { type TxnHost, WriteTxn } from './write-txn.ts';
import { type Work, workOf } from '../ports/job.ts';

/** Keys processed between two yields. */
const KEYS_PER_STEP = 64;
const COUNT_ROWS_PER_STEP = 256;

export interface StagedHost extends TxnHost {
  readonly buffer: Stage;
  readonly counts: CountIndex;
  /** The transaction was aborted, and its changes are to be discarded. */
  givenUp(): void;
}

export class StagedTxn extends WriteTxn {
  readonly #host: StagedHost;
  /** By sub revision. */
  readonly previous = new PreviousVersions();
  #first: Uint8Array | undefined;
  #last: Uint8Array | undefined;

  constructor(host: StagedHost) {
    super(host, false);
    this.#host = host;
  }

  /** The smallest and the largest key that it has changed; undefined if it has changed none. */
  get span(): { readonly first: Uint8Array; readonly last: Uint8Array } | undefined {
    return this.#first === undefined || this.#last === undefined ? undefined : { first: this.#first, last: this.#last };
  }

  protected override noteChange(key: Uint8Array, previous: KeyVersion | undefined): void {
    // A version that this transaction wrote is not the previous version for watchers, so they must look it up.
    if (previous?.main === this.revision) this.previous.add(PREV_UNKNOWN, 0);
    else this.previous.add(previous?.main ?? PREV_NONE, previous?.sub ?? 0);
    if (this.#last === undefined || compareBytes(key, this.#last) > 0) this.#last = key;
    if (this.#first === undefined || compareBytes(key, this.#first) < 0) this.#first = key;
  }

  override pin(): Snapshot {
    return this.#host.buffer.share();
  }

  /** As range, in slices. For `visitor` see RangeOptions. */
  rangeWork(query: RangeQuery, visitor?: ValueVisitor): Work<RangeResult> {
    this.countRange();
    return workOf(new RangeJob(this, query, { visitor }), KEYS_PER_STEP);
  }

  /** As deleteRange, in slices. `visitor` gets the deleted KeyValues in key order. */
  *deleteRangeWork(key: Uint8Array, rangeEnd: Uint8Array, visitor?: ValueVisitor): Work<number> {
    if (rangeEnd.length === 0) {
      const version = visitor && this.getVersion(key);
      if (version !== undefined) visitKeyValue(this.reader, version, visitor as ValueVisitor);
      return this.deleteRange(key, rangeEnd);
    }
    this.countDelete();
    const end = scanEnd(key, rangeEnd);
    let count = 0;
    for (let from: Uint8Array | undefined = key; from !== undefined;) {
      const { deleted, last, next } = this.deleteSome(from, end, KEYS_PER_STEP, visitor);
      count += deleted;
      if (last !== undefined) this.#host.buffer.noteDeleted('cur', key, last);
      from = next;
      yield deleted + 1;
    }
    return count;
  }

  /** Deletes the keys attached to a lease, in key order. */
  *deleteLeaseKeys(lease: bigint): Work<void> {
    const { buffer } = this.#host;
    const firstRow = leaseKeyRow(lease, EMPTY);
    let runStart: Uint8Array = EMPTY;
    let last: Uint8Array | undefined;
    for (const keys of this.leaseKeys(lease)) {
      runStart = this.deleteKeys(keys, last) ?? runStart;
      last = keys.at(-1) as Uint8Array;
      buffer.noteDeleted('cur', runStart, last);
      buffer.noteDeleted('leaseKeys', firstRow, leaseKeyRow(lease, last));
      yield keys.length;
    }
  }

  /** The keys attached to a lease, in key order, in batches. */
  *leaseKeys(lease: bigint): Generator<readonly Uint8Array[]> {
    for (let from: Uint8Array | undefined; ;) {
      const keys = leaseKeysFrom(this.reader, lease, from, KEYS_PER_STEP);
      if (keys.length > 0) yield keys;
      if (keys.length < KEYS_PER_STEP) return;
      from = keys.at(-1);
    }
  }

  /** Saves the count index in slices, so that publish() takes constant time. */
  *finish(): Work<void> {
    while (!this.#host.counts.save(this.#host.buffer, COUNT_ROWS_PER_STEP)) yield COUNT_ROWS_PER_STEP;
  }

  /** Makes the changes the store's current state, in one step. */
  publish(): void {
    this.end();
  }

  giveUp(): void {
    this.addTally();
    this.#host.givenUp();
  }
}
