/**
 * Deletes the rows that a compaction makes unreachable, in slices. compaction-scan.ts finds them. The job is idempotent,
 * and starts over after a crash.
 */
import { assert } from '../base/assert.ts';
import { EMPTY, equalBytes } from '../base/bytes.ts';
import type { Job } from '../ports/job.ts';
import { type CompactionScan, type DeadVersion, scanCompaction } from './compaction-scan.ts';
import { histMain, histSub } from './key-index.ts';
import type { CompactionHash } from './hash-kv.ts';
import { RevisionHasher } from './revision-hasher.ts';
import { FINISHED_COMPACT_REV, encodeMetaRevision } from './meta.ts';
import { encodeRevision } from './revision.ts';
import type { VersionLinks } from './version-links.ts';
import type { RunningChecksum } from './visitors.ts';
import type { WriteBuffer } from './write-buffer.ts';

export interface CompactionPlan extends Omit<CompactionScan, 'position'> {
  readonly links: VersionLinks;
  /**
   * Whether to hash the history between `from` and `to` before deleting it. Valid only if that history is still
   * complete.
   */
  readonly hashes: boolean;
  /** A faster implementation than the core's own. */
  readonly checksum?: RunningChecksum | undefined;
  /** Called for each deleted version or tombstone, with its key in `hist`. */
  readonly onDeleted: (histRow: Uint8Array, valueBytes: number) => void;
  /** Called once all dead rows are deleted, before the job's last step returns. */
  readonly onFinished: (revision: number, hash: CompactionHash | undefined, deletedRows: number) => void;
  readonly onClose: () => void;
}

/**
 * How many more bytes of live rows the next commit may have to copy. Deleting a row rewrites its block, or else the next
 * one, and the former pages become reusable only later. A compaction therefore needs space before it frees any.
 */
export interface RewriteBudget {
  leftBytes: number;
}

/** A block of several rows is at most this large, and usually holds at most this many. */
const BLOCK_BYTES = 32 * 1024;
const BLOCK_ROWS = 16;

/** Its result is the revision compacted at. The deletes go through the write buffer, and count for its `bytes`. */
export class CompactionJob implements Job<number> {
  readonly #buffer: WriteBuffer;
  readonly #plan: CompactionPlan;
  readonly #hasher: RevisionHasher | undefined;
  /** Every row of `rev` before this is scanned. */
  #position: Uint8Array;
  #finished = false;
  /** Versions and tombstones. */
  #deletedRows = 0;
  /** The row of `rev` that was last charged to a budget. */
  #charged: { readonly key: Uint8Array; readonly bytes: number; readonly budget: RewriteBudget } | undefined;

  constructor(buffer: WriteBuffer, plan: CompactionPlan) {
    this.#buffer = buffer;
    this.#plan = plan;
    this.#position = encodeRevision(Math.max(plan.from, 0), 0);
    const { from: compactRevision, to: hashRevision, checksum } = plan;
    if (plan.hashes)
      this.#hasher = new RevisionHasher({ hashRevision, compactRevision }, { tombstonesAreKept: true, checksum });
  }

  /** Ends early once the `budget` is used up. */
  step(units: number, budget?: RewriteBudget): boolean {
    if (this.#finished) return true;
    if (this.#hasher !== undefined && !this.#hasher.done) {
      this.#hasher.work(this.#buffer, units);
      return false;
    }
    if (budget === undefined) this.#scan(units);
    else for (let left = units; left > 0 && budget.leftBytes > 0 && !this.#finished; left--) this.#scan(1, budget);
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

  #scan(rows: number, budget?: RewriteBudget): void {
    const { from, to, links } = this.#plan;
    const { dead, next } = scanCompaction(this.#buffer, { from, to, position: this.#position }, rows, links);
    for (const version of dead) this.#delete(version, budget);
    if (next === undefined) this.#finish();
    else this.#position = next;
  }

  /** Charges the block of the row that follows a deleted one, and refunds it if that row is deleted next. */
  #charge(budget: RewriteBudget, deleted: Uint8Array): void {
    const charged = this.#charged;
    if (charged?.budget === budget && equalBytes(charged.key, deleted)) budget.leftBytes += charged.bytes;
    const rows = this.#buffer.cursor('rev');
    const hasNext = rows.seek(deleted);
    const rowBytes = hasNext ? rows.valueBytes() : 0;
    const bytes = Math.max(rowBytes, Math.min(BLOCK_BYTES, BLOCK_ROWS * rowBytes));
    this.#charged = { key: hasNext ? rows.key : EMPTY, bytes, budget };
    budget.leftBytes -= bytes;
    rows.close();
  }

  #delete({ histKey, isTombstone, valueBytes }: DeadVersion, budget: RewriteBudget | undefined): void {
    const key = encodeRevision(histMain(histKey), histSub(histKey), isTombstone);
    this.#buffer.delete('rev', key);
    if (budget !== undefined) this.#charge(budget, key);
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
