import { assert } from '../base/assert.ts';
import { EMPTY, equalBytes, successor } from '../base/bytes.ts';
import type { ValueVisitor, Table } from './backend.ts';
import type { CountIndex, Tail } from './count-index.ts';
import { DELETE, type MvccEvent, PREV_NONE, PUT } from './event.ts';
import { type KeyVersion, POINTERS, encodeHist, encodeHistTombstone, encodePointer, histKey } from './key-index.ts';
import { encodeDeleted, encodeKeyValue, encodeTombstone, keyOf } from './key-value.ts';
import { leaseKeyRow } from './lease-keys.ts';
import { END, liveScan, scanEnd } from './live-scan.ts';
import { type RangeQuery, type RangeResult, type RangeSource, fetchKeyValue, visitKeyValue } from './range.ts';
import { rangeNow } from './range-job.ts';
import type { StoreObserver } from './observer.ts';
import type { OperationTally, OperationTotals } from './operation-totals.ts';
import { encodeRevision } from './revision.ts';
import { ROWS } from './row-bytes.ts';
import type { ScanReader } from './overlay.ts';
import type { Snapshot } from './snapshot.ts';
import type { VersionLinks } from './version-links.ts';

type Writable<T> = { -readonly [K in keyof T]: T[K] };

/** Where a write transaction reads, and puts its changes: the write buffer, or a stage above it. */
export interface TxnBuffer extends ScanReader {
  put(table: Table, key: Uint8Array, value: Uint8Array): void;
  delete(table: Table, key: Uint8Array): void;
}

/** What a write transaction needs of the store. */
export interface TxnHost {
  readonly buffer: TxnBuffer;
  readonly currentRev: number;
  readonly compactRev: number;
  readonly counts: CountIndex;
  readonly links: VersionLinks;
  readonly totals: OperationTotals;
  readonly observer: StoreObserver | undefined;
  /** The newest version of `key` with main revision at most `revision`; undefined if there is none or it is a tombstone. */
  versionAt(key: Uint8Array, revision: number): KeyVersion | undefined;
  /** The transaction is over; `main` is the current revision from now on. */
  ended(main: number): void;
}

export interface DeletedKeys {
  readonly deleted: number;
  readonly last: Uint8Array | undefined;
  readonly next: Uint8Array | undefined;
}

/**
 * A write transaction. Only one is open at a time, and it runs synchronously (StagedTxn is the exception). Its reads
 * see its own writes. There is no rollback, so the caller checks everything that could fail before the first write.
 */
export class WriteTxn implements RangeSource {
  readonly #host: TxnHost;
  readonly #begin: number;
  readonly compactRev: number;
  /** The events for watchers; undefined if watchers read them from history. */
  readonly #events: MvccEvent[] | undefined;
  #changes = 0;
  #ended = false;
  #replacedBytes = 0;
  /** The last lookup, until the next change. A guarded update looks its key up for the comparison and for the put. */
  #found: { readonly key: Uint8Array; readonly version: KeyVersion | undefined } | undefined;
  readonly #tally: Writable<OperationTally> = { ranges: 0, puts: 0, deletes: 0, putBytes: 0, versionSum: 0 };

  constructor(host: TxnHost, makesEvents = true) {
    this.#host = host;
    this.#events = makesEvents ? [] : undefined;
    this.#begin = host.currentRev;
    this.compactRev = host.compactRev;
  }

  get reader(): ScanReader {
    return this.#host.buffer;
  }

  /** The revision that reads see and response headers report. It is one higher once the transaction has written. */
  get revision(): number {
    return this.#changes === 0 ? this.#begin : this.#begin + 1;
  }

  /** The size of the values that it has put, replaced and deleted. A watcher with prev_kv gets them all. */
  get changedBytes(): number {
    return this.#tally.putBytes + this.#replacedBytes;
  }

  get currentRev(): number {
    return this.revision;
  }

  pin(): Snapshot {
    throw new Error('a range in a write transaction does not yield');
  }

  countLive(start: Uint8Array, end: Uint8Array | undefined, revision: number): number | undefined {
    return this.#host.counts.count(this.#host.buffer, start, end, revision);
  }

