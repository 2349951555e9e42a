/**
 * The key index: where the versions of a user key are.
 *
 *   cur   user key -> pointer to its newest version; no row when that is a tombstone
 *   hist  escaped user key, 00 01, ~main (8), ~sub (4) -> one row per version, newest first
 *
 * Escaping (00 becomes 00 ff) and the terminator 00 01 keep the order of user keys whatever bytes they hold, and the
 * inverted revision makes "the newest version at or before r" one forward seek.
 */
import { assert } from '../base/assert.ts';
import type { ValueVisitor, Cursor, Reader } from './backend.ts';
import { REVISION_BYTES, putRevision } from './revision.ts';
import { ROWS } from './row-bytes.ts';
import { getUint32BE, getUint64BE, putUint32BE, putUint64BE } from '../base/bytes.ts';

/** A version of a key: everything a KeyValue says except the value. */
export interface KeyVersion {
  readonly main: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  /** The length of the user's value. */
  readonly valueBytes: number;
  /** int64; 0n is none. */
  readonly lease: bigint;
}

export const POINTER_BYTES = 40;
const CREATE_REVISION_AT = 12;
const LEASE_AT = 32;
const TERMINATOR_BYTES = 2;
/** The revision at the end of a key of `hist`. */
export const HIST_INVERTED_BYTES = 12;
const SUFFIX_BYTES = TERMINATOR_BYTES + HIST_INVERTED_BYTES;
const UINT32_MAX = 0xffff_ffff;
/** No change of a main revision comes after this sub revision, so a seek to it finds the last one. */
export const SUB_MAX = UINT32_MAX;

const HIST_TOMBSTONE = new Uint8Array([1]);
const HIST_BYTES = 21;
const HIST_LEASE_BYTES = 29;

export function encodePointer(version: KeyVersion): Uint8Array {
  const out = ROWS.take(POINTER_BYTES);
  putPointer(out, 0, version);
  return out;
}

export function putPointer(out: Uint8Array, at: number, version: KeyVersion): void {
  putUint64BE(out, at, version.main);
  putUint32BE(out, at + 8, version.sub);
  putUint64BE(out, at + 12, version.createRevision);
  putUint64BE(out, at + 20, version.version);
  putUint32BE(out, at + 28, version.valueBytes);
  putLeaseId(out, at + LEASE_AT, version.lease);
}

export function decodePointer(bytes: Uint8Array, start = 0, end = bytes.length): KeyVersion {
  assert(end - start === POINTER_BYTES, 'not a key pointer', { length: end - start });
  return {
    main: getUint64BE(bytes, start),
    sub: getUint32BE(bytes, start + 8),
    createRevision: getUint64BE(bytes, start + 12),
    version: getUint64BE(bytes, start + 20),
    valueBytes: getUint32BE(bytes, start + 28),
    lease: getLeaseId(bytes, start + LEASE_AT),
  };
}

/** Decodes a pointer in place, because copying it would take longer than finding it. */
class PointerReader implements ValueVisitor {
  #version: KeyVersion | undefined;

  take(bytes: Uint8Array, start: number, end: number): void {
    this.#version = decodePointer(bytes, start, end);
  }

  /** The newest version of a key; undefined where it is not live. */
  find(reader: Reader, key: Uint8Array): KeyVersion | undefined {
    return reader.visit('cur', key, this) ? this.#version : undefined;
  }

  /** The version in the row of `cur` that the cursor is on. */
  read(row: Cursor): KeyVersion {
    row.visitValue(this);
    return this.#version as KeyVersion;
  }
}

export const POINTERS = new PointerReader();

/** The key of the `rev` row that the pointer at `bytes[at]` refers to. Does not decode the rest of the pointer. */
export function pointerRevisionKey(bytes: Uint8Array, at: number, into = ROWS.take(REVISION_BYTES)): Uint8Array {
  putRevision(into, getUint64BE(bytes, at), getUint32BE(bytes, at + 8));
  return into;
}

/** The id of the lease in a pointer; undefined where there is none. */
export function pointerLease(pointer: Uint8Array): Uint8Array | undefined {
  const isNone = getUint32BE(pointer, LEASE_AT) === 0 && getUint32BE(pointer, LEASE_AT + 4) === 0;
  return isNone ? undefined : pointer.subarray(LEASE_AT, POINTER_BYTES);
}

/** A lease id, an int64, as 8 bytes big endian. */
export function putLeaseId(out: Uint8Array, at: number, lease: bigint): void {
  // Most keys have no lease, and bigint arithmetic allocates.
  if (lease === 0n) {
    putUint32BE(out, at, 0);
    putUint32BE(out, at + 4, 0);
    return;
  }
  putUint32BE(out, at, Number(BigInt.asUintN(32, lease >> 32n)));
  putUint32BE(out, at + 4, Number(BigInt.asUintN(32, lease)));
}

export function getLeaseId(bytes: Uint8Array, at: number): bigint {
  const high = getUint32BE(bytes, at);
  const low = getUint32BE(bytes, at + 4);
  if (high === 0) return low === 0 ? 0n : BigInt(low);
  return BigInt.asIntN(64, (BigInt(high) << 32n) | BigInt(low));
}

/** The row of one version. Seeking to it finds the newest version of `key` at or before (main, sub), if the key matches. */
export function histKey(key: Uint8Array, main: number, sub: number): Uint8Array {
  const out = escapeWithPadding(key, SUFFIX_BYTES);
  const at = out.length - SUFFIX_BYTES;
  out[at + 1] = 1;
  putInverted(out, at + TERMINATOR_BYTES, main, sub);
  return out;
}

