/**
 * The multi-version key-value store: every change makes a new revision, and reads at any revision not yet compacted see the
 * state as it was then. Synchronous; time, disk and network are elsewhere. All state is in the tables of the write buffer.
 */
import { assert, unreachable } from '../base/assert.ts';
import { etcdError } from '../base/etcd-error.ts';
import { type Job, WorkJob } from '../ports/job.ts';
import { CompactionJob } from './compaction.ts';
import { CountIndex, type Tail } from './count-index.ts';
import type { MvccEvent } from './event.ts';
import type { ValueVisitor } from './backend.ts';
import { type BackendHash, BackendHashJob } from './hash-backend.ts';
import { type CompactionHash, type HashKv, HashKvJob } from './hash-kv.ts';
import { type RangeTask, offloadRange } from './range-task.ts';
import { type HistorySlice, type RevisionPart, readHistory, readRevisionPart } from './history.ts';
import { type KeyVersion, decodePointer } from './key-index.ts';
import type { Layer } from './layer.ts';
import { leaseKeysFrom, leaseKeysWork, leaseSpan } from './lease-keys.ts';
import {
  CURRENT_REVISION,
  FINISHED_COMPACT_REV,
  SCHEDULED_COMPACT_REV,
  encodeMetaRevision,
  readMetaRevision,
} from './meta.ts';
import type { StoreObserver } from './observer.ts';
import { OperationTotals } from './operation-totals.ts';
import { type Part, wholeOf } from './parts.ts';
import type { PreviousVersions } from './previous-versions.ts';
import type { RangeQuery, RangeResult, RangeSource } from './range.ts';
import { RangeJob, rangeNow } from './range-job.ts';
import { RangeStream } from './range-stream.ts';
import { REVISION_MAX, revisionMain } from './revision.ts';
import { StagedTxn } from './staged-txn.ts';
import type { Snapshot } from './snapshot.ts';
import { kvAt, prevKvOf, versionAt } from './version-lookup.ts';
import { VersionLinks } from './version-links.ts';
import type { RunningChecksum } from './visitors.ts';
import type { WriteBuffer } from './write-buffer.ts';
import { type TxnHost, WriteTxn } from './write-txn.ts';

/** The revision of a store that nothing was written to. */
const FIRST_REVISION = 1;
/** The compact revision of a store that was never compacted. It is below 0 so that compacting at 0 is accepted once, as by etcd. */
const NEVER_COMPACTED = -1;

/** As many as etcd keeps. */
const COMPACTION_HASHES_MAX = 10;

export class MvccStore implements RangeSource {
  readonly buffer: WriteBuffer;
  /** Counts the operations of clients and log entries. */
  readonly totals = new OperationTotals();
  observer: StoreObserver | undefined;
  #currentRev = FIRST_REVISION;
  /** What the meta row says or will say after the next flush. */
  #storedRev = FIRST_REVISION;
  #compactRev = NEVER_COMPACTED;
  #finishedCompactRev = NEVER_COMPACTED;
  #counts: CountIndex;
  readonly #links = new VersionLinks();
  readonly #txnHost: TxnHost;
  #txn: WriteTxn | undefined;
  /** Whether a compaction job is under way: there is at most one. */
  #compacting = false;
  /** Whether the history since the previous compaction is complete: no interrupted compaction has deleted part of it. */
  #hashesNextCompaction = false;
  readonly #compactionHashes: CompactionHash[] = [];
  /** The previous versions of the last large write's keys, kept until its events have been read. */
  #previous: { readonly revision: number; readonly versions: PreviousVersions } | undefined;

  /** Opens the store that the buffer's backend holds; an empty backend is an empty store. */
  constructor(buffer: WriteBuffer) {
    this.buffer = buffer;
    this.#counts = this.#load();
    this.#txnHost = this.#makeTxnHost();
    buffer.onBeforeFlush(() => {
      this.#storeRevision();
      this.#counts.save(buffer);
    });
  }

