/**
 * The index journal. Index rows change in random key order, so writing each to its table would rewrite a block per row.
 * A commit appends them to the journal instead, and reads see them through layers in memory (ADR 7).
 *
 * The journal has up to two generations. New rows go to the active one. The older one is being checkpointed: each
 * commit writes the next of its rows to the tables, in key order, and the last of these commits deletes it.
 *
 * Invariants:
 * - The active generation over the older one over the tables is the committed state, however far the checkpoint is.
 *   A checkpoint can therefore start again at any time, and its position is not stored.
 * - The journal is committed in the same transaction as all other tables.
 */
import { isReadFailure } from '#core/base/read-failure.ts';
import {
  EMPTY,
  concatBytes,
  equalBytes,
  getUint32LE,
  getUint64BE,
  putUint32LE,
  putUint64BE,
} from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Reader } from '#core/mvcc/backend.ts';
import { MapLayer } from '#core/mvcc/layer.ts';
import { unpackSegment } from '#core/mvcc/packed-layer.ts';
import { crc32 } from '../checksums.ts';
import type { FileWrite } from './block-writer.ts';
import { TableSums } from './table-sums.ts';

export interface Generation {
  /** Increases by one with each generation of a file, so a number and a segment count identify the rows. */
  readonly number: number;
  /** The count and the total size of its stored segments. */
  readonly segments: number;
  readonly bytes: number;
  /** The newest row of each key in those segments. */
  readonly rows: MapLayer;
}

/** Immutable, and so are its layers. */
export interface Journal {
  readonly active: Generation;
  readonly older: Generation | undefined;
  /** Stored with the directory, because every commit changes both. */
  readonly sums: TableSums;
  /**
   * Backend.dataBytes, also stored with the directory. undefined after a commit by 0.4.0 or earlier, which ignores the
   * field and writes the directory without it. A stored count is therefore never stale.
   */
  readonly dataBytes: number | undefined;
}

export const CHECKSUM_BYTES = 4;
/** The row that lists the generations. It sorts before all segments. */
const DIRECTORY_KEY = new Uint8Array([0]);
/** Two numbers: a generation, and a segment or a count of segments. */
const PAIR_BYTES = 16;
/** In the directory, the tables' sums follow the pairs of two generations. Generation 0 stands for none. */
const SUMS_AT = 2 * PAIR_BYTES;
/** The count of data bytes follows the sums of 14 tables. The sum of another table would have to go after it. */
const COUNT_AT = SUMS_AT + 14 * 4;
const COUNT_BYTES = 8;

export function emptyGeneration(number: number): Generation {
  return { number, segments: 0, bytes: 0, rows: new MapLayer() };
}

/** Newest first. */
export function generationsOf({ active, older }: Journal): Generation[] {
  return older === undefined ? [active] : [active, older];
}

/**
 * Reads the journal of one commit. `known` is the journal of another commit of the same file, whose segments need not
 * be read again; it must not be passed a second time. Throws DamagedDataError.
 */
export function readJournal(file: Reader, known?: Journal): Journal {
  const directory = readRow(file, DIRECTORY_KEY);
  if (directory === undefined) {
    if (file.cursor('journal').seek(EMPTY)) throw new DamagedDataError('journal', 'its directory is missing');
    return { active: emptyGeneration(1), older: undefined, sums: new TableSums(), dataBytes: 0 };
  }
  const knownGenerations = known === undefined ? [] : generationsOf(known);
  const read = (at: number): Generation => {
    const [number, segments] = [getUint64BE(directory, at), getUint64BE(directory, at + 8)];
    const start = knownGenerations.find((each) => each.number === number && each.segments <= segments);
    return extend(file, start ?? emptyGeneration(number), segments);
  };
  const hasOlder = directory.length > PAIR_BYTES && getUint64BE(directory, PAIR_BYTES) !== 0;
  const dataBytes = directory.length < COUNT_AT + COUNT_BYTES ? undefined : getUint64BE(directory, COUNT_AT);
  return { active: read(0), older: hasOlder ? read(PAIR_BYTES) : undefined, sums: sumsIn(directory), dataBytes };
}