  tailLive(start: Uint8Array, end: Uint8Array | undefined, revision: number, keys: number): Tail | undefined {
    return this.#host.counts.tail(this.#host.buffer, start, end, revision, keys);
  }

  /** The encoded KeyValue of a live key. */
  get(key: Uint8Array): Uint8Array | undefined {
    const version = this.versionOf(key);
    return version === undefined ? undefined : fetchKeyValue(this.#host.buffer, version);
  }

  /** Everything but the value of a live key, at less cost than get. */
  getVersion(key: Uint8Array): KeyVersion | undefined {
    if (this.#found === undefined || !equalBytes(this.#found.key, key)) {
      this.#found = { key, version: POINTERS.find(this.#host.buffer, key) };
    }
    return this.#found.version;
  }

  /** As getVersion, but counted as a range in the metrics. */
  versionOf(key: Uint8Array): KeyVersion | undefined {
    this.#tally.ranges++;
    return this.getVersion(key);
  }

  /** Throws Compacted or FutureRev, as Range does. */
  range(query: RangeQuery): RangeResult {
    this.#tally.ranges++;
    return rangeNow(this, query);
  }

  /** Copies `key` and `value`. The lease is taken as given: whether it exists is for the caller to check. */
  put(key: Uint8Array, value: Uint8Array, lease: bigint): void {
    this.#assertOpen();
    this.#tally.puts++;
    this.#tally.putBytes += key.length + value.length;
    assert(key.length > 0, 'put of the empty key');
    const { buffer } = this.#host;
    const ownKey = ROWS.copyOf(key);
    const previous = this.getVersion(ownKey);
    const main = this.#begin + 1;
    const sub = this.#beginChange(previous);
    const createRevision = previous?.createRevision ?? main;
    const version = {
      main,
      sub,
      createRevision,
      version: (previous?.version ?? 0) + 1,
      valueBytes: value.length,
      lease,
    };
    this.#tally.versionSum =
      (this.#tally.versionSum + Math.imul(createRevision, 31) + version.version + value.length) | 0;
    const kv = encodeKeyValue(key, createRevision, main, version.version, value, lease);
    buffer.put('cur', ownKey, encodePointer(version));
    buffer.put('rev', encodeRevision(main, sub), kv);
    buffer.put('hist', histKey(ownKey, main, sub), encodeHist(version));
    if (previous === undefined) this.#host.counts.add(buffer, ownKey, main);
    this.#host.observer?.put(ownKey, version, previous);
    const previousLease = previous?.lease ?? 0n;
    if (previousLease !== lease) {
      if (previousLease !== 0n) buffer.delete('leaseKeys', leaseKeyRow(previousLease, ownKey));
      if (lease !== 0n) buffer.put('leaseKeys', leaseKeyRow(lease, ownKey), EMPTY);
    }
    if (this.#events === undefined) return this.noteChange(ownKey, previous);
    const { prevMain, prevSub } = this.#before(ownKey, createRevision === main ? undefined : previous);
    this.#events.push({ type: PUT, key: ownKey, main, sub, kv, createRevision, prevMain, prevSub });
  }

  /** Deletes the keys of an interval, in key order, and returns how many there were. */
  deleteRange(key: Uint8Array, rangeEnd: Uint8Array): number {
    this.countDelete();
    if (rangeEnd.length === 0) {
      const version = this.getVersion(key);
      if (version === undefined) return 0;
      this.#delete(key, version);
      return 1;
    }
    return this.deleteSome(key, scanEnd(key, rangeEnd), Infinity).deleted;
  }

  /**
   * Deletes the first `keysMax` keys of [start, end). `next` is the key to continue at, or undefined if none is left.
   * `visitor` gets each KeyValue before it is deleted.
   */
  protected deleteSome(
    start: Uint8Array,
    end: Uint8Array | undefined,
    keysMax: number,
    visitor?: ValueVisitor,
  ): DeletedKeys {
    const found: { key: Uint8Array; version: KeyVersion }[] = [];
    const scan = liveScan(this.#host.buffer, start, end, this.revision, this.revision);
    while (found.length < keysMax && scan.advance() !== END) found.push({ key: scan.key, version: scan.version() });
    scan.close();
    if (visitor !== undefined) {
      for (const { version } of found) visitKeyValue(this.#host.buffer, version, visitor);
    }
    for (const { key, version } of found) this.#delete(key, version);
    const last = found.at(-1);
    const next = found.length < keysMax || last === undefined ? undefined : successor(last.key);
    return { deleted: found.length, last: last?.key, next };
  }

  /** Counts a range that is read in slices. */
  countRange(): void {
    this.#tally.ranges++;
  }

  /**
   * Deletes these keys, which must be sorted and live. Adjacent keys are found without a seek.
   *
   * Returns the first key of the final run, a run being keys with no other live key between them. Returns undefined if
   * that run extends back to `previous`, the key that was deleted before these.
   */
  protected deleteKeys(keys: readonly Uint8Array[], previous: Uint8Array | undefined): Uint8Array | undefined {
    this.#assertOpen();
    this.#tally.deletes += keys.length;
    const versions: KeyVersion[] = [];
    let runStart: Uint8Array | undefined;
    const cursor = this.#host.buffer.cursor('cur');
    let found = previous !== undefined && cursor.seek(successor(previous));
    for (const key of keys) {
      if (!found || cursor.compareKey(key) !== 0) {
        assert(cursor.seek(key) && equalBytes(cursor.key, key), 'a key to delete is not there');
        runStart = key;
      }
      versions.push(POINTERS.read(cursor));
      found = cursor.next();
    }
    cursor.close();
    for (const [at, key] of keys.entries()) this.#delete(key, versions[at] as KeyVersion);
    return runStart;
  }

  protected countDelete(): void {
    this.#assertOpen();
    this.#tally.deletes++;
  }

  /** Counts the reads so far, which are a txn's comparisons and checks, as a separate transaction in the metrics. */
  endReads(): void {
    this.#host.totals.addReads(this.#tally.ranges);
    this.#tally.ranges = 0;
  }

  /** Makes the changes the store's current state and returns them in order. */
  end(): readonly MvccEvent[] {
    this.addTally();
    this.#host.ended(this.revision);
    return this.#events ?? [];
  }

  /**
   * Called for each change if no events are created. It may keep `key`. `previous` may be a version of this
   * transaction.
   */
  protected noteChange(_key: Uint8Array, _previous: KeyVersion | undefined): void {}

  /** Ends the transaction, committed or aborted, and adds its operations to the totals. */
  protected addTally(): void {
    this.#assertOpen();
    this.#ended = true;
    this.#host.totals.add(this.#tally);
  }

  /** Returns the change's sub revision. */
  #beginChange(previous: KeyVersion | undefined): number {
    this.#found = undefined;
    this.#replacedBytes += previous?.valueBytes ?? 0;
    this.#host.links.add(this.#begin + 1, this.#changes, previous);
    return this.#changes++;
  }

  #delete(key: Uint8Array, previous: KeyVersion): void {
    const { buffer } = this.#host;
    const main = this.#begin + 1;
    const sub = this.#beginChange(previous);
    const row = encodeTombstone(key);
    const ownKey = keyOf(row);
    buffer.put('rev', encodeRevision(main, sub, true), row);
    buffer.delete('cur', ownKey);
    buffer.put('hist', histKey(ownKey, main, sub), encodeHistTombstone());
    this.#host.counts.remove(ownKey, main);
    this.#host.observer?.delete(ownKey, previous);
    if (previous.lease !== 0n) buffer.delete('leaseKeys', leaseKeyRow(previous.lease, ownKey));
    if (this.#events === undefined) return this.noteChange(ownKey, previous);
    const kv = encodeDeleted(ownKey, main);
    const { prevMain, prevSub } = this.#before(ownKey, previous);
    this.#events.push({ type: DELETE, key: ownKey, main, sub, kv, createRevision: 0, prevMain, prevSub });
  }

  /** What watchers call the previous version: the one live before this transaction. */
  #before(key: Uint8Array, previous: KeyVersion | undefined): { prevMain: number; prevSub: number } {
    const before =
      previous !== undefined && previous.main > this.#begin ? this.#host.versionAt(key, this.#begin) : previous;
    return before === undefined ? { prevMain: PREV_NONE, prevSub: 0 } : { prevMain: before.main, prevSub: before.sub };
  }

  #assertOpen(): void {
    assert(!this.#ended, 'write transaction used after its end');
  }
}
