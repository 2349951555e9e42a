/**
 * Replaces a WAL with one new segment that begins at a snapshot, as if the member had received the snapshot there.
 *
 * A reader begins at the last segment whose name has at most the wanted index. The new segment is named with index 0, so
 * its rename atomically replaces all others.
 */
import { join } from 'node:path';
import { assert } from '#core/base/assert.ts';
import { encodeHardState, type Entry, type HardState } from '#core/gen/raftpb.ts';
import { encodeSnapshot } from '#core/gen/walpb.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { SnapshotMarkInit } from '#server/raft/durable-log.ts';
import { writeFileAtomic } from '../atomic-files.ts';
import { RecordType, isTemporaryWalFile, segmentName } from './format.ts';
import { assertConsecutive, RecordEncoder } from './record-encoder.ts';
import { presentSegments } from './recovery.ts';
import type { LogLock } from './wal-options.ts';

export interface LockedWal {
  readonly files: FileSystem;
  readonly walDir: string;
  readonly lock: LogLock;
}

export interface NewLog {
  readonly metadataBytes: Uint8Array;
  /** The CRC chain at the end of the old log. */
  readonly crc: number;
  readonly start: SnapshotMarkInit;
  /** Those after `start`. */
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

/** Durable on return. The old segments are deleted, or renamed with `keptSuffix` if there is one. */
export function replaceWal({ files, walDir, lock }: LockedWal, log: NewLog, keptSuffix?: string): void {
  checkLog(log);
  const old = presentSegments(files, walDir);
  // etcd would reuse a prepared segment without erasing it.
  for (const name of files.list(walDir)) if (isTemporaryWalFile(name)) files.remove(join(walDir, name));
  const path = join(walDir, segmentName((old.at(-1)?.seq ?? -1) + 1, 0).name);
  writeFileAtomic(files, path, encodeSegment(log));
  lock.prepare(path);
  lock.advance();
  for (const { name } of old) {
    // Oldest first and one at a time, so that a crash leaves no gap.
    if (keptSuffix === undefined) files.remove(join(walDir, name));
    else files.rename(join(walDir, name), join(walDir, `${name}${keptSuffix}`));
    files.syncDir(walDir);
  }
}

/** A log that recovery would reject must not replace the old one. */
function checkLog({ start, entries, hardState: { commit } }: NewLog): void {
  assertConsecutive(entries, start.index + 1);
  const numbers = { commit, start: start.index, last: start.index + entries.length };
  assert(commit >= start.index && commit <= numbers.last, 'commit index outside the new log', numbers);
}

function encodeSegment({ crc, metadataBytes, start, hardState, entries }: NewLog): Uint8Array {
  const encoder = new RecordEncoder(crc);
  encoder.crcRecord();
  encoder.record(RecordType.metadata, metadataBytes);
  encoder.record(RecordType.snapshot, encodeSnapshot(start));
  // Entries precede the hard state that commits them, and follow the one that validates the snapshot record.
  encoder.record(RecordType.state, encodeHardState({ ...hardState, commit: start.index }));
  encoder.entries(entries);
  encoder.record(RecordType.state, encodeHardState(hardState));
  return encoder.take();
}
