/**
 * Finds the versions that a compaction deletes. At compact revision c, a key keeps all versions after c, and its newest
 * version at or before c unless that is a tombstone older than c (etcd-behaviour §2.6).
 *
 * Only the rows written since the previous compaction are scanned. A dead one is reported when the scan reaches it, so
 * that neighbouring rows go in the same commit and their block is rewritten once. An older version is reported with the
 * first scanned row of its key.
 *
 * Invariants:
 * - A key's versions are reported oldest first, so deleting any prefix of the report never uncovers an old version.
 * - The report does not depend on how long a prefix of it the reader has seen deleted. A worker may therefore scan a
 *   commit that lags behind the write buffer.
 */
import { assert } from '../base/assert.ts';
import { getUint32LE, putUint32LE } from '../base/bytes.ts';
import type { Cursor, ValueVisitor } from './backend.ts';
import { HistValue, histMain, histSameKey, histSub } from './key-index.ts';
import { KeyValueHead } from './key-value.ts';
import type { ScanReader } from './overlay.ts';
import { type PackedLayer, RowPacker, unpackSegment } from './packed-layer.ts';
import { RowVersion } from './row-version.ts';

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

const VERSION = new RowVersion();
const HIST_VALUE = new HistValue();
const VALUE_LENGTH = new ValueLength();

/** Scans up to `rowsMax` rows. */
export function scanCompaction(reader: ScanReader, scan: CompactionScan, rowsMax: number): ScanResult {
  const dead: DeadVersion[] = [];
  const rows = reader.cursor('rev');
  const history = reader.cursor('hist');
  let more = rows.seek(scan.position);
  for (let done = 0; more && done < rowsMax; done++) {
    rows.visitKey(VERSION);
    more = VERSION.main <= scan.to;
    if (!more) break;
    collectRow(scan, rows, history, dead);
    more = rows.next();
  }
  const next = more ? rows.key : undefined;
  rows.close();
  history.close();
  return { dead, next };
}

/** Collects an older version that the current row replaces, and the row itself if it is dead. VERSION has its revision. */
function collectRow({ from, to }: CompactionScan, rows: Cursor, history: Cursor, dead: DeadVersion[]): void {
  const { main, sub, isTombstone } = VERSION;
  const newest = VERSION.at(rows, to);
  assert(history.seek(newest), 'a revision is missing from the index', { main, sub });
  const isNewest = histMain(history.key) === main && histSub(history.key) === sub;
  const older = (isNewest ? history.next() : history.seek(VERSION.before(rows))) ? history.key : undefined;
  if (older !== undefined && histSameKey(older, newest) && histMain(older) < from) {
    history.visitValue(HIST_VALUE);
    dead.push({ histKey: older, isTombstone: HIST_VALUE.isTombstone, valueBytes: HIST_VALUE.valueBytes });
  }
  if (!isNewest || (isTombstone && main < to)) {
    dead.push({ histKey: VERSION.own(rows), isTombstone, valueBytes: VALUE_LENGTH.of(rows) });
  }
}

/** For another thread. A row's value is the tombstone flag and the value's length. */
export function packDeadVersions(dead: readonly DeadVersion[]): PackedLayer {
  const packer = new RowPacker();
  const value = new Uint8Array(5);
  for (const { histKey, isTombstone, valueBytes } of dead) {
    value[0] = Number(isTombstone);
    putUint32LE(value, 1, valueBytes);
    packer.add('hist', histKey, value);
  }
  return packer.finish();
}

export function unpackDeadVersions(packed: PackedLayer): DeadVersion[] {
  const dead: DeadVersion[] = [];
  for (const segment of packed) {
    unpackSegment(segment, (_, histKey, value) => {
      dead.push({ histKey, isTombstone: value[0] === 1, valueBytes: getUint32LE(value, 1) });
    });
  }
  return dead;
}
