/**
 * Restarts a WAL at the applied index, as if the member had received a snapshot there. One new segment gets a snapshot
 * record, the hard state and every later entry. The older segments are then removed.
 *
 * Appending a snapshot record to the last segment would not be enough:
 * - etcd skips the entries up to the record. It would not notice that they replaced a longer tail, and would load that tail.
 * - quorate 0.2.0 migrates an etcd directory only if a segment begins at index 0.
 *
 * A reader begins at the last segment whose name has at most the wanted index. The new segment is named with index 0, so
 * its rename atomically replaces all others.
 */
import { join } from 'node:path';
import { encodeHardState } from '../../gen/raftpb.ts';
import { encodeSnapshot } from '../../gen/walpb.ts';
import type { FileSystem } from '../../ports/file-system.ts';
import type { AppliedState } from '../../server/state/applied-state.ts';
import { writeFileAtomic } from '../../storage/atomic-files.ts';
import { RecordType, segmentName, TEMP_SUFFIX, type SegmentName } from '../../storage/wal/format.ts';
import { RecordEncoder } from '../../storage/wal/record-encoder.ts';
import type { WalContents } from '../../storage/wal/recovery.ts';
import type { LogLock } from '../../storage/wal/wal-options.ts';

export interface LockedWal {
  readonly files: FileSystem;
  readonly walDir: string;
  readonly lock: LogLock;
}

/** `log` must have been read from the applied index. The result is durable on return. */
export function restartWal({ files, walDir, lock }: LockedWal, log: WalContents, applied: AppliedState): void {
  const last = log.segments.at(-1) as SegmentName;
  // etcd would reuse a prepared segment without erasing it.
  for (const name of files.list(walDir)) if (name.endsWith(TEMP_SUFFIX)) files.remove(join(walDir, name));
  // Only the last segment may end in a torn write.
  truncate(files, join(walDir, last.name), log.endOffset);
  const path = join(walDir, segmentName(last.seq + 1, 0).name);
  writeFileAtomic(files, path, encodeSegment(log, applied));
  lock.prepare(path);
  lock.advance();
  for (const { name } of log.segments) {
    // Oldest first and one at a time, so that a crash leaves no gap.
    files.remove(join(walDir, name));
    files.syncDir(walDir);
  }
}

function encodeSegment({ crc, metadataBytes, hardState, entries }: WalContents, applied: AppliedState): Uint8Array {
  const encoder = new RecordEncoder(crc);
  encoder.crcRecord();
  encoder.record(RecordType.metadata, metadataBytes);
  encoder.record(RecordType.snapshot, encodeSnapshot(applied));
  // Entries precede the hard state that commits them, and follow the one that validates the snapshot record.
  encoder.record(RecordType.state, encodeHardState({ ...hardState, commit: applied.index }));
  for (const entry of entries) encoder.entry(entry);
  encoder.record(RecordType.state, encodeHardState(hardState));
  return encoder.take();
}

function truncate(files: FileSystem, path: string, lengthBytes: number): void {
  const file = files.open(path, 'write');
  try {
    file.truncate(lengthBytes);
    file.sync();
  } finally {
    file.close();
  }
}
