/** Reads the conf changes of a log without keeping the other entries in memory. */
import { EntryType, decodeEntry, type Entry } from '../../gen/raftpb.ts';
import type { Work } from '../../ports/job.ts';
import type { FileSystem } from '../../ports/file-system.ts';
import { WalError } from './errors.ts';
import { RecordType } from './format.ts';
import { listSegments, segmentOf, STEP_BYTES } from './recovery.ts';
import { SegmentReader } from './segment-reader.ts';

/** Returns the conf changes in (`after`, `through`]. `through` must be committed, and readWal must accept the log. */
export function* readConfChanges(fs: FileSystem, dir: string, after: number, through: number): Work<Entry[]> {
  const segments = listSegments(fs, dir);
  const first = segmentOf(segments, after + 1);
  if (first === -1)
    throw new WalError(`WAL files in ${dir} begin at index ${segments[0]?.index}, after index ${after}`);
  const found = new Map<number, Entry>();
  let crc: number | undefined;
  for (const { name } of segments.slice(first)) {
    const path = `${dir}/${name}`;
    const file = fs.open(path, 'read');
    try {
      const reader = new SegmentReader(file, path, name === segments.at(-1)?.name, crc);
      let pauseAt = STEP_BYTES;
      while (reader.next() === 'record') {
        if (reader.type === RecordType.entry) take(decodeEntry(reader.data), found);
        if (reader.end < pauseAt) continue;
        pauseAt = reader.end + STEP_BYTES;
        yield 1;
      }
      crc = reader.crc;
    } finally {
      file.close();
    }
  }
  const wanted = [...found.values()].filter(({ index }) => index > after && index <= through);
  return wanted.sort((a, b) => a.index - b.index);
}

/** An entry replaces the one with its index and all after it. */
function take(entry: Entry, found: Map<number, Entry>): void {
  for (const index of found.keys()) if (index >= entry.index) found.delete(index);
  if (entry.type !== EntryType.EntryNormal) found.set(entry.index, { ...entry, data: entry.data.slice() });
}
