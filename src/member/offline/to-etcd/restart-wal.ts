/**
 * Restarts a WAL at the applied index. Appending a snapshot record to the last segment would not be enough:
 * - etcd skips the entries up to the record. It would not notice that they replaced a longer tail, and would load that tail.
 * - quorate 0.2.0 migrates an etcd directory only if a segment begins at index 0.
 */
import { join } from 'node:path';
import type { AppliedState } from '#server/state/applied-state.ts';
import { FRAME_HEADER_BYTES, type SegmentName } from '#adapters/storage/wal/format.ts';
import type { WalContents } from '#adapters/storage/wal/recovery.ts';
import { replaceWal, type LockedWal } from '#adapters/storage/wal/replace.ts';

/** `log` must have been read from the applied index. The result is durable on return. */
export function restartWal(wal: LockedWal, log: WalContents, applied: AppliedState): void {
  // Only the last segment may end in a torn write.
  const last = wal.files.open(join(wal.walDir, (log.segments.at(-1) as SegmentName).name), 'write');
  try {
    if (log.torn) last.writeDurable(new Uint8Array(FRAME_HEADER_BYTES), log.endOffset);
  } finally {
    last.close();
  }
  replaceWal(wal, { ...log, start: applied });
}
