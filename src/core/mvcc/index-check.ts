/**
 * Compares the indexes with table `rev`, in sequential scans and constant memory. Tables that are sorted differently are
 * compared by the sums of their rows' hashes. The units of work are the bytes read.
 */
import { EMPTY, compareBytes, equalBytes, getUint32BE } from '../base/bytes.ts';
import { DamagedDataError } from '../base/damage.ts';
import type { Work } from '../ports/job.ts';
import type { Cursor, Reader, Table } from './backend.ts';
import {
  decodeHist,
  encodeHist,
  encodeHistTombstone,
  encodePointer,
  histIsTombstone,
  histKey,
  histSameKey,
  histUserKey,
  type KeyVersion,
} from './key-index.ts';
import { leaseKeyRow } from './lease-keys.ts';

/** A sum of row hashes that does not depend on the order of the rows. */
export class RowSum {
  value = 0;

  add(key: Uint8Array, value: Uint8Array): void {
    this.value = (this.value + hashed(hashed(0x811c9dc5, key), value)) >>> 0;
  }

  /** Adds the row of `hist` that a row of `rev` must have. */
  addVersion(key: Uint8Array, version: KeyVersion, isTombstone: boolean): void {
    this.add(histKey(key, version.main, version.sub), isTombstone ? encodeHistTombstone() : encodeHist(version));
  }
}

/** FNV-1a. The rows are too short for a native checksum to pay off. */
function hashed(start: number, bytes: Uint8Array): number {
  let hash = start;
  for (let at = 0; at < bytes.length; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash;
}

/** `versions` holds every row of `rev`. Throws DamagedDataError. */
export function* checkIndexes(reader: Reader, versions: RowSum): Work<void> {
  const [history, leased] = [new RowSum(), new RowSum()];
  const live = new Rows(reader, 'cur');
  const runs = new RunCheck(new Rows(reader, 'runs'));
  let previous = EMPTY;
  for (const rows = new Rows(reader, 'hist'); rows.row !== undefined; rows.advance()) {
    const { key: row, value } = rows.row;
    history.add(row, value);
    const key = histSameKey(row, previous) || histIsTombstone(value) ? EMPTY : histUserKey(row);
    previous = row;
    yield row.length + value.length;
    // A restore marks its raised revision with a version of the empty key, which is not live.
    if (key.length === 0) continue;
    const version = decodeHist(row, value);
    const isIndexed = live.row && equalBytes(live.row.key, key) && equalBytes(live.row.value, encodePointer(version));
    if (isIndexed !== true) throw mismatch('cur');
    live.advance();
    runs.count(key);
    if (version.lease !== 0n) leased.add(leaseKeyRow(version.lease, key), EMPTY);
  }
  if (history.value !== versions.value) throw mismatch('hist');
  if (live.row !== undefined) throw mismatch('cur');
  runs.count(undefined);
  const attached = new RowSum();
  for (const rows = new Rows(reader, 'leaseKeys'); rows.row !== undefined; rows.advance()) {
    attached.add(rows.row.key, rows.row.value);
    yield rows.row.key.length;
  }
  if (attached.value !== leased.value) throw mismatch('leaseKeys');
}

function mismatch(table: Table): DamagedDataError {
  return new DamagedDataError(table, 'the index does not match the revisions');
}

class Rows {
  /** undefined after the last row. */
  row: Cursor | undefined;

  constructor(reader: Reader, table: Table) {
    const cursor = reader.cursor(table);
    this.row = cursor.seek(EMPTY) ? cursor : undefined;
  }

  advance(): void {
    if (this.row?.next() !== true) this.row = undefined;
  }
}

/** Checks that each row of `runs` counts the live keys up to the next row. */
class RunCheck {
  readonly #runs: Rows;
  /** The keys that the current run has yet to get. */
  #left = 0;

  constructor(runs: Rows) {
    this.#runs = runs;
  }

  /** Call with each live key in order, and with undefined at the end. */
  count(key: Uint8Array | undefined): void {
    const runs = this.#runs;
    for (; runs.row !== undefined && (key === undefined || compareBytes(runs.row.key, key) <= 0); runs.advance()) {
      if (this.#left !== 0) throw mismatch('runs');
      this.#left = getUint32BE(runs.row.value, 0);
    }
    if (key === undefined ? this.#left !== 0 : this.#left-- === 0) throw mismatch('runs');
  }
}
