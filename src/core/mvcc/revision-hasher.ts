/** The scan of table `rev` that computes HashKV. See etcd-behaviour §2.11. */
import { assert } from '../base/assert.ts';
import { utf8Encode } from '../base/utf8.ts';
import type { Cursor, RowVisitor } from './backend.ts';
import { Checksum, hashRow, type RunningChecksum } from './visitors.ts';
import { histMain, histSameKey, histSub } from './key-index.ts';
import { END, LIVE, type LiveScan, liveScan } from './live-scan.ts';
import type { ScanReader } from './overlay.ts';
import { ReplacedVersions } from './replaced-versions.ts';
import { encodeRevision, revisionIsTombstone, revisionMain } from './revision.ts';
import { RowVersion } from './row-version.ts';

const BUCKET = utf8Encode('key');
const FIRST_KEY = new Uint8Array([0]);
/** One search in table `hist` takes as long as scanning this many of its rows. */
const ROWS_PER_SEARCH = 8;

/** What is hashed: the rows of revisions up to hashRevision, those at or before compactRevision only if they are kept. */
export interface HashBounds {
  readonly hashRevision: number;
  readonly compactRevision: number;
}

export interface HasherOptions {
  readonly tombstonesAreKept: boolean;
  /** Must not have received any bytes yet. */
  readonly checksum?: RunningChecksum | undefined;
}

/**
 * A row at or before the compact revision is hashed only if a compaction at the hashed revision would keep it as a live
 * version. If such a compaction would keep nothing at all, etcd skips this rule, and hashes all rows that the last
 * compaction left, except tombstones. Rows that an unfinished compaction will delete are never hashed.
 *
 * Each call of work() may use a different reader, as long as all readers agree on the rows that are hashed.
 */
export class RevisionHasher {
  readonly #bounds: HashBounds;
  /** Whether a tombstone that a compaction at the hashed revision keeps counts as keeping something. */
  readonly #tombstonesAreKept: boolean;
  /** Set if #tombstonesAreKept affects the result: the hash of only the rows after the compact revision. */
  #withTombstones: RunningChecksum | undefined;
  #phase: 'liveness' | 'rows' | 'done';
  /** The newest versions at this revision are those that are kept. */
  #keepRevision: number;
  #liveness: LiveScan | undefined;
  /** Built once the searches have taken about as long as building it will. */
  #replaced: ReplacedVersions | undefined;
  #searches = 0;
  /** Rows of `rev` before this are done. */
  #position: Uint8Array = FIRST_KEY;
  readonly #checksum: RunningChecksum;
  readonly #rowHasher: RowVisitor = { takeRow: (bytes, start, _, end) => this.#checksum.take(bytes, start, end) };
  readonly #version = new RowVersion();

  constructor(bounds: HashBounds, { tombstonesAreKept, checksum = new Checksum() }: HasherOptions) {
    this.#bounds = bounds;
    this.#checksum = checksum;
    this.#checksum.take(BUCKET, 0, BUCKET.length);
    this.#tombstonesAreKept = tombstonesAreKept;
    this.#keepRevision = bounds.hashRevision;
    // Without rows at or before the compact revision it does not matter what is kept of them.
    this.#phase = bounds.compactRevision > 0 ? 'liveness' : 'rows';
    // No row has a revision that low, and the key index cannot be asked for one.
    if (bounds.hashRevision <= 0) this.#phase = 'done';
  }

  get done(): boolean {
    return this.#phase === 'done';
  }

  get hash(): number {
    assert(this.done, 'hash of an unfinished walk');
    const { value } = this.#checksum;
    return this.#tombstonesAreKept ? (this.#withTombstones?.value ?? value) : value;
  }

  /** The hash under the opposite of tombstonesAreKept; undefined if both are the same. */
  get twin(): number | undefined {
    if (this.#withTombstones === undefined) return undefined;
    return this.#tombstonesAreKept ? this.#checksum.value : this.#withTombstones.value;
  }

  /** Visits about `units` rows. */
  work(reader: ScanReader, units: number): void {
    for (let left = units; left > 0 && !this.done;) {
      if (this.#phase === 'liveness') left -= this.#findKept(reader, left);
      else if (this.#replaced?.isComplete === false) left -= this.#replaced.work(reader, left);
      else left -= this.#hashRows(reader, left);
    }
  }

  #findKept(reader: ScanReader, units: number): number {
    const { hashRevision } = this.#bounds;
    const fresh = this.#liveness === undefined;
    // Infinity forces a scan of the history, which stays valid while the store changes.
    this.#liveness ??= liveScan(reader, FIRST_KEY, undefined, hashRevision, Infinity);
    if (!fresh) this.#liveness.moveTo(reader);
    for (let done = 1; done <= units; done++) {
      const step = this.#liveness.advance();
      if (step !== END && step !== LIVE) continue;
      if (step === END) this.#foundNothing(reader);
      this.#liveness.close();
      this.#liveness = undefined;
      this.#phase = 'rows';
      return done;
    }
    this.#liveness.close();
    return units;
  }

  #foundNothing(reader: ScanReader): void {
    const { hashRevision, compactRevision } = this.#bounds;
    this.#keepRevision = compactRevision;
    const last = reader.last('rev', encodeRevision(hashRevision + 1, 0));
    const isTombstone = last !== undefined && revisionMain(last.key) === hashRevision && revisionIsTombstone(last.key);
    if (!isTombstone) return;
    this.#withTombstones = new Checksum();
    this.#withTombstones.take(BUCKET, 0, BUCKET.length);
  }

  #hashRows(reader: ScanReader, units: number): number {
    const rows = reader.cursor('rev');
    const history = reader.cursor('hist');
    const { hashRevision, compactRevision } = this.#bounds;
    const end = encodeRevision(hashRevision + 1, 0);
    const uncompacted = encodeRevision(Math.max(compactRevision, 0) + 1, 0);
    let isRow = rows.seek(this.#position) && rows.compareKey(end) < 0;
    let isUncompacted = false;
    let done = 0;
    for (; isRow && done < units && this.#replaced?.isComplete !== false; done++) {
      isUncompacted ||= rows.compareKey(uncompacted) >= 0;
      const together =
        isUncompacted && this.#withTombstones === undefined ? rows.visitShortRows(this.#rowHasher, end) : 0;
      if (together > 0) done += together - 1;
      else if (isUncompacted || this.#isKept(history, rows)) hashRow(rows, this.#checksum);
      if (isUncompacted && this.#withTombstones !== undefined) hashRow(rows, this.#withTombstones);
      isRow = rows.next() && rows.compareKey(end) < 0;
    }
    if (isRow) this.#position = rows.key;
    else this.#phase = 'done';
    rows.close();
    history.close();
    return done;
  }

  /** Whether a row at or before the compact revision is hashed. */
  #isKept(history: Cursor, row: Cursor): boolean {
    const version = this.#version;
    row.visitKey(version);
    if (version.isTombstone) return false;
    if (this.#replaced?.mayHave(version.main, version.sub) === false) return true;
    const { hashRevision, compactRevision } = this.#bounds;
    if (++this.#searches * ROWS_PER_SEARCH > hashRevision - compactRevision) {
      this.#replaced ??= new ReplacedVersions(compactRevision, this.#keepRevision);
    }
    const sought = version.at(row, this.#keepRevision);
    if (!history.seek(sought)) return false;
    const kept = history.key;
    return histSameKey(kept, sought) && histMain(kept) === version.main && histSub(kept) === version.sub;
  }
}