  /** Call after WriteBuffer.restart. Not during a write transaction or a compaction job. */
  reload(): void {
    assert(this.#txn === undefined && !this.#compacting, 'the state is replaced while it is written to');
    this.#hashesNextCompaction = false;
    this.#compactionHashes.length = 0;
    this.#previous = undefined;
    this.#links.clear();
    this.#counts = this.#load();
    this.observer?.reset();
  }

  #load(): CountIndex {
    const { buffer } = this;
    this.#finishedCompactRev = readMetaRevision(buffer, FINISHED_COMPACT_REV) ?? NEVER_COMPACTED;
    const scheduled = readMetaRevision(buffer, SCHEDULED_COMPACT_REV) ?? NEVER_COMPACTED;
    this.#compactRev = Math.max(scheduled, this.#finishedCompactRev);
    const lastRow = buffer.last('rev');
    this.#storedRev = readMetaRevision(buffer, CURRENT_REVISION) ?? FIRST_REVISION;
    this.#currentRev = Math.max(
      this.#storedRev,
      lastRow === undefined ? FIRST_REVISION : revisionMain(lastRow.key),
      this.#compactRev,
    );
    return CountIndex.read(buffer, this.#currentRev);
  }

  /** The revision of the last write transaction that changed something; 1 at first. */
  get currentRev(): number {
    return this.#currentRev;
  }

  /** Reads below it are refused; -1 before the first compaction. */
  get compactRev(): number {
    return this.#compactRev;
  }

  /** The last compaction whose rows are all deleted; -1 before the first. Below compactRev while one is to be done. */
  get finishedCompactRev(): number {
    return this.#finishedCompactRev;
  }

  get reader(): WriteBuffer {
    return this.buffer;
  }

  /** Whether a write transaction is open. Between two events, that can only be a staged one. */
  get isWriting(): boolean {
    return this.#txn !== undefined;
  }

  /** How many keys are live now. */
  get keyCount(): number {
    return this.#counts.total;
  }

