/**
 * Deletes the rows that a compaction makes unreachable, in slices. At compact revision c, a key keeps all versions
 * after c, and its newest version at or before c unless that is a tombstone older than c (etcd-behaviour §2.6).
 *
 * Only the rows written since the previous compaction need to be scanned. A dead one is deleted when the scan reaches
 * it, so that neighbouring rows go in the same commit and their block is rewritten once. An older version is deleted
 * with the first scanned row of its key. The job is idempotent, and starts over after a crash.
 */
import { assert } from '../base/assert.ts';
import type { Job } from '../ports/job.ts';
import type { ValueVisitor, Cursor } from './backend.ts';
import { HistValue, histMain, histSameKey, histSub } from './key-index.ts';
import { KeyValueHead } from './key-value.ts';
import type { CompactionHash } from './hash-kv.ts';
import { RevisionHasher } from './revision-hasher.ts';
import { FINISHED_COMPACT_REV, encodeMetaRevision } from './meta.ts';
import { encodeRevision } from './revision.ts';
import { RowVersion } from './row-version.ts';
import type { WriteBuffer } from './write-buffer.ts';

export interface CompactionPlan {
  /**
   * The revision of the last finished compaction, or -1. Its rows are scanned again, because its tombstones die only
   * now.
   */
  readonly from: number;
  /** The revision to compact at. */
  readonly to: number;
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

interface DeadVersion {
  readonly revKey: Uint8Array;
  readonly histKey: Uint8Array;
  readonly valueBytes: number;
}

/** Finds the length of the user's value in a row of table `rev`, without a copy of the row. */
class ValueLength implements ValueVisitor {
  readonly #head = new KeyValueHead();

  take(bytes: Uint8Array, start: number, end: number): void {
    this.#head.read(bytes, start, end);
  }

  of(row: Cursor): number {
    row.visitValue(this);
    return this.#head.valueEnd - this.#head.valueStart;
  }
}

/** Its result is the revision compacted at. The deletes go through the write buffer, and count for its `bytes`. */
export class CompactionJob implements Job<number> {
  readonly #buffer: WriteBuffer;
  readonly #plan: CompactionPlan;
  readonly #hasher: RevisionHasher | undefined;
  /** Every row of `rev` before this is done. */
  #position: Uint8Array;
  #finished = false;
  readonly #version = new RowVersion();
  readonly #kind = new HistValue();
  readonly #valueLength = new ValueLength();
  /** Versions and tombstones. */
  #deletedRows = 0;

  constructor(buffer: WriteBuffer, plan: CompactionPlan) {
    this.#buffer = buffer;
    this.#plan = plan;
    this.#position = encodeRevision(Math.max(plan.from, 0), 0);
    const { from: compactRevision, to: hashRevision } = plan;
    if (plan.hashes) this.#hasher = new RevisionHasher({ hashRevision, compactRevision }, { tombstonesAreKept: true });
  }

  step(units: number): boolean {
    if (this.#finished) return true;
    if (this.#hasher !== undefined && !this.#hasher.done) {
      this.#hasher.work(this.#buffer, units);
      return false;
    }
    const dead: DeadVersion[] = [];
    const atEnd = this.#collect(units, dead);
    // Delete only after the scan, because a write to the buffer invalidates its cursors.
    for (const version of dead) {
      this.#buffer.delete('rev', version.revKey);
      this.#buffer.delete('hist', version.histKey);
      this.#plan.onDeleted(version.histKey, version.valueBytes);
    }
    this.#deletedRows += dead.length;
    if (atEnd) this.#finish();
    return this.#finished;
  }

  result(): number {
    assert(this.#finished, 'result of an unfinished compaction');
    return this.#plan.to;
  }

  close(): void {
    this.#plan.onClose();
  }

  /** Scans up to `units` rows. Returns true when none are left. */
  #collect(units: number, dead: DeadVersion[]): boolean {
    const rows = this.#buffer.cursor('rev');
    const history = this.#buffer.cursor('hist');
    const version = this.#version;
    let more = rows.seek(this.#position);
    for (let done = 0; more && done < units; done++) {
      rows.visitKey(version);
      more = version.main <= this.#plan.to;
      if (!more) break;
      this.#collectRow(rows, history, dead);
      more = rows.next();
    }
    if (more) this.#position = rows.key;
    rows.close();
    history.close();
    return !more;
  }

  /** Collects the current row of `rows` if it is dead, and an older version that it replaces. Its revision is in #version. */
  #collectRow(rows: Cursor, history: Cursor, dead: DeadVersion[]): void {
    const version = this.#version;
    const { from, to } = this.#plan;
    const newest = version.at(rows, to);
    assert(history.seek(newest), 'a revision is missing from the index', { main: version.main, sub: version.sub });
    const isNewest = histMain(history.key) === version.main && histSub(history.key) === version.sub;
    if (!isNewest || (version.isTombstone && version.main < to))
      dead.push({ revKey: rows.key, histKey: version.own(rows), valueBytes: this.#valueLength.of(rows) });
    if (!(isNewest ? history.next() : history.seek(version.before(rows)))) return;
    const row = history.key;
    if (!histSameKey(row, newest) || histMain(row) >= from) return;
    history.visitValue(this.#kind);
    const { isTombstone, valueBytes } = this.#kind;
    dead.push({ revKey: encodeRevision(histMain(row), histSub(row), isTombstone), histKey: row, valueBytes });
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