/**
 * Reads only the tables' sums, so that damaged segments do not matter. Returns undefined if their row is in its place
 * and fails its checksum: its own bytes have changed, which is no sign of the lost writes that the sums reveal. Throws
 * DamagedDataError if the row cannot be found.
 */
export function readSums(file: Reader): TableSums | undefined {
  const value = storedRow(file, DIRECTORY_KEY);
  const directory = value === undefined ? EMPTY : verifiedContent(DIRECTORY_KEY, value);
  return directory && sumsIn(directory);
}

function sumsIn(directory: Uint8Array): TableSums {
  return new TableSums(directory.subarray(SUMS_AT));
}

function extend(file: Reader, start: Generation, segments: number): Generation {
  if (start.segments === segments) return start;
  const { number } = start;
  const rows = start.rows.fork();
  let { bytes } = start;
  for (let at = start.segments; at < segments; at++) {
    const segment = readRow(file, pair(number, at));
    if (segment === undefined) throw new DamagedDataError('journal', `segment ${number}/${at} is missing`);
    unpackSegment(segment, (table, key, value) => rows.set(table, key, value));
    bytes += segment.length;
  }
  return { number, segments, bytes, rows };
}

/** Whether `journal` is the one that is stored in this commit. */
export function isStored(file: Reader, journal: Journal): boolean {
  return equalBytes(readRow(file, DIRECTORY_KEY) ?? EMPTY, encodeDirectory(journal));
}

export function directoryWrite(journal: Journal): FileWrite {
  return rowWrite(DIRECTORY_KEY, encodeDirectory(journal));
}

/** Without `segment`, deletes it. */
export function segmentWrite(generation: number, at: number, segment?: Uint8Array): FileWrite {
  const key = pair(generation, at);
  return segment === undefined ? { table: 'journal', key, value: undefined } : rowWrite(key, segment);
}

function encodeDirectory({ active, older, sums, dataBytes }: Journal): Uint8Array {
  const count = new Uint8Array(dataBytes === undefined ? 0 : COUNT_BYTES);
  if (dataBytes !== undefined) putUint64BE(count, 0, dataBytes);
  return concatBytes(
    pair(active.number, active.segments),
    pair(older?.number ?? 0, older?.segments ?? 0),
    sums.bytes,
    count,
  );
}

function pair(first: number, second: number): Uint8Array {
  const out = new Uint8Array(PAIR_BYTES);
  putUint64BE(out, 0, first);
  putUint64BE(out, 8, second);
  return out;
}

/** The checksum covers the key too, so that a misplaced row is detected. */
function rowWrite(key: Uint8Array, content: Uint8Array): FileWrite {
  const value = new Uint8Array(CHECKSUM_BYTES + content.length);
  putUint32LE(value, 0, crc32(content, crc32(key)));
  value.set(content, CHECKSUM_BYTES);
  return { table: 'journal', key, value };
}

function readRow(file: Reader, key: Uint8Array): Uint8Array | undefined {
  const value = storedRow(file, key);
  if (value === undefined) return undefined;
  const content = verifiedContent(key, value);
  if (content === undefined) throw new DamagedDataError('journal', 'a row has a wrong checksum');
  return content;
}

function storedRow(file: Reader, key: Uint8Array): Uint8Array | undefined {
  try {
    return file.get('journal', key);
  } catch (error) {
    if (isReadFailure(error)) throw error;
    throw new DamagedDataError('journal', `the pages of a row are invalid: ${messageOf(error)}`, { cause: error });
  }
}

function verifiedContent(key: Uint8Array, value: Uint8Array): Uint8Array | undefined {
  const content = value.subarray(CHECKSUM_BYTES);
  return content.length > 0 && crc32(content, crc32(key)) === getUint32LE(value, 0) ? content : undefined;
}
