/** The rows of a layer as bytes that can be sent to another thread. */
import { getUint32LE, putUint32LE } from '../base/bytes.ts';
import type { Work } from '../ports/job.ts';
import { type Reader, TABLES, type Table } from './backend.ts';
import { Layer } from './layer.ts';
import { CursorPool, LayeredReader } from './overlay.ts';
import { DELETED } from './row-bytes.ts';
import { Snapshot } from './snapshot.ts';

/** Pieces end to end. A row is whole in one: its table, the lengths of key and value, then both. */
export type PackedLayer = readonly Uint8Array[];

const PIECE_BYTES = 64 * 1024;
const ROW_HEADER_BYTES = 9;
/** What stands in the place of a value's length where the row is deleted. */
const DELETED_LENGTH = 0xffff_ffff;
/** Between two looks whether a slice is over. */
const ROWS_PER_STEP = 64;

export function* packLayer({ tables }: Layer): Work<PackedLayer> {
  const pieces: Uint8Array[] = [];
  let piece = new Uint8Array(0);
  let used = 0;
  let rows = 0;
  for (const [table, stored] of tables) {
    const cursor = stored.cursor();
    for (let isRow = cursor.seek(DELETED); isRow; isRow = cursor.next()) {
      const { key, value } = cursor;
      const bytes = ROW_HEADER_BYTES + key.length + value.length;
      if (used + bytes > piece.length) {
        if (used > 0) pieces.push(piece.subarray(0, used));
        piece = new Uint8Array(Math.max(PIECE_BYTES, bytes));
        used = 0;
      }
      piece[used] = TABLES.indexOf(table);
      putUint32LE(piece, used + 1, key.length);
      putUint32LE(piece, used + 5, value === DELETED ? DELETED_LENGTH : value.length);
      piece.set(key, used + ROW_HEADER_BYTES);
      piece.set(value, used + ROW_HEADER_BYTES + key.length);
      used += bytes;
      if (++rows % ROWS_PER_STEP === 0) yield ROWS_PER_STEP;
    }
  }
  if (used > 0) pieces.push(piece.subarray(0, used));
  return pieces;
}

/** A state that is read from a backend and what it lacks, newest first. Nobody has to release it: nothing in it changes. */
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
  for (const piece of packed) {
    for (let at = 0; at < piece.length;) {
      const table = TABLES[piece[at] as number] as Table;
      const keyStart = at + ROW_HEADER_BYTES;
      const valueStart = keyStart + getUint32LE(piece, at + 1);
      const length = getUint32LE(piece, at + 5);
      const isDeleted = length === DELETED_LENGTH;
      at = valueStart + (isDeleted ? 0 : length);
      layer.append(table, piece.subarray(keyStart, valueStart), isDeleted ? DELETED : piece.subarray(valueStart, at));
    }
  }
  return layer;
}
