/**
 * Writes a copy of a data file without its free pages, in large sequential requests. LMDB's own compacting copy makes
 * two synchronous writes for each large value.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { copyFloorBytes, type VolumeSpace } from '#core/ports/volume.ts';
import { packedMetaPages, readCheckedCommit } from './meta-pages.ts';
import { FILE_MODE } from './open-check.ts';
import { PackedPages } from './packed-pages.ts';
import { META_PAGES } from './page-format.ts';

const MIB = 1024 ** 2;
/** A write to the WAL may queue behind this much. Twice as much of the page cache may be dirty. */
const SYNC_BYTES = 4 * MIB;

/** It can be sent to another thread. */
export interface CopyTask {
  /** The original, and the ID of its newest commit. A later commit invalidates the copy. */
  readonly fd: number;
  readonly txn: number;
  /** The size of the original's used pages. */
  readonly usedBytes: number;
  /** The copy, which must not exist. The caller removes it after a failure. */
  readonly path: string;
}

export type CopyCompact = (task: CopyTask, signal: AbortSignal) => Promise<void>;

/** Reads synchronously, one batch per event-loop iteration. */
export async function copyCompact(
  task: CopyTask,
  signal: AbortSignal,
  spaceAt?: (path: string) => VolumeSpace | undefined,
): Promise<void> {
  const commit = readCheckedCommit(task.fd);
  if (commit.txn !== task.txn) throw new Error(`its meta page has commit ${commit.txn} instead of ${task.txn}`);
  const file = await open(task.path, 'wx', FILE_MODE);
  try {
    // XFS reserves up to as much again for a file that grows by appending.
    await file.truncate(task.usedBytes);
    let position = META_PAGES * commit.pageBytes;
    let syncedPosition = position;
    let syncing: Promise<void> | undefined;
    for (const batch of new PackedPages(task.fd, commit).batches()) {
      signal.throwIfAborted();
      if (position + batch.length > task.usedBytes) throw new Error('its tables have more pages than they record');
      requireSpace(spaceAt?.(task.path), task.usedBytes, position);
      await writeAt(file, batch, position);
      position += batch.length;
      if (position - syncedPosition < SYNC_BYTES) continue;
      await syncing;
      syncedPosition = position;
      syncing = file.datasync();
      // The next batches are read meanwhile. The next `await syncing` reports a failure.
      syncing.catch(() => {});
    }
    await syncing;
    await file.truncate(position);
    await writeAt(file, packedMetaPages(task.fd, commit, position / commit.pageBytes - 1), 0);
    await file.datasync();
  } finally {
    await file.close();
  }
}

/** Throws unless the rest of the copy fits. Other files may grow meanwhile. */
function requireSpace(space: VolumeSpace | undefined, usedBytes: number, writtenBytes: number): void {
  if (space === undefined) return;
  // A small copy is over soon, and may be the only way to free a full volume.
  const neededBytes = usedBytes + Math.min(usedBytes, copyFloorBytes(space));
  const freeBytes = space.freeBytes + writtenBytes;
  if (freeBytes >= neededBytes) return;
  throw new Error(
    `no space for the copy: it needs ${Math.ceil(neededBytes / MIB)} MiB, and ${Math.floor(freeBytes / MIB)} MiB ` +
      'are free; delete keys and compact, or enlarge the volume',
  );
}

async function writeAt(file: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    at += (await file.write(bytes, at, bytes.length - at, position + at)).bytesWritten;
  }
}
