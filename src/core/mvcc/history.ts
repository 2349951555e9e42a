/** The changes of past revisions, for watchers that have to catch up. */
import { etcdError } from '../base/etcd-error.ts';
import { DELETE, type MvccEvent, PREV_UNKNOWN, PUT } from './event.ts';
import { decodeKeyValue, encodeDeleted, keyOf } from './key-value.ts';
import type { ScanCursor, ScanReader } from './overlay.ts';
import type { PreviousVersions } from './previous-versions.ts';
import { Revision, encodeRevision, revisionMain } from './revision.ts';

/** A revision whose events have more bytes is read, and sent to watchers, in parts. A single change never is. */
export const REVISION_BYTES_MAX = 4 << 20;

/** All changes that are left of one main revision, in order. */
export interface RevisionEvents {
  readonly revision: number;
  readonly events: readonly MvccEvent[];
}

export interface HistorySlice {
  readonly revisions: readonly RevisionEvents[];
  /**
   * The revision at which the next slice starts; all earlier changes have been returned. It equals this slice's start
   * if that revision is too large for a slice: see readRevisionPart.
   */
  readonly nextRevision: number;
}

/** Some of the changes of one main revision, in order. */
export interface RevisionPart {
  readonly events: readonly MvccEvent[];
  /** The sub revision to go on at; undefined when these are the last. */
  readonly nextSub: number | undefined;
}

export interface HistorySource {
  readonly reader: ScanReader;
  readonly currentRev: number;
  readonly compactRev: number;
}

/** What one slice of history holds. */
export interface HistoryLimits {
  /** A slice ends at the first revision boundary after this many changes, or after `bytesMax` bytes. */
  readonly rowsMax: number;
  readonly bytesMax?: number | undefined;
  /** If set, a revision with more changes, or above REVISION_BYTES_MAX, is left out, and ends the slice. */
  readonly revisionRowsMax?: number | undefined;
}

/** Takes rows of table `rev` one by one. */
export interface HistorySink {
  /** The rows of main revision `main` follow. */
  begin(main: number): void;
  /** Takes the row that the cursor is on. Returns the bytes of its value. */
  add(cursor: ScanCursor): number;
  /** Discards the rows since the last begin(), because that revision is too large. */
  drop(): void;
}

/**
 * Reads from main revision `fromRevision` until `rowsMax` changes or `bytesMax` bytes are read, and then to the end of
 * that revision. Returns the revision to continue at, which is above the current revision once the caller has caught
 * up. Throws Compacted below the compact revision.
 */
export function walkHistory(
  source: HistorySource,
  fromRevision: number,
  { rowsMax, bytesMax = Infinity, revisionRowsMax = Infinity }: HistoryLimits,
  sink: HistorySink,
): number {
  if (fromRevision < source.compactRev) throw etcdError('Compacted');
  let revision = 0;
  let revisionRows = 0;
  let bytesBeforeRevision = 0;
  const revisionBytesMax = revisionRowsMax === Infinity ? Infinity : REVISION_BYTES_MAX;
  const cursor = source.reader.cursor('rev');
  let found = cursor.seek(encodeRevision(Math.max(fromRevision, 0), 0));
  let nextRevision = Math.max(source.currentRev + 1, fromRevision);
  let bytes = 0;
  for (let rows = 0; found; rows++, found = cursor.next()) {
    const main = revisionMain(cursor.key);
    if (main > source.currentRev) break;
    if (main !== revision) {
      if (rows >= rowsMax || bytes >= bytesMax) {
        nextRevision = main;
        break;
      }
      revision = main;
      revisionRows = 0;
      bytesBeforeRevision = bytes;
      sink.begin(main);
    }
    if (revisionRows === revisionRowsMax || bytes - bytesBeforeRevision > revisionBytesMax) {
      sink.drop();
      nextRevision = main;
      break;
    }
    revisionRows++;
    bytes += sink.add(cursor);
  }
  cursor.close();
  return nextRevision;
}

/** As walkHistory, with the changes as events. */
export function readHistory(source: HistorySource, fromRevision: number, limits: HistoryLimits): HistorySlice {
  const revisions: RevisionEvents[] = [];
  let events: MvccEvent[] = [];
  const row = new Revision();
  const nextRevision = walkHistory(source, fromRevision, limits, {
    begin: (revision) => {
      events = [];
      revisions.push({ revision, events });
    },
    add: (cursor) => {
      const { value } = cursor;
      cursor.visitKey(row);
      events.push(toEvent(row, value));
      return value.length;
    },
    drop: () => void revisions.pop(),
  });
  return { revisions, nextRevision };
}

/**
 * Up to `rowsMax` changes, or about REVISION_BYTES_MAX, of one main revision, from sub revision `fromSub` on. `previous`
 * holds the previous versions of their keys, if known.
 */
export function readRevisionPart(
  reader: ScanReader,
  revision: number,
  fromSub: number,
  rowsMax: number,
  previous?: PreviousVersions,
): RevisionPart {
  const events: MvccEvent[] = [];
  const cursor = reader.cursor('rev');
  let found = cursor.seek(encodeRevision(revision, fromSub));
  const row = new Revision();
  for (let bytes = 0; found; found = cursor.next()) {
    cursor.visitKey(row);
    if (row.main !== revision || events.length >= rowsMax || bytes >= REVISION_BYTES_MAX) break;
    const { value } = cursor;
    bytes += value.length;
    events.push(toEvent(row, value, previous));
  }
  const nextSub = found && row.main === revision ? row.sub : undefined;
  cursor.close();
  return { events, nextSub };
}

function toEvent({ main, sub, isTombstone }: Revision, row: Uint8Array, previous?: PreviousVersions): MvccEvent {
  const { prevMain, prevSub } = previous?.of(sub) ?? { prevMain: PREV_UNKNOWN, prevSub: 0 };
  if (isTombstone) {
    const key = keyOf(row);
    return { type: DELETE, key, main, sub, kv: encodeDeleted(key, main), createRevision: 0, prevMain, prevSub };
  }
  const { key, createRevision } = decodeKeyValue(row);
  return { type: PUT, key, main, sub, kv: row, createRevision, prevMain, prevSub };
}