  /** How many keys are live, and about how many bytes they have together, without their values. */
  liveKeys(): { readonly count: number; readonly bytes: number } {
    return { count: this.#counts.total, bytes: this.#counts.keyBytes() };
  }

  /** See RangeSource; part of range. */
  countLive(start: Uint8Array, end: Uint8Array | undefined, revision: number): number | undefined {
    return this.#counts.count(this.buffer, start, end, revision);
  }

  tailLive(start: Uint8Array, end: Uint8Array | undefined, revision: number, keys: number): Tail | undefined {
    return this.#counts.tail(this.buffer, start, end, revision, keys);
  }

  pin(): Snapshot {
    return this.buffer.pin();
  }

  begin(): WriteTxn {
    assert(this.#txn === undefined, 'write transaction begun within another');
    this.#txn = new WriteTxn(this.#txnHost);
    return this.#txn;
  }

  /** Begins a write transaction that may take any time. Reads, flushes and compactions go on; other writes have to wait. */
  beginStaged(): StagedTxn {
    assert(this.#txn === undefined, 'write transaction begun within another');
    this.#counts.save(this.buffer);
    const counts = this.#counts.fork();
    const stage = this.buffer.stage();
    const txn: StagedTxn = new StagedTxn({
      buffer: stage,
      counts,
      links: this.#links,
      totals: this.totals,
      observer: this.observer,
      currentRev: this.#currentRev,
      compactRev: this.#compactRev,
      versionAt: () => unreachable('a staged transaction makes no events'),
      ended: (main) => {
        assert(main <= REVISION_MAX, 'the revision has passed the limit of 2^53 - 1');
        this.buffer.publish(stage);
        this.#counts = counts;
        this.#previous = { revision: main, versions: txn.previous };
        this.#txnHost.ended(main);
      },
      givenUp: () => {
        stage.close();
        this.#txn = undefined;
        if (txn.span === undefined) return;
        this.#links.clear();
        this.observer?.reset();
      },
    });
    this.#txn = txn;
    return txn;
  }

  /** Counts the live keys of [start, end) up to about `max`, with bounded work: see CountIndex.countUpTo. */
  countUpTo(start: Uint8Array, end: Uint8Array | undefined, max: number): number {
    return this.#counts.countUpTo(this.buffer, start, end, max);
  }

  /** Whether more than `count` keys are live in [start, end): see CountIndex.isAbove. */
  isAbove(start: Uint8Array, end: Uint8Array | undefined, count: number): boolean {
    return this.#counts.isAbove(start, end, count);
  }

  /**
   * Throws Compacted or FutureRev. Only for ranges known to be small. For the others, and for `visitor`, see rangeJob.
   */
  range(query: RangeQuery, visitor?: ValueVisitor): RangeResult {
    this.totals.ranges++;
    return rangeNow(this, query, visitor);
  }

  /** Everything but the value of a live key, at less cost than a range; counts as one. */
  versionOf(key: Uint8Array): KeyVersion | undefined {
    this.totals.ranges++;
    const row = this.buffer.get('cur', key);
    return row === undefined ? undefined : decodePointer(row);
  }

  /**
   * Reads a range in slices. The first step fixes the revision, and may throw Compacted or FutureRev. If `visitor` is
   * given, it gets the KeyValues one by one, and the result has none. For `parts` see RangeOptions.
   */
  rangeJob(query: RangeQuery, visitor?: ValueVisitor, parts?: readonly Part[]): RangeJob {
    this.totals.ranges++;
    return new RangeJob(this, query, { visitor, parts });
  }

  /** As rangeJob, but as a task for a worker thread. undefined if too much of the range is unflushed. */
  offloadRange(query: RangeQuery, parts?: readonly Part[]): RangeTask | undefined {
    const range = offloadRange(this, query, parts ?? wholeOf(query));
    if (range !== undefined) this.totals.ranges++;
    return range;
  }

  /** See OffloadingStore. */
  get layers(): readonly Layer[] {
    return this.buffer.layers;
  }

  /** A range to be read in chunks, for a query without order and filters. */
  rangeStream(query: RangeQuery, chunkBytes: number, parts?: readonly Part[]): RangeStream {
    this.totals.ranges++;
    return new RangeStream(this, query, chunkBytes, parts ?? wholeOf(query));
  }

  /** For this method and the next two, see version-lookup.ts. */
  kvAt(main: number, sub: number): Uint8Array | undefined {
    return kvAt(this.buffer, main, sub);
  }

  versionAt(key: Uint8Array, revision: number): KeyVersion | undefined {
    return versionAt(this.buffer, key, revision);
  }

  prevKv(event: MvccEvent): Uint8Array | undefined {
    return prevKvOf(this.buffer, this.#compactRev, event);
  }

  /** The keys attached to a lease, in key order; the first `keysMax` of them. */
  keysOf(lease: bigint, keysMax = Infinity): Uint8Array[] {
    return leaseKeysFrom(this.buffer, lease, undefined, keysMax);
  }

  /** The first and the last key in order that is attached to a lease; undefined where none is. */
  spanOf(lease: bigint): { readonly first: Uint8Array; readonly last: Uint8Array } | undefined {
    return leaseSpan(this.buffer, lease);
  }

  /** All keys attached to a lease, in key order, read in slices from the state at the first step. */
  leaseKeysJob(lease: bigint): Job<Uint8Array[]> {
    return new WorkJob(leaseKeysWork(() => this.pin(), lease));
  }

  /**
   * Accepts a compaction: reads below `revision` are refused from now on. Throws Compacted or FutureRev. The rows are
   * deleted by compactionJob.
   */
  compact(revision: number): void {
    if (revision <= this.#compactRev) throw etcdError('Compacted');
    if (revision > this.#currentRev) throw etcdError('FutureRev');
    this.#hashesNextCompaction = this.#finishedCompactRev === this.#compactRev;
    this.#compactRev = revision;
    this.buffer.put('meta', SCHEDULED_COMPACT_REV, encodeMetaRevision(revision));
  }

  /**
   * Returns a job that deletes the rows of the last accepted compaction; its result is the compact revision. undefined
   * if there is nothing to do or a job is already running. Call again when a job ends and after opening the store,
   * because a compaction may have been accepted meanwhile or left unfinished. The deletes accumulate in the write
   * buffer, so flush as the job runs. With `wantsHash`, the job first reads the entire store for compactionHashes.
   */
  compactionJob(wantsHash = true, checksum?: RunningChecksum): CompactionJob | undefined {
    if (this.#compacting || this.#finishedCompactRev === this.#compactRev) return undefined;
    this.#compacting = true;
    const hashes = wantsHash && this.#hashesNextCompaction;
    this.#hashesNextCompaction = false;
    return new CompactionJob(this.buffer, {
      from: this.#finishedCompactRev,
      to: this.#compactRev,
      hashes,
      checksum,
      links: this.#links,
      onDeleted: (histRow, valueBytes) => this.observer?.compacted(histRow, valueBytes),
      onFinished: (revision, hash, deletedRows) => {
        this.totals.compactedRows += deletedRows;
        this.#finishedCompactRev = revision;
        if (hash !== undefined) this.#compactionHashes.push(hash);
        if (this.#compactionHashes.length > COMPACTION_HASHES_MAX) this.#compactionHashes.shift();
      },
      onClose: () => {
        this.#compacting = false;
      },
    });
  }

  /** The hashes that the last compactions of this process made, oldest first, for members to compare. */
  get compactionHashes(): readonly CompactionHash[] {
    return this.#compactionHashes;
  }

  /**
   * HashKV at a revision (0: the current one), in slices. The first step may throw Compacted or FutureRev. As in etcd,
   * a revision in compactionHashes yields the stored hash, with the compact revision of that time.
   */
  hashKvJob(revision: number): Job<HashKv> {
    return new HashKvJob(this, revision, this.#compactionHashes);
  }

  /** The checksum of the whole database, in slices. */
  hashJob(): Job<BackendHash> {
    return new BackendHashJob(this);
  }

  /**
   * The changes from main revision `fromRevision` on, about `rowsMax` of them or `bytesMax` bytes, in whole main revisions of no more
   * than `revisionRowsMax` each. Throws Compacted below the compact revision.
   */
  history(fromRevision: number, rowsMax: number, bytesMax?: number, revisionRowsMax?: number): HistorySlice {
    return readHistory(this, fromRevision, { rowsMax, bytesMax, revisionRowsMax });
  }

  /** Some changes of one revision that is too large for history(). */
  historyPart(revision: number, fromSub: number, rowsMax: number): RevisionPart {
    if (revision < this.#compactRev) throw etcdError('Compacted');
    const previous = this.#previous?.revision === revision ? this.#previous.versions : undefined;
    const part = readRevisionPart(this.buffer, revision, fromSub, rowsMax, previous);
    if (previous !== undefined && part.nextSub === undefined) this.#previous = undefined;
    return part;
  }

  #makeTxnHost(): TxnHost {
    // oxlint-disable-next-line typescript/no-this-alias, unicorn/no-this-assignment
    const store = this;
    return {
      buffer: this.buffer,
      links: this.#links,
      totals: this.totals,
      get observer() {
        return store.observer;
      },
      get counts() {
        return store.#counts;
      },
      get currentRev() {
        return store.#currentRev;
      },
      get compactRev() {
        return store.#compactRev;
      },
      versionAt: (key, revision) => this.versionAt(key, revision),
      ended: (main) => {
        this.#txn = undefined;
        this.#currentRev = main;
      },
    };
  }

  #storeRevision(): void {
    if (this.#storedRev === this.#currentRev) return;
    this.#storedRev = this.#currentRev;
    this.buffer.put('meta', CURRENT_REVISION, encodeMetaRevision(this.#currentRev));
  }
}
