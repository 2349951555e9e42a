/**
 * Deletes the rows that a compaction makes unreachable, in slices. compaction-scan.ts finds them. The job is idempotent,
 * and starts over after a crash.
 */
import { assert } from '../base/assert.ts';
import { Queue } from '../base/queue.ts';
import type { Job } from '../ports/job.ts';
import { type CompactionScan, type DeadVersion, type ScanResult, scanCompaction } from './compaction-scan.ts';
import { histMain, histSub } from './key-index.ts';
import type { CompactionHash } from './hash-kv.ts';
import { RevisionHasher } from './revision-hasher.ts';
import { FINISHED_COMPACT_REV, encodeMetaRevision } from './meta.ts';
import { encodeRevision } from './revision.ts';
import type { VersionLinks } from './version-links.ts';
import type { WriteBuffer } from './write-buffer.ts';

/**
 * Starts a scan of the backend's newest commit on another thread, and returns whether it has. It calls `onResult` later,
 * without a result if it has failed.
 */
export type BackgroundScanner = (scan: CompactionScan, onResult: (result: ScanResult | undefined) => void) => boolean;

export interface CompactionPlan extends Omit<CompactionScan, 'position'> {
  readonly scanner?: BackgroundScanner | undefined;
  readonly links: VersionLinks;
  /**
   * Whether to hash the history between `from` and `to` before deleting it. Valid only if that history is still
   * complete.
   */
  readonly hashes: boolean;
  /** Called for each deleted version or tombstone, with its key in `hist`. */
  readonly onDeleted: (histRow: Uint8Array, valueBytes: number) => void;
  /** Called once all dead rows are deleted, before the job's last step returns. */
  readonly onFinished: (revision: number, hash: CompactionHash | undefined, deletedRows: number) => void;
  readonly onClose: () => void;
}

/** Its result is the revision compacted at. The deletes go through the write buffer, and count for its `bytes`. */
export class CompactionJob implements Job<number> {
  readonly #buffer: WriteBuffer;
  readonly #plan: CompactionPlan;
  readonly #hasher: RevisionHasher | undefined;
  /** Every row of `rev` before this is scanned. undefined: all are. */
  #position: Uint8Array | undefined;
  /** Found and not deleted yet. */
  readonly #dead = new Queue<DeadVersion>();
  /** From this count of flushes on, the backend has all that preceded the job. Infinity once the scanner has failed. */
  #scannableAtFlush: number;
  #isScanning = false;
  #finished = false;
  /** Versions and tombstones. */
  #deletedRows = 0;

  constructor(buffer: WriteBuffer, plan: CompactionPlan) {
    this.#buffer = buffer;
    this.#plan = plan;
    this.#position = encodeRevision(Math.max(plan.from, 0), 0);
    this.#scannableAtFlush = buffer.flushes + (buffer.flushing ? 2 : 1);
    const { from: compactRevision, to: hashRevision } = plan;
    if (plan.hashes) this.#hasher = new RevisionHasher({ hashRevision, compactRevision }, { tombstonesAreKept: true });
  }

  /** Whether the job waits for its scanner. */
  get isBlocked(): boolean {
    return this.#isScanning;
  }

  step(units: number): boolean {
    if (this.#finished) return true;
    if (this.#hasher !== undefined && !this.#hasher.done) {
      this.#hasher.work(this.#buffer, units);
      return false;
    }
    if (this.#dead.size === 0 && !this.#isScanning && this.#position !== undefined) this.#scan(this.#position, units);
    // A scanned row yields at most two versions.
    for (let left = 2 * units; left > 0 && this.#dead.size > 0; left--) this.#delete(this.#dead.shift() as DeadVersion);
    if (this.#position === undefined && this.#dead.size === 0) this.#finish();
    return this.#finished;
  }

  result(): number {
    assert(this.#finished, 'result of an unfinished compaction');
    return this.#plan.to;
  }

  close(): void {
    // The links of an unfinished job lead to versions that it has deleted, and the next job would count them again.
    if (this.#finished) this.#plan.links.dropBefore(this.#plan.to);
    else this.#plan.links.clear();
    this.#plan.onClose();
  }

  #scan(position: Uint8Array, units: number): void {
    const { from, to, scanner, links } = this.#plan;
    const scan = { from, to, position };
    this.#isScanning = this.#buffer.flushes >= this.#scannableAtFlush && scanner?.(scan, this.#scanned) === true;
    if (!this.#isScanning) this.#scanned(scanCompaction(this.#buffer, scan, units, links));
  }

  /** Only step() deletes, so a result that arrives after close() cannot reach a database that was installed since. */
  readonly #scanned = (result: ScanResult | undefined): void => {
    this.#isScanning = false;
    if (result === undefined) {
      this.#scannableAtFlush = Infinity;
      return;
    }
    for (const version of result.dead) this.#dead.push(version);
    this.#position = result.next;
  };

  #delete({ histKey, isTombstone, valueBytes }: DeadVersion): void {
    this.#buffer.delete('rev', encodeRevision(histMain(histKey), histSub(histKey), isTombstone));
    this.#buffer.delete('hist', histKey);
    this.#plan.onDeleted(histKey, valueBytes);
    this.#deletedRows++;
  }

  #finish(): void {
    this.#finished = true;
    this.#buffer.put('meta', FINISHED_COMPACT_REV, encodeMetaRevision(this.#plan.to));
    const { from: compactRevision, to: hashRevision } = this.#plan;
    const hasher = this.#hasher;
    const hash = hasher && { hash: hasher.hash, twin: hasher.twin, hashRevision, compactRevision };
    this.#plan.onFinished(this.#plan.to, hash, this.#deletedRows);
  }
}
