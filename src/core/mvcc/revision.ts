/**
 * A revision is (main, sub): main counts the write transactions of the store, sub the changes within one, in execution
 * order. Its key in table `rev` is etcd's: main as 8 bytes big endian, '_', sub likewise, and 't' for a tombstone.
 */
import { assert } from '../base/assert.ts';
import { getUint64BE, putUint64BE } from '../base/bytes.ts';
import type { ValueVisitor } from './backend.ts';
import { ROWS } from './row-bytes.ts';

const UNDERSCORE = 0x5f;
const TOMBSTONE = 0x74;

export const REVISION_BYTES = 17;
const TOMBSTONE_BYTES = 18;

/** Revisions are numbers, which are exact up to this one. etcd counts up to 2^63 - 1. */
export const REVISION_MAX = Number.MAX_SAFE_INTEGER;

/** Throws if the revision key of sound data is above REVISION_MAX. */
export function checkRevisionLimit(key: Uint8Array): void {
  if (getUint64BE(key, 0) <= REVISION_MAX) return;
  const revision = new DataView(key.buffer, key.byteOffset).getBigUint64(0);
  throw new Error(
    `the data has revision ${revision}, above quorate's limit of ${REVISION_MAX} (2^53 - 1): ` +
      'keep it on etcd, or copy its keys to a new cluster with `etcdctl make-mirror`',
  );
}

export function encodeRevision(main: number, sub: number, tombstone = false): Uint8Array {
  const out = ROWS.take(tombstone ? TOMBSTONE_BYTES : REVISION_BYTES);
  putRevision(out, main, sub);
  if (tombstone) out[REVISION_BYTES] = TOMBSTONE;
  return out;
}

/** Writes the first REVISION_BYTES of `out`. */
export function putRevision(out: Uint8Array, main: number, sub: number): void {
  putUint64BE(out, 0, main);
  out[8] = UNDERSCORE;
  putUint64BE(out, 9, sub);
}

/** Decodes a key of table `rev` without copying it. */
export class Revision implements ValueVisitor {
  main = 0;
  sub = 0;
  isTombstone = false;

  take(bytes: Uint8Array, start: number, end: number): void {
    const length = end - start;
    assert(length === REVISION_BYTES || length === TOMBSTONE_BYTES, 'not a revision key', { length });
    this.main = getUint64BE(bytes, start);
    this.sub = getUint64BE(bytes, start + 9);
    this.isTombstone = length === TOMBSTONE_BYTES;
  }
}

export function revisionMain(key: Uint8Array): number {
  assert(key.length === REVISION_BYTES || key.length === TOMBSTONE_BYTES, 'not a revision key', { length: key.length });
  return getUint64BE(key, 0);
}

export function revisionSub(key: Uint8Array): number {
  return getUint64BE(key, 9);
}

export function revisionIsTombstone(key: Uint8Array): boolean {
  return key.length === TOMBSTONE_BYTES;
}
