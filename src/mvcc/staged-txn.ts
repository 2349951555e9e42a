/**
 * A large write transaction, carried out in slices with any time in between. Its changes are in a stage: until publish nobody sees any of
 * them, and from then on everybody all. Watchers read them from history.
 */
import { EMPTY, compareBytes } from '../base/bytes.ts';
import type { ValueVisitor } from './backend.ts';
import type { CountIndex } from './count-index.ts';
import { scanEnd } from './live-scan.ts';
import { PREV_NONE, PREV_UNKNOWN } from './event.ts';
import type { KeyVersion } from './key-index.ts';
import { leaseKeyRow, leaseKeysFrom } from './lease-keys.ts';
import { PreviousVersions } from './previous-versions.ts';
import { visitKeyValue, RangeJob, type RangeQuery, type RangeResult } from './range.ts';
import type { Stage } from './stage.ts';
import type { Snapshot } from './snapshot.ts';
import { type TxnHost, WriteTxn } from './write-txn.ts';
import { type Work, workOf } from '../ports/job.ts';

/** Keys between two looks whether the slice is over. */
const KEYS_PER_STEP = 64;
const COUNT_ROWS_PER_STEP = 256;

export interface StagedHost extends TxnHost {
  readonly buffer: Stage;
  readonly counts: CountIndex;
  /** The transaction is over without a trace. */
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

  /** The first and the last key in order that it has changed; undefined where it has changed none. */
  get span(): { readonly first: Uint8Array; readonly last: Uint8Array } | undefined {
    return this.#first === undefined || this.#last === undefined ? undefined : { first: this.#first, last: this.#last };
  }

  protected override noteChange(key: Uint8Array, previous: KeyVersion | undefined): void {
    // What this transaction has written itself is no previous version to anybody else.
    if (previous?.main === this.revision) this.previous.add(PREV_UNKNOWN, 0);
    else this.previous.add(previous?.main ?? PREV_NONE, previous?.sub ?? 0);
    if (this.#last === undefined || compareBytes(key, this.#last) > 0) this.#last = key;
    if (this.#first === undefined || compareBytes(key, this.#first) < 0) this.#first = key;
  }

  override pin(): Snapshot {
    return this.#host.buffer.share();
  }

  /** As range, in slices. `borrower`: see RangeJob. */
  rangeWork(query: RangeQuery, visitor?: ValueVisitor): Work<RangeResult> {
    this.countRange();
    return workOf(new RangeJob(this, query, { visitor }), KEYS_PER_STEP);
  }

  /** As deleteRange, in slices. `borrower` gets the KeyValues that are deleted, in key order; that counts as a range, too. */
  *deleteRangeWork(key: Uint8Array, rangeEnd: Uint8Array, visitor?: ValueVisitor): Work<number> {
    if (visitor !== undefined) this.countRange();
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

  /** The keys attached to a lease, in key order, so many at a time. */
  *leaseKeys(lease: bigint): Generator<readonly Uint8Array[]> {
    for (let from: Uint8Array | undefined; ;) {
      const keys = leaseKeysFrom(this.reader, lease, from, KEYS_PER_STEP);
      if (keys.length > 0) yield keys;
      if (keys.length < KEYS_PER_STEP) return;
      from = keys.at(-1);
    }
  }

  /** The last part of the work: afterwards publish takes no time. */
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
