/** The rows of a layer as bytes, for another thread or for the index journal on disk. */
import { EMPTY, getUint32LE, putUint32LE } from '../base/bytes.ts';
import type { Work } from '../ports/job.ts';
import { ALL_TABLES, type Reader, type Table } from './backend.ts';
import { AppendLayer, type Layer, rowsOf } from './layer.ts';
import { CursorPool, LayeredReader } from './overlay.ts';
import { DELETED } from './row-bytes.ts';
import { Snapshot } from './snapshot.ts';
import type { RowSequence } from './sorted-rows.ts';

/** A list of segments. A row never spans two. Its layout: table, key length, value length, key, value. */
export type PackedLayer = readonly Uint8Array[];

const SEGMENT_BYTES = 64 * 1024;
const ROW_HEADER_BYTES = 9;
/** The value length that marks a deleted row. */
const DELETED_LENGTH = 0xffff_ffff;
/** Rows packed between two yields. */
const ROWS_PER_STEP = 64;

/** Packs rows into segments of at most `segmentBytes`. A larger row gets a segment of its own. */
export class RowPacker {
  /** The completed segments. The caller may remove them. */
  readonly segments: Uint8Array[] = [];
  readonly #segmentBytes: number;
  #segment: Uint8Array = EMPTY;
  #used = 0;

  constructor(segmentBytes = SEGMENT_BYTES) {
    this.#segmentBytes = segmentBytes;
  }

  add(table: Table, key: Uint8Array, value: Uint8Array): void {
    const bytes = ROW_HEADER_BYTES + key.length + value.length;
    if (this.#used + bytes > this.#segment.length) {
      this.endSegment();
      this.#segment = new Uint8Array(Math.max(this.#segmentBytes, bytes));
    }
    const [segment, at] = [this.#segment, this.#used];
    segment[at] = ALL_TABLES.indexOf(table);
    putUint32LE(segment, at + 1, key.length);
    putUint32LE(segment, at + 5, value === DELETED ? DELETED_LENGTH : value.length);
    segment.set(key, at + ROW_HEADER_BYTES);
    segment.set(value, at + ROW_HEADER_BYTES + key.length);
    this.#used += bytes;
  }

  endSegment(): void {
    if (this.#used > 0) this.segments.push(this.#segment.subarray(0, this.#used));
    this.#segment = EMPTY;
    this.#used = 0;
  }

  finish(): PackedLayer {
    this.endSegment();
    return this.segments;
  }
}

/** Reads packed rows in the order in which they were added, as views into their segments. */
export class PackedSequence implements RowSequence {
  live = true;
  table: Table = 'meta';
  key: Uint8Array = EMPTY;
  value: Uint8Array = EMPTY;
  readonly #segments: PackedLayer;
  /** The segment and the offset of the next row. */
  #index = 0;
  #at = 0;

  constructor(segments: PackedLayer) {
    this.#segments = segments;
    this.next();
  }

  next(): boolean {
    let segment = this.#segments[this.#index];
    for (; segment !== undefined && this.#at >= segment.length; this.#at = 0) segment = this.#segments[++this.#index];
    if (segment === undefined) return (this.live = false);
    const at = this.#at;
    const keyStart = at + ROW_HEADER_BYTES;
    const valueStart = keyStart + getUint32LE(segment, at + 1);
    const length = getUint32LE(segment, at + 5);
    const isDeleted = length === DELETED_LENGTH;
    this.#at = valueStart + (isDeleted ? 0 : length);
    this.table = ALL_TABLES[segment[at] as number] as Table;
    this.key = segment.subarray(keyStart, valueStart);
    this.value = isDeleted ? DELETED : segment.subarray(valueStart, this.#at);
    return true;
  }
}

/** Calls `take` for each row of a segment, with views into it. */
export function unpackSegment(
  segment: Uint8Array,
  take: (table: Table, key: Uint8Array, value: Uint8Array) => void,
): void {
  for (const rows = new PackedSequence([segment]); rows.live; rows.next()) take(rows.table, rows.key, rows.value);
}

export function* packLayer(layer: Layer): Work<PackedLayer> {
  const packer = new RowPacker();
  let count = 0;
  for (const table of layer.tables.keys()) {
    for (const rows = rowsOf([layer], table); rows.live; rows.next()) {
      packer.add(table, rows.key, rows.value);
      if (++count % ROWS_PER_STEP === 0) yield ROWS_PER_STEP;
    }
  }
  return packer.finish();
}

/** Each segment of packLayer() has a buffer of its own, which can move to another thread. */
export function buffersOf(layers: readonly PackedLayer[]): ArrayBuffer[] {
  return layers.flat().map(({ buffer }) => buffer as ArrayBuffer);
}

/** A snapshot of `layers` (newest first) over `base`. It pins nothing, so it need not be released. */
export function packedState(base: Reader, layers: readonly PackedLayer[]): Snapshot {
  const reader = new LayeredReader(layers.map(unpackLayer), base, new CursorPool(base));
  return new Snapshot(
    reader,
    () => 0,
    () => {},
  );
}

function unpackLayer(packed: PackedLayer): Layer {
  const layer = new AppendLayer();
  for (const segment of packed) unpackSegment(segment, (table, key, value) => layer.append(table, key, value));
  return layer;
}
