import { decodeEntry, decodeHardState, type Entry } from '#core/gen/raftpb.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { EntryReader } from '#server/raft/durable-log.ts';
import { WalCorruptError, WalError } from './errors.ts';
import { RecordType } from './format.ts';
import { listSegments, segmentOf } from './recovery.ts';
import { SegmentReader, type ReadResult } from './segment-reader.ts';

/** The most that one call reads from a file. It takes a few milliseconds. */
const BYTES_PER_CALL = 4 * 1024 * 1024;

/**
 * Reads committed entries from the files of a log that is being written. A later record may replace an entry with the
 * same index. An entry is therefore final only once a later hard state commits it, or once the rest of the log has been
 * read.
 */
export class EntryCursor implements EntryReader {
  readonly #fs: FileSystem;
  readonly #dir: string;
  /** Sequence number of the file being read. */
  #seq: number;
  /** The read position in that file, and the CRC chain there. */
  #offset = 0;
  #crc: number | undefined;
  /** Index of the last entry returned. */
  #index: number;
  #commit = 0;
  /** The entries after #index that were read but not yet returned. */
  #read: Entry[] = [];

  /** Throws WalError if the file with the entry after `index` has been deleted. */
  constructor(fs: FileSystem, dir: string, index: number) {
    this.#fs = fs;
    this.#dir = dir;
    this.#index = index;
    const segments = listSegments(fs, dir);
    const first = segments[segmentOf(segments, index + 1)];
    if (first === undefined) throw new WalError(`the entries after ${index} are not in ${dir} any more`);
    this.#seq = first.seq;
  }

  next(through: number, bytesMax: number): Entry[] {
    const isAtEnd = this.#readMore(bytesMax);
    const certain = isAtEnd ? through : Math.min(through, this.#commit);
    let bytes = 0;
    let count = 0;
    for (const { index, data } of this.#read) {
      if (index > certain || (bytes > 0 && bytes + data.length > bytesMax)) break;
      bytes += data.length;
      count++;
    }
    const entries = this.#read.splice(0, count);
    this.#index = entries.at(-1)?.index ?? this.#index;
    if (count === 0 && isAtEnd && this.#index < through) {
      throw new WalError(`the log in ${this.#dir} ends at ${this.#index}, before entry ${through}`);
    }
    return entries;
  }

  /** Returns true once the end of the log is reached. */
  #readMore(bytesMax: number): boolean {
    const segments = listSegments(this.#fs, this.#dir);
    const at = segments.findIndex(({ seq }) => seq === this.#seq);
    const segment = segments[at];
    if (segment === undefined) throw new WalError(`a file that was being read is gone from ${this.#dir}`);
    // Decided before reading: only a file that already has a successor is known to be complete.
    const isLast = at === segments.length - 1;
    const path = `${this.#dir}/${segment.name}`;
    const file = this.#fs.open(path, 'read');
    try {
      const reader = new SegmentReader(file, path, isLast, this.#crc, this.#offset);
      const end = this.#offset + BYTES_PER_CALL;
      let read: ReadResult = 'record';
      const committedBytes = this.#countCommitted();
      while (reader.end < end && committedBytes() < bytesMax) {
        read = nextOf(reader, isLast);
        if (read !== 'record') break;
        this.#take(reader);
      }
      this.#offset = reader.end;
      this.#crc = reader.crc;
      if (read === 'record') return false;
    } finally {
      file.close();
    }
    if (isLast) return true;
    this.#seq++;
    this.#offset = 0;
    return false;
  }

  /** Returns a running total of the buffered entries that are committed. Under load, the newest ones never are. */
  #countCommitted(): () => number {
    let [count, bytes] = [0, 0];
    return () => {
      const end = Math.min(this.#commit - this.#index, this.#read.length);
      while (count < end) bytes += (this.#read[count++] as Entry).data.length;
      return bytes;
    };
  }

  #take(reader: SegmentReader): void {
    if (reader.type === RecordType.state) this.#commit = Math.max(this.#commit, decodeHardState(reader.data).commit);
    if (reader.type !== RecordType.entry) return;
    const entry = decodeEntry(reader.data);
    if (entry.index <= this.#index) return;
    const at = entry.index - this.#index - 1;
    if (at > this.#read.length) throw reader.corrupt(`entry ${entry.index} does not follow the one before`);
    this.#read.length = at;
    this.#read.push(entry);
    reader.retain();
  }
}

/** A record that is being written may appear corrupt, so corruption in the last file counts as its end. */
function nextOf(reader: SegmentReader, isLast: boolean): ReadResult {
  try {
    return reader.next();
  } catch (error) {
    if (isLast && error instanceof WalCorruptError) return 'end';
    throw error;
  }
}
