/** The rows of a layer as bytes that can be sent to another thread. */
import { getUint32LE, putUint32LE } from '../base/bytes.ts';
import type { Work } from '../ports/job.ts';
import { type Reader, TABLES, type Table } from './backend.ts';
import { Layer } from './layer.ts';
import { CursorPool, LayeredReader } from './overlay.ts';
import { DELETED } from './row-bytes.ts';
import { Snapshot } from './snapshot.ts';

/** A list of segments. A row never spans two. Its layout: table, key length, value length, key, value. */
export type PackedLayer = readonly Uint8Array[];

const SEGMENT_BYTES = 64 * 1024;
const ROW_HEADER_BYTES = 9;
/** The value length that marks a deleted row. */
const DELETED_LENGTH = 0xffff_ffff;
/** Rows packed between two yields. */
const ROWS_PER_STEP = 64;

export function* packLayer({ tables }: Layer): Work<PackedLayer> {
  const segments: Uint8Array[] = [];
  let segment = new Uint8Array(0);
  let used = 0;
  let rows = 0;
  for (const [table, stored] of tables) {
    const cursor = stored.cursor();
    for (let isRow = cursor.seek(DELETED); isRow; isRow = cursor.next()) {
      const { key, value } = cursor;
      const bytes = ROW_HEADER_BYTES + key.length + value.length;
      if (used + bytes > segment.length) {
        if (used > 0) segments.push(segment.subarray(0, used));
        segment = new Uint8Array(Math.max(SEGMENT_BYTES, bytes));
        used = 0;
      }
      segment[used] = TABLES.indexOf(table);
      putUint32LE(segment, used + 1, key.length);
      putUint32LE(segment, used + 5, value === DELETED ? DELETED_LENGTH : value.length);
      segment.set(key, used + ROW_HEADER_BYTES);
      segment.set(value, used + ROW_HEADER_BYTES + key.length);
      used += bytes;
      if (++rows % ROWS_PER_STEP === 0) yield ROWS_PER_STEP;
    }
  }
  if (used > 0) segments.push(segment.subarray(0, used));
  return segments;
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
  const layer = new Layer();
  for (const segment of packed) {
    for (let at = 0; at < segment.length;) {
      const table = TABLES[segment[at] as number] as Table;
      const keyStart = at + ROW_HEADER_BYTES;
      const valueStart = keyStart + getUint32LE(segment, at + 1);
      const length = getUint32LE(segment, at + 5);
      const isDeleted = length === DELETED_LENGTH;
      at = valueStart + (isDeleted ? 0 : length);
      layer.append(
        table,
        segment.subarray(keyStart, valueStart),
        isDeleted ? DELETED : segment.subarray(valueStart, at),
      );
    }
  }
  return layer;
}
