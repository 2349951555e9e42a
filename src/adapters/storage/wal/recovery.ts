import { isReadFailure } from '#core/base/read-failure.ts';
import { must } from '#core/base/assert.ts';
import { equalBytes } from '#core/base/bytes.ts';
import { runToEnd, type Work } from '#core/ports/job.ts';
import { WireError } from '#core/base/wire.ts';
import { decodeMetadata, type Metadata } from '#core/gen/etcdserver.ts';
import { decodeEntry, decodeHardState } from '#core/gen/raftpb.ts';
import { decodeSnapshot } from '#core/gen/walpb.ts';
import type { File, FileSystem } from '#core/ports/file-system.ts';
import type { RecoveredLog } from '#server/raft/durable-log.ts';
import { WalError, WalUnreadableError } from './errors.ts';
import { RecordType, parseSegmentName, type SegmentName } from './format.ts';
import { checkLogEnd } from './group-search.ts';
import { LogAssembler, type KeptWindow } from './log-assembler.ts';
import { SegmentReader } from './segment-reader.ts';

/** Bytes read per step. A step takes some tens of milliseconds unless the disk is slow. */
export const STEP_BYTES = 4 * 1024 * 1024;

/** The contents of a WAL directory, and the state that a writer needs in order to append. */
export interface WalContents extends RecoveredLog {
  /** The metadata record's data, which every file repeats. */
  readonly metadataBytes: Uint8Array;
  readonly segments: readonly SegmentName[];
  /** End of the last file's complete records. Only zeros or a torn write follow. */
  readonly endOffset: number;
  readonly torn: boolean;
  /** The chain of checksums at endOffset. */
  readonly crc: number;
  /** The index of the last entry, or of a mark beyond it. */
  readonly lastIndex: number;
  /** A state at this index or a later one can continue with the entries in the files that were read. */
  readonly continuesFrom: number;
}

export interface ReadOptions extends Partial<KeptWindow> {
  /** The length to which segments are preallocated. Default: a truncated last segment counts as a torn write. */
  readonly segmentBytes?: number | undefined;
  /** Reads only what follows this place, because earlier records are damaged. */
  readonly resume?: ResumePoint | undefined;
}

/** The beginning of a group of writes. */
export interface ResumePoint {
  /** The file with the group, and all later ones. */
  readonly segments: readonly SegmentName[];
  readonly offset: number;
  /** The index of the first entry from there on. */
  readonly firstIndex: number;
  readonly metadataBytes: Uint8Array;
}

/** The directory's WAL files in order; none when it is missing. */
export function listSegments(fs: FileSystem, dir: string): SegmentName[] {
  const segments = presentSegments(fs, dir);
  for (let i = 1; i < segments.length; i++) {
    const [before, after] = [segments[i - 1] as SegmentName, segments[i] as SegmentName];
    // The indexes need not go up: the last entries before a cut may have replaced a longer tail.
    if (after.seq !== before.seq + 1) {
      throw new WalError(`WAL files are missing in ${dir}: ${after.name} comes after ${before.name}`);
    }
  }
  return segments;
}

/** As listSegments, but there may be gaps. */
export function presentSegments(fs: FileSystem, dir: string): SegmentName[] {
  const names = fs.exists(dir) ? fs.list(dir) : [];
  return names.flatMap((name) => parseSegmentName(name) ?? []).sort((a, b) => a.seq - b.seq);
}

/**
 * Reads the log without changing anything on disk. With `from`, reading starts at the file that holds this index, and
 * only later entries are returned. Without it, the entire log is read, and the entries start after the newest snapshot
 * record (mark) that the commit index has reached. `options.bytesMax` limits the entries that are kept.
 *
 * Memory holds the returned entries and a window of the file; without `from`, also the entries between two marks.
 */
export function readWal(fs: FileSystem, dir: string, from: number | undefined, options?: ReadOptions): WalContents {
  return runToEnd(readWalInSteps(fs, dir, from, options));
}

/** readWal in steps of STEP_BYTES, because reading hundreds of megabytes takes seconds. */
export function* readWalInSteps(
  fs: FileSystem,
  dir: string,
  from: number | undefined,
  options: ReadOptions = {},
): Work<WalContents> {
  const { resume } = options;
  const segments = resume?.segments ?? listSegments(fs, dir);
  if (segments.length === 0) throw new WalError(`no WAL files in ${dir}`);
  const first = resume !== undefined ? 0 : from === undefined ? firstSegment(segments) : segmentOf(segments, from);
  if (first === -1) {
    throw new WalError(`WAL files in ${dir} begin at index ${segments[0]?.index}, after index ${from}`);
  }
  const reading = new Reading(from, resume?.firstIndex ?? (segments[first] as SegmentName).index, options);
  for (let i = first; i < segments.length; i++) {
    const path = `${dir}/${(segments[i] as SegmentName).name}`;
    yield* reading.readSegment(fs, path, i === segments.length - 1, i === 0 ? (resume?.offset ?? 0) : 0);
  }
  const contents = reading.result(dir, segments);
  // The term of the entry before the first file is unknown.
  return resume
    ? contents
    : { ...contents, continuesFrom: Math.max(contents.continuesFrom, segments[first]?.index ?? 0) };
}