/** The `hist` key of the version that `pointer` refers to. */
export function histKeyOfPointer(key: Uint8Array, pointer: Uint8Array): Uint8Array {
  return histKey(key, getUint64BE(pointer, 0), getUint32BE(pointer, 8));
}

/** Sorts at or before every row of `key` and of greater keys, and after every row of smaller ones. */
export function histLowerBound(key: Uint8Array): Uint8Array {
  const out = escapeWithPadding(key, TERMINATOR_BYTES);
  out[out.length - 1] = 1;
  return out;
}

/** From a row of hist: sorts after every row of its user key, and before those of the next. */
export function histAfterKey(row: Uint8Array): Uint8Array {
  const out = row.slice(0, row.length - HIST_INVERTED_BYTES);
  out[out.length - 1] = 2;
  return out;
}

/** From a row of hist: where the newest version of its user key at or before (main, sub) would be. */
export function histSeekKey(row: Uint8Array, main: number, sub = SUB_MAX): Uint8Array {
  const out = ROWS.copyOf(row);
  putInverted(out, row.length - HIST_INVERTED_BYTES, main, sub);
  return out;
}

/** Whether two rows of hist are of the same user key. */
export function histSameKey(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = a.length - HIST_INVERTED_BYTES - 1; i >= 0; i--) if (a[i] !== b[i]) return false;
  return true;
}

export function histMain(row: Uint8Array, end = row.length): number {
  const at = end - HIST_INVERTED_BYTES;
  return (UINT32_MAX - getUint32BE(row, at)) * 0x1_0000_0000 + (UINT32_MAX - getUint32BE(row, at + 4));
}

export function histSub(row: Uint8Array, end = row.length): number {
  return UINT32_MAX - getUint32BE(row, end - 4);
}

export function histUserKey(row: Uint8Array): Uint8Array {
  const end = row.length - SUFFIX_BYTES;
  let zeros = 0;
  for (let i = 0; i < end; i++) if (row[i] === 0) zeros++;
  if (zeros === 0) return row.subarray(0, end);
  const out = new Uint8Array(end - zeros);
  for (let from = 0, to = 0; from < end; from++) {
    out[to++] = row[from] as number;
    if (row[from] === 0) from++;
  }
  return out;
}

export function encodeHist(version: KeyVersion): Uint8Array {
  const out = ROWS.take(version.lease === 0n ? HIST_BYTES : HIST_LEASE_BYTES);
  putUint64BE(out, 1, version.createRevision);
  putUint64BE(out, 9, version.version);
  putUint32BE(out, 17, version.valueBytes);
  if (version.lease !== 0n) putLeaseId(out, HIST_BYTES, version.lease);
  return out;
}

/** As encodeHist, from an encoded pointer. */
export function histOfPointer(pointer: Uint8Array): Uint8Array {
  const out = ROWS.take(pointerLease(pointer) === undefined ? HIST_BYTES : HIST_LEASE_BYTES);
  // Create revision, version, value length and lease follow each other in both.
  out.set(pointer.subarray(CREATE_REVISION_AT, CREATE_REVISION_AT + out.length - 1), 1);
  return out;
}

export function encodeHistTombstone(): Uint8Array {
  return HIST_TOMBSTONE;
}

export function histIsTombstone(bytes: Uint8Array, start = 0): boolean {
  return bytes[start] === 1;
}

/** Reads the value of a row of `hist` without a copy. */
export class HistValue implements ValueVisitor {
  isTombstone = false;
  /** The length of the user's value; 0 for a tombstone. */
  valueBytes = 0;
  /** The key's version number, which is 1 for a create and 0 for a tombstone. */
  version = 0;

  take(bytes: Uint8Array, start: number): void {
    this.isTombstone = histIsTombstone(bytes, start);
    this.valueBytes = this.isTombstone ? 0 : getUint32BE(bytes, start + 17);
    this.version = this.isTombstone ? 0 : getUint64BE(bytes, start + 9);
  }
}

/** Reads a row that is not a tombstone. */
export function decodeHist(row: Uint8Array, value: Uint8Array): KeyVersion {
  assert(value.length >= HIST_BYTES, 'not a version row', { length: value.length });
  return {
    main: histMain(row),
    sub: histSub(row),
    createRevision: getUint64BE(value, 1),
    version: getUint64BE(value, 9),
    valueBytes: getUint32BE(value, 17),
    lease: value.length === HIST_LEASE_BYTES ? getLeaseId(value, HIST_BYTES) : 0n,
  };
}

function putInverted(out: Uint8Array, at: number, main: number, sub: number): void {
  putUint32BE(out, at, UINT32_MAX - Math.floor(main / 0x1_0000_0000));
  putUint32BE(out, at + 4, UINT32_MAX - (main >>> 0));
  putUint32BE(out, at + 8, UINT32_MAX - sub);
}

/** The escaped key followed by `padding` zero bytes. */
function escapeWithPadding(key: Uint8Array, padding: number): Uint8Array {
  let zeros = 0;
  for (let i = 0; i < key.length; i++) if (key[i] === 0) zeros++;
  const out = ROWS.take(key.length + zeros + padding);
  if (zeros === 0) {
    out.set(key);
    return out;
  }
  let to = 0;
  for (let i = 0; i < key.length; i++) {
    out[to++] = key[i] as number;
    if (key[i] === 0) out[to++] = 0xff;
  }
  return out;
}
