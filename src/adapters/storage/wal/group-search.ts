/**
 * Finds the groups of writes that follow a bad record. Each group begins with a crc record, and is written only after the
 * previous group was synced. A later group therefore proves that the bad record is no torn write.
 */
import { isReadFailure } from '#core/base/read-failure.ts';
import type { File } from '#core/ports/file-system.ts';
import { isBadRecord } from './errors.ts';
import { FRAME_ALIGN_BYTES, FRAME_HEADER_BYTES, RecordType } from './format.ts';
import { READ_BLOCK_BYTES, SegmentReader, readUntilFailure } from './segment-reader.ts';

const CHUNK_BYTES = 256 * 1024;
const ZEROS = Buffer.alloc(CHUNK_BYTES);
/** The search ends after this many consecutive zeros, because a segment ends in up to 64 MB of them. */
const ZEROS_BYTES_MAX = 8 * 1024 ** 2;
/** A crc record has its type and a checksum of 1 to 5 bytes, each with a tag. */
const RECORD_BYTES_MIN = 4;
const RECORD_BYTES_MAX = 8;

/** Called with each failed read that a search skips. */
export type OnReadFailure = (error: unknown) => void;

/** The offset of the first group at or after `from` whose first two records are intact. */
export function findGroup(file: File, from: number, onFailure?: OnReadFailure): number | undefined {
  const size = file.size();
  const buffer = new Uint8Array(Math.max(0, Math.min(CHUNK_BYTES, size - from)));
  let zerosBytes = 0;
  for (let start = from; start < size && zerosBytes < ZEROS_BYTES_MAX;) {
    const { count, failure } = readUntilFailure(file, buffer, start);
    if (count === 0 && failure !== undefined) onFailure?.(failure);
    const chunk = buffer.subarray(0, count);
    const isZero = ZEROS.subarray(0, chunk.length).equals(chunk);
    zerosBytes = isZero ? zerosBytes + chunk.length : 0;
    for (let at = 0; !isZero && at < chunk.length; at += FRAME_ALIGN_BYTES) {
      if (mayBeCrcFrame(chunk, at) && beginsGroup(file, start + at, onFailure)) return start + at;
    }
    start += chunk.length > 0 ? chunk.length : READ_BLOCK_BYTES - (start % READ_BLOCK_BYTES);
  }
  return undefined;
}

function mayBeCrcFrame(chunk: Uint8Array, at: number): boolean {
  const size = chunk[at] as number;
  if (size < RECORD_BYTES_MIN || size > RECORD_BYTES_MAX || chunk[at + 1] !== 0) return false;
  // The record's type may be in the next chunk.
  return (chunk[at + FRAME_HEADER_BYTES + 1] ?? RecordType.crc) === RecordType.crc;
}

function beginsGroup(file: File, offset: number, onFailure: OnReadFailure | undefined): boolean {
  const reader = new SegmentReader(file, '', true, undefined, offset);
  try {
    return reader.next() === 'record' && reader.next() === 'record';
  } catch (error) {
    if (isReadFailure(error)) onFailure?.(error);
    if (isBadRecord(error)) return false;
    throw error;
  }
}

/**
 * Throws WalCorruptError if the place where `reader` found the end of the log is not its end, and
 * WalUnreadableError if that cannot be known. A file with groups was preallocated to `segmentBytes`.
 */
export function checkLogEnd(file: File, reader: SegmentReader, segmentBytes: number): void {
  let failures = 0;
  const later = findGroup(file, reader.end + FRAME_ALIGN_BYTES, (error) => {
    // One bad block in the unused space must not cost the log. More could hide all later groups.
    if (++failures > 1) throw reader.unreadable(error);
  });
  if (later !== undefined) throw reader.corrupt(`a record is lost, and later writes follow at offset ${later}`);
  if (reader.hasGroups && reader.isAtFileEnd && file.size() < segmentBytes) {
    throw reader.corrupt(`the file was truncated to ${file.size()} bytes`);
  }
}
