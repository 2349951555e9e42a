/** Finds out which part of a damaged WAL can still be used. It changes no file. */
import { isReadFailure } from '#core/base/read-failure.ts';
import { WireError } from '#core/base/wire.ts';
import { decodeEntry, decodeHardState, type Entry } from '#core/gen/raftpb.ts';
import type { File, FileSystem } from '#core/ports/file-system.ts';
import type { Work } from '#core/ports/job.ts';
import { EntryCursor } from './entry-cursor.ts';
import { WalCorruptError, WalError, isBadRecord } from './errors.ts';
import { FRAME_ALIGN_BYTES, RecordType, SEGMENT_BYTES, type SegmentName } from './format.ts';
import { findGroup, type OnReadFailure } from './group-search.ts';
import {
  firstSegment,
  presentSegments,
  readWalInSteps,
  type ReadOptions,
  type ResumePoint,
  type WalContents,
} from './recovery.ts';
import { SegmentReader } from './segment-reader.ts';

export interface WalLocation {
  readonly fs: FileSystem;
  readonly dir: string;
  readonly segmentBytes?: number | undefined;
}

export interface ExaminedWal {
  /** The first damage or failed read; undefined if the WAL is intact. */
  readonly fault: string | undefined;
  /** A read has failed, so a later examination may find more. */
  readonly isUnreadable: boolean;
  /** The member and cluster IDs, if any file still has them. */
  readonly metadataBytes: Uint8Array | undefined;
  /**
   * What follows the last damage, without the entries. undefined unless it has a hard state and an entry, which makes the
   * term, the vote and the end of the log certain.
   */
  readonly tail: WalContents | undefined;
  /** With these, readWal reads that part. */
  readonly options: ReadOptions;
}

/** With `skipsUnreadable` false, ends at the first failed read instead of searching beyond it. */
export function* examineWal(location: WalLocation, skipsUnreadable = true): Work<ExaminedWal> {
  const { fs, dir, segmentBytes = SEGMENT_BYTES } = location;
  const present = presentSegments(fs, dir);
  let isUnreadable = false;
  const search: Search = { ...location, onFailure: () => (isUnreadable = true) };
  const metadataBytes = present.map(({ name }) => metadataOf(search, name)).find(Boolean);
  // The files after the last gap.
  const consecutive = present.slice(present.findLastIndex(({ seq }, at) => seq - 1 !== present[at - 1]?.seq));
  const segments = consecutive.slice(firstSegment(consecutive));
  let fault: string | undefined;
  for (let resume: ResumePoint | undefined; ;) {
    const options = { segmentBytes, resume };
    try {
      const tail = yield* readWalInSteps(fs, dir, undefined, { ...options, bytesMax: 0 });
      return {
        fault,
        isUnreadable: isUnreadable && fault !== undefined,
        metadataBytes: tail.metadataBytes,
        tail,
        options,
      };
    } catch (error) {
      isUnreadable ||= isReadFailure(error);
      if (!(error instanceof WalError)) throw error;
      fault ??= error.message;
      const continues = metadataBytes !== undefined && (skipsUnreadable || !isUnreadable);
      resume = continues ? resumePoint(search, placeAfter(error, segments, resume), metadataBytes) : undefined;
      if (resume === undefined) return { fault, isUnreadable, metadataBytes, tail: undefined, options };
    }
  }
}

/** The entries after `index`, up to the first damage. */
export function readableEntries(fs: FileSystem, dir: string, index: number): Entry[] {
  const entries: Entry[] = [];
  try {
    // It ends with an error at the end of the log too.
    for (const cursor = new EntryCursor(fs, dir, index); ;)
      for (const entry of cursor.next(Infinity, Infinity)) entries.push(entry);
  } catch (error) {
    if (!(error instanceof WalError)) throw error;
    return entries;
  }
}

/** A search for intact records skips what it cannot read. */
interface Search extends WalLocation {
  readonly onFailure: OnReadFailure;
}

type Place = Pick<ResumePoint, 'segments' | 'offset'>;

/** Where the search for intact records continues. It is always beyond `resume`. */
function placeAfter(error: WalError, all: readonly SegmentName[], resume: Place | undefined): Place {
  // Without a place, the error may only be about a missing file.
  if (!isBadRecord(error)) return { segments: resume === undefined ? all : [], offset: 0 };
  const segments = all.slice(
    Math.max(
      0,
      all.findIndex(({ name }) => error.path.endsWith(name)),
    ),
  );
  const isSameFile = resume?.segments.length === segments.length;
  return { segments, offset: isSameFile ? Math.max(error.offset, resume.offset + FRAME_ALIGN_BYTES) : error.offset };
}

/** The first group from `place` on that is followed by an entry and a hard state before the next damage. */
function resumePoint(search: Search, place: Place, metadataBytes: Uint8Array): ResumePoint | undefined {
  for (const [at, { name }] of place.segments.entries()) {
    const segments = place.segments.slice(at);
    for (let from = at === 0 ? place.offset : 0; ;) {
      const offset = withFile(search, name, (file) => findGroup(file, from, search.onFailure));
      if (offset === undefined) break;
      const firstIndex = firstEntryFrom(search, { segments, offset });
      if (firstIndex !== undefined) return { segments, offset, firstIndex, metadataBytes };
      from = offset + FRAME_ALIGN_BYTES;
    }
  }
  return undefined;
}

/** undefined unless a hard state follows too. */
function firstEntryFrom(search: Search, { segments, offset }: Place): number | undefined {
  let [index, term] = [0, 0];
  for (const [at, { name }] of segments.entries()) {
    const isIntact = readRecords(search, name, at === 0 ? offset : 0, ({ type, data }) => {
      if (type === RecordType.entry) index ||= decodeEntry(data).index;
      if (type === RecordType.state) term ||= decodeHardState(data).term;
      return index === 0 || term === 0;
    });
    if (index > 0 && term > 0) return index;
    if (!isIntact) break;
  }
  return undefined;
}

function metadataOf(search: Search, name: string): Uint8Array | undefined {
  let metadata: Uint8Array | undefined;
  readRecords(search, name, 0, ({ type, data }) => {
    if (type === RecordType.metadata) metadata = data.slice();
    return type === RecordType.crc;
  });
  return metadata;
}

/** Passes records to `take` until it returns false. Returns false if it met a bad record. */
function readRecords(search: Search, name: string, offset: number, take: (record: SegmentReader) => boolean): boolean {
  const isIntact = withFile(search, name, (file) => {
    const reader = new SegmentReader(file, name, false, undefined, offset);
    try {
      while (reader.next() === 'record' && take(reader));
      return true;
    } catch (error) {
      if (error instanceof WalCorruptError || error instanceof WireError) return false;
      throw error;
    }
  });
  return isIntact === true;
}

/** Returns undefined after a read failure. */
function withFile<T>({ fs, dir, onFailure }: Search, name: string, use: (file: File) => T): T | undefined {
  let file: File | undefined;
  try {
    file = fs.open(`${dir}/${name}`, 'read');
    return use(file);
  } catch (error) {
    if (!isReadFailure(error)) throw error;
    onFailure(error);
    return undefined;
  } finally {
    file?.close();
  }
}
