/**
 * Finds the versions that a compaction deletes. At compact revision c, a key keeps all versions after c, and its newest
 * version at or before c unless that is a tombstone older than c (etcd-behaviour §2.6).
 *
 * Only the rows written since the previous compaction are scanned. A dead one is reported when the scan reaches it, so
 * that neighbouring rows go in the same commit and their block is rewritten once. An older version is reported with the
 * first scanned row of its key.
 *
 * A key's versions are reported oldest first, so deleting any prefix of the report never uncovers an old version.
 */
import { assert } from '../base/assert.ts';
import { EMPTY } from '../base/bytes.ts';
import type { Cursor, ValueVisitor } from './backend.ts';
import { HistValue, histKey, histMain, histSameKey, histSeekKey, histSub } from './key-index.ts';
import { KeyValueHead } from './key-value.ts';
import type { ScanReader } from './overlay.ts';
import { Revision } from './revision.ts';
import type { Links, VersionLinks } from './version-links.ts';

export interface CompactionScan {
  /**
   * The revision of the last finished compaction, or -1. Its rows are scanned again, because its tombstones die only
   * now.
   */
  readonly from: number;
  /** The revision to compact at. */
  readonly to: number;
  /** The key in `rev` at which the scan continues. */
  readonly position: Uint8Array;
}

export interface DeadVersion {
  readonly histKey: Uint8Array;
  readonly isTombstone: boolean;
  /** The length of the user's value. */
  readonly valueBytes: number;
}

export interface ScanResult {
  readonly dead: readonly DeadVersion[];
  /** The next position. undefined: the scan is complete. */
  readonly next: Uint8Array | undefined;
}

/** Reads what the scan needs of a row of table `rev`, without a copy of the row. VERSION has its revision. */
class ScannedRow implements ValueVisitor {
  readonly #head = new KeyValueHead();
  /** The row's key in `hist`. */
  histKey = EMPTY;
  valueBytes = 0;

  take(bytes: Uint8Array, start: number, end: number): void {
    const head = this.#head;
    head.read(bytes, start, end);
    this.histKey = histKey(bytes.subarray(head.keyStart, head.keyEnd), VERSION.main, VERSION.sub);
    this.valueBytes = head.valueEnd - head.valueStart;
  }
}

const VERSION = new Revision();
const ROW = new ScannedRow();
const HIST_VALUE = new HistValue();

/** Scans up to `rowsMax` rows. The result is the same with `links` and without. */
export function scanCompaction(
  reader: ScanReader,
  scan: CompactionScan,
  rowsMax: number,
  links?: VersionLinks,
): ScanResult {
  const dead: DeadVersion[] = [];
  const rows = reader.cursor('rev');
  const history = reader.cursor('hist');
  let more = rows.seek(scan.position);
  for (let done = 0; more && done < rowsMax; done++) {
    rows.visitKey(VERSION);
    const { main, sub, isTombstone } = VERSION;
    more = main <= scan.to;
    if (!more) break;
    rows.visitValue(ROW);
    const known = main > scan.from && main < scan.to ? links?.of(main, sub) : undefined;
    const isNewest = known === undefined ? searchIndex(scan, history, dead) : followLinks(scan, known, dead);
    if (!isNewest || (isTombstone && main < scan.to)) {
      dead.push({ histKey: ROW.histKey, isTombstone, valueBytes: ROW.valueBytes });
    }
    more = rows.next();
  }
  const next = more ? rows.key : undefined;
  rows.close();
  history.close();
  return { dead, next };
}

/**
 * Collects the older version that the current row replaces, unless the scan has passed it. Returns whether the row is
 * the newest of its key at the compact revision.
 */
function searchIndex({ from, to }: CompactionScan, history: Cursor, dead: DeadVersion[]): boolean {
  const { main, sub } = VERSION;
  const own = ROW.histKey;
  assert(history.seek(histSeekKey(own, to)), 'a revision is missing from the index', { main, sub });
  const isNewest = histMain(history.key) === main && histSub(history.key) === sub;
  const hasNext = isNewest
    ? history.next()
    : history.seek(sub > 0 ? histSeekKey(own, main, sub - 1) : histSeekKey(own, main - 1));
  if (hasNext && histSameKey(history.key, own) && histMain(history.key) < from) {
    history.visitValue(HIST_VALUE);
    dead.push({ histKey: history.key, isTombstone: HIST_VALUE.isTombstone, valueBytes: HIST_VALUE.valueBytes });
  }
  return isNewest;
}

/**
 * As searchIndex, for a row after `from` and before `to`. Links do not lead to or from a tombstone's successor, which
 * does not matter there: the previous compaction has deleted older tombstones, and this one deletes the others anyway.
 */
function followLinks({ from, to }: CompactionScan, { previous, nextMain }: Links, dead: DeadVersion[]): boolean {
  if (previous !== undefined && previous.main < from) {
    const { main, sub, valueBytes } = previous;
    dead.push({ histKey: histSeekKey(ROW.histKey, main, sub), isTombstone: false, valueBytes });
  }
  return nextMain > to;
}
