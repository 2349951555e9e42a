/** Looks up single versions of keys in the tables. */
import { EMPTY } from '../base/bytes.ts';
import type { Reader } from './backend.ts';
import { type MvccEvent, PREV_NONE, PREV_UNKNOWN } from './event.ts';
import { SUB_MAX, decodeHist, histIsTombstone, histKey, histSameKey, type KeyVersion } from './key-index.ts';
import type { ScanReader } from './overlay.ts';
import { encodeRevision } from './revision.ts';

/** The fields of an event that locate its previous value. */
export type ChangedKey = Pick<MvccEvent, 'key' | 'main' | 'createRevision' | 'prevMain' | 'prevSub'>;

/** The encoded KeyValue that was put at a revision; undefined if there is none (any more). */
export function kvAt(reader: Reader, main: number, sub: number): Uint8Array | undefined {
  return reader.get('rev', encodeRevision(main, sub));
}

/** The newest version of `key` with main revision at most `revision`; undefined if there is none or it is a tombstone. */
export function versionAt(reader: ScanReader, key: Uint8Array, revision: number): KeyVersion | undefined {
  const sought = histKey(key, revision, SUB_MAX);
  const cursor = reader.cursor('hist');
  const row = cursor.seek(sought) ? cursor.key : EMPTY;
  const value = histSameKey(row, sought) ? cursor.value : undefined;
  cursor.close();
  return value === undefined || histIsTombstone(value) ? undefined : decodeHist(row, value);
}

/**
 * The encoded prev_kv of an event: the key as it was one revision earlier. undefined for a create. Also undefined if
 * that revision is compacted, even if its bytes still exist, so that the result does not depend on the compaction's
 * progress.
 */
export function prevKvOf(reader: ScanReader, compactRev: number, event: ChangedKey): Uint8Array | undefined {
  if (event.prevMain === PREV_NONE || event.main - 1 < compactRev) return undefined;
  if (event.prevMain !== PREV_UNKNOWN) return kvAt(reader, event.prevMain, event.prevSub);
  if (event.createRevision === event.main) return undefined;
  const version = versionAt(reader, event.key, event.main - 1);
  return version === undefined ? undefined : kvAt(reader, version.main, version.sub);
}
