/** Verifies the checksums of a WAL that is being written. The units of work are the bytes read. */
import { isReadFailure } from '#core/base/read-failure.ts';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import type { File } from '#core/ports/file-system.ts';
import type { Work } from '#core/ports/job.ts';
import type { Finding } from '#core/ports/verifier.ts';
import { WalCorruptError } from './errors.ts';
import type { WalLocation } from './examine.ts';
import { RecordType, SEGMENT_BYTES } from './format.ts';
import { checkLogEnd } from './group-search.ts';
import { firstSegment, presentSegments } from './recovery.ts';
import { SegmentReader } from './segment-reader.ts';

const RECORD_TYPES: ReadonlySet<number> = new Set(Object.values(RecordType));

export function* scrubWal({ fs, dir, segmentBytes = SEGMENT_BYTES }: WalLocation): Work<Finding | undefined> {
  const present = presentSegments(fs, dir);
  const segments = present.slice(firstSegment(present));
  let crc: number | undefined;
  for (const [at, { name }] of segments.entries()) {
    const path = `${dir}/${name}`;
    let file: File | undefined;
    try {
      file = fs.open(path, 'read');
      const reader = new SegmentReader(file, path, false, crc);
      if (at === segments.length - 1) yield* scrubLast(file, path, reader, segmentBytes);
      else while (reader.next() === 'record') yield checkedBytes(reader);
      if (reader.end === 0) throw reader.corrupt('the file has no records');
      crc = reader.crc;
    } catch (error) {
      if (error instanceof WalCorruptError) return { file: 'wal', fault: error.message };
      if (isReadFailure(error)) return { file: 'wal', fault: messageOf(error), isUnreadable: true };
      // The member has deleted the file since the listing.
      if (codeOf(error) !== 'ENOENT') throw error;
      crc = undefined;
    } finally {
      file?.close();
    }
  }
  return undefined;
}

/** A bad record may be one that is being written. It is damaged if it is still bad after later writes were seen. */
function* scrubLast(file: File, path: string, reader: SegmentReader, segmentBytes: number): Work<void> {
  while (readsRecord(reader)) yield checkedBytes(reader);
  try {
    checkLogEnd(file, reader, segmentBytes);
  } catch (error) {
    if (!readsRecord(new SegmentReader(file, path, false, reader.crc, reader.end))) throw error;
  }
}

/** Returns the size of the record that was read last. In etcd's format, the checksum does not cover its type. */
function checkedBytes(reader: SegmentReader): number {
  if (!RECORD_TYPES.has(reader.type)) throw reader.corrupt(`unknown record type ${reader.type}`);
  return reader.end - reader.offset;
}

function readsRecord(reader: SegmentReader): boolean {
  try {
    return reader.next() === 'record';
  } catch (error) {
    if (error instanceof WalCorruptError) return false;
    throw error;
  }
}
