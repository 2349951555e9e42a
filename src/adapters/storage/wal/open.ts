import { encodeMetadata, type MetadataInit } from '#core/gen/etcdserver.ts';
import type { HardState } from '#core/gen/raftpb.ts';
import { encodeSnapshot } from '#core/gen/walpb.ts';
import { runToEnd } from '#core/ports/job.ts';
import { WalError } from './errors.ts';
import {
  FRAME_HEADER_BYTES,
  RecordType,
  SEGMENT_BYTES,
  TEMP_SUFFIX,
  isTemporaryWalFile,
  segmentName,
  type SegmentName,
} from './format.ts';
import type { KeptWindow } from './log-assembler.ts';
import { RecordEncoder } from './record-encoder.ts';
import { listSegments, readWalInSteps, type WalContents } from './recovery.ts';
import { SegmentFile } from './segment-file.ts';
import { Wal } from './wal.ts';
import type { WalOptions } from './wal-options.ts';

const DIR_MODE = 0o700;

/** Whether `dir` holds a log, of etcd or of quorate. */
export function walExists(options: Pick<WalOptions, 'fs' | 'dir'>): boolean {
  return listSegments(options.fs, options.dir).length > 0;
}

/** Creates `dir` and an empty log in it; when this returns, both survive a crash. */
export function createWal(options: WalOptions, metadata: MetadataInit): Wal {
  const { fs, dir } = options;
  if (walExists(options)) throw new WalError(`there is a WAL in ${dir} already`);
  options.beforeChange?.(metadata);
  fs.makeDir(dir, DIR_MODE);
  removeTemporary(options);
  const metadataBytes = encodeMetadata(metadata);
  const encoder = new RecordEncoder(0);
  encoder.crcRecord();
  encoder.record(RecordType.metadata, metadataBytes);
  encoder.record(RecordType.snapshot, encodeSnapshot({}));
  const head = encoder.take();

  const segmentBytes = options.segmentBytes ?? SEGMENT_BYTES;
  const segment = segmentName(0, 0);
  const temporary = `${dir}/${segment.seq}${TEMP_SUFFIX}`;
  const file = fs.open(temporary, 'create');
  try {
    file.truncate(segmentBytes);
    file.writeDurable(head, 0);
    options.lock?.prepare(temporary);
    fs.rename(temporary, `${dir}/${segment.name}`);
    options.lock?.advance();
    fs.syncDir(dir);
    fs.syncDir(parentOf(dir));
  } catch (error) {
    file.close();
    throw error;
  }
  const hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  const end = { metadataBytes, hardState, lastIndex: 0, markIndex: 0, crc: encoder.crc, segments: [segment] };
  return new Wal(options, end, new SegmentFile(file, head.length, segmentBytes, options));
}

/**
 * Opens the log in `dir` for appending, and truncates a torn write at its end. Returns the entries after index `from`
 * (if undefined, after the newest mark), limited by `window`. Everything that is returned is durable. `check` sees the
 * contents before any file is changed, and may throw.
 */
export function openWal(
  options: WalOptions,
  from: number | undefined,
  window?: KeptWindow,
  check?: (log: WalContents) => void,
): { wal: Wal; log: WalContents } {
  const { fs, dir, logger } = options;
  const reading = readWalInSteps(fs, dir, from, { ...window, segmentBytes: options.segmentBytes ?? SEGMENT_BYTES });
  const contents = runToEnd(reading, options.checkGarbage);
  check?.(contents);
  options.beforeChange?.(contents.metadata);
  if (contents.torn) {
    const path = `${dir}/${contents.segments.at(-1)?.name}`;
    logger.warn('cut off a torn write at the end of the WAL', { path, offset: contents.endOffset });
  }
  removeTemporary(options);
  const file = openLast(options, contents);
  // A crashed process may have left a rename that is not yet durable.
  fs.syncDir(dir);
  const end = { ...contents, markIndex: contents.marks.at(-1)?.index };
  return { wal: new Wal(options, end, file), log: contents };
}

function openLast(options: WalOptions, contents: WalContents): SegmentFile {
  const { fs, dir } = options;
  const segmentBytes = options.segmentBytes ?? SEGMENT_BYTES;
  const last = contents.segments.at(-1) as SegmentName;
  const file = fs.open(`${dir}/${last.name}`, 'write');
  try {
    // Fragments of unacknowledged records may follow the last valid record. They must be erased, or they could later be
    // read as a continuation of new records.
    const { endOffset, torn } = contents;
    const hasSpace = endOffset + FRAME_HEADER_BYTES <= segmentBytes;
    // A short file that ends without an empty frame header counts as damaged, so a crash must not leave one.
    if (torn && hasSpace) file.writeDurable(new Uint8Array(FRAME_HEADER_BYTES), endOffset);
    file.truncate(hasSpace ? endOffset + FRAME_HEADER_BYTES : endOffset);
    if (hasSpace) file.truncate(segmentBytes);
    // This also makes the recovered records durable: a crashed process may have left them only in the page cache.
    file.sync();
  } catch (error) {
    file.close();
    throw error;
  }
  return new SegmentFile(file, contents.endOffset, segmentBytes, options);
}

function removeTemporary({ fs, dir }: WalOptions): void {
  for (const name of fs.list(dir)) if (isTemporaryWalFile(name)) fs.remove(`${dir}/${name}`);
}

function parentOf(dir: string): string {
  const slash = dir.replace(/\/+$/, '').lastIndexOf('/');
  if (slash === -1) return '.';
  return slash === 0 ? '/' : dir.slice(0, slash);
}