/** Reads only the member and cluster IDs, which every file repeats. Returns undefined if there is no log. */
export function readWalMetadata(fs: FileSystem, dir: string): Metadata | undefined {
  const [oldest, next] = listSegments(fs, dir);
  if (oldest === undefined) return undefined;
  const path = `${dir}/${oldest.name}`;
  const file = fs.open(path, 'read');
  try {
    const reader = new SegmentReader(file, path, next === undefined, undefined);
    while (reader.next() === 'record') if (reader.type === RecordType.metadata) return decodeMetadata(reader.data);
    throw reader.corrupt('the file has no metadata record');
  } finally {
    file.close();
  }
}

/** Position of the segment with which the log begins. A later one that is named with index 0 replaces all before it (replace.ts). */
export function firstSegment(segments: readonly SegmentName[]): number {
  return Math.max(segmentOf(segments, 0), 0);
}

/** Position of the last segment that begins at or before `index`; -1 when there is none. */
export function segmentOf(segments: readonly SegmentName[], index: number): number {
  return segments.findLastIndex((segment) => segment.index <= index);
}

function openSegment(fs: FileSystem, path: string): File {
  try {
    return fs.open(path, 'read');
  } catch (error) {
    throw isReadFailure(error) ? new WalUnreadableError(path, 0, error) : error;
  }
}

class Reading {
  readonly #log: LogAssembler;
  #metadataBytes: Uint8Array | undefined;
  #metadata: Metadata | undefined;
  #crc: number | undefined;
  #endOffset = 0;
  #torn = false;

  readonly #options: ReadOptions;

  constructor(from: number | undefined, firstIndex: number, options: ReadOptions) {
    const { through, bytesMax = Infinity, resume } = options;
    this.#log = new LogAssembler(from, firstIndex, { through, bytesMax });
    this.#options = options;
    if (resume !== undefined) this.#takeMetadata(resume.metadataBytes);
  }

  *readSegment(fs: FileSystem, path: string, isLast: boolean, offset: number): Work<void> {
    const file = openSegment(fs, path);
    try {
      const reader = new SegmentReader(file, path, isLast, this.#crc, offset);
      let read = reader.next();
      if (read === 'record' && reader.type !== RecordType.crc)
        throw reader.corrupt('the file begins without a crc record');
      let described = offset > 0;
      let pauseAt = STEP_BYTES;
      for (; read === 'record'; read = reader.next()) {
        described ||= reader.type === RecordType.metadata;
        this.#take(reader);
        if (reader.end < pauseAt) continue;
        pauseAt = reader.end + STEP_BYTES;
        yield 1;
      }
      if (!described) throw reader.corrupt('the file has no metadata record');
      if (isLast) checkLogEnd(file, reader, this.#options.segmentBytes ?? 0);
      this.#torn = read === 'torn';
      this.#crc = reader.crc;
      this.#endOffset = reader.end;
    } finally {
      file.close();
    }
  }

  result(dir: string, segments: readonly SegmentName[]): WalContents {
    const { entries, hardState, marks, start, lastIndex, continuesFrom } = this.#log;
    if (hardState.commit > lastIndex) {
      throw new WalError(`WAL in ${dir} ends at index ${lastIndex}, before its commit index ${hardState.commit}`);
    }
    if (lastIndex < start.index) {
      throw new WalError(`WAL in ${dir} ends at index ${lastIndex}, before the stored state's index ${start.index}`);
    }
    if (continuesFrom > start.index) {
      throw new WalError(`WAL in ${dir} lacks entries ${start.index + 1} to ${continuesFrom}`);
    }
    if (!this.#log.hasStart && this.#options.resume === undefined) {
      throw new WalError(`WAL in ${dir} begins at index ${start.index} and has no snapshot mark to start from`);
    }
    return {
      metadata: must(this.#metadata, 'WAL metadata'),
      // A state machine at `start` has applied it, so it is committed, even if the record that says so was not written.
      hardState: { ...hardState, commit: Math.max(hardState.commit, start.index) },
      start,
      entries,
      marks,
      metadataBytes: must(this.#metadataBytes, 'WAL metadata'),
      segments,
      endOffset: this.#endOffset,
      torn: this.#torn,
      crc: must(this.#crc, 'WAL crc'),
      lastIndex,
      continuesFrom,
    };
  }

  #take(reader: SegmentReader): void {
    try {
      const problem = this.#takeRecord(reader);
      if (problem !== undefined) throw reader.corrupt(problem);
    } catch (error) {
      if (error instanceof WireError) throw reader.corrupt(`undecodable data in a record of type ${reader.type}`);
      throw error;
    }
  }

  #takeRecord(reader: SegmentReader): string | undefined {
    switch (reader.type) {
      case RecordType.entry:
        return this.#takeEntry(reader);
      case RecordType.state:
        return this.#log.setState(decodeHardState(reader.data));
      case RecordType.metadata:
        return this.#takeMetadata(reader.data);
      case RecordType.snapshot:
        // The checksum does not cover the type, and a crc record has no data.
        if (reader.data.length === 0) return 'a snapshot record without data';
        this.#log.addMark(decodeSnapshot(reader.data));
        return undefined;
      case RecordType.crc:
        return undefined;
      default:
        return `unknown record type ${reader.type}`;
    }
  }

  #takeMetadata(data: Uint8Array): string | undefined {
    this.#metadataBytes ??= data.slice();
    this.#metadata ??= decodeMetadata(data);
    return equalBytes(this.#metadataBytes, data) ? undefined : 'metadata differs from what came before';
  }

  #takeEntry(reader: SegmentReader): string | undefined {
    const entry = decodeEntry(reader.data);
    if (!this.#log.keeps(entry.index)) return this.#log.skipEntry(entry);
    reader.retain();
    return this.#log.addEntry(entry);
  }
}
