/** `quorate verify`: the scrubber's checks on a stopped member's data directory. It changes nothing. */
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { DamagedDataError, isDamage } from '#core/base/damage.ts';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import type { DirectoryPaths } from '#core/ports/directory-access.ts';
import { runWithPauses } from '#core/ports/job.ts';
import { readApplied } from '#server/state/applied-state.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { ThreadViews } from '#adapters/storage/database/thread-views.ts';
import { verifyFile } from '#adapters/storage/database/verify.ts';
import { pagesOfFile } from '#adapters/storage/lmdb/shared-pages.ts';
import { examineWal } from '#adapters/storage/wal/examine.ts';
import { STEP_BYTES, presentSegments } from '#adapters/storage/wal/recovery.ts';
import { lockIdle } from './idle-directory.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { readCheckedCommit } from '#adapters/storage/lmdb/meta-pages.ts';

/** Implements DirectoryAccess.verifyDirectory. */
export async function verifyDirectory(paths: DirectoryPaths, onProgress: (share: number) => void): Promise<string[]> {
  const { files, databaseDir, walDir, release } = lockIdle(paths, 'a running member scrubs its own files');
  try {
    const path = join(databaseDir, DATABASE_FILE);
    if (!files.exists(path)) {
      throw new Error(`${path} does not exist. The data of etcd and of earlier releases has no checksums to verify`);
    }
    const segments = presentSegments(files, walDir).map(({ name }) => join(walDir, name));
    const totalBytes = [path, ...segments].reduce((sum, each) => sum + files.sizeOf(each), 0);
    let readBytes = 0;
    const pause = (): Promise<void> => {
      onProgress(Math.min(1, (readBytes += STEP_BYTES) / totalBytes));
      return nextIteration();
    };
    const finding = await runWithPauses(verifyFile(path), STEP_BYTES, pause);
    const { fault, tail } = await runWithPauses(examineWal({ fs: files, dir: walDir }), 1, pause);
    const faults = [
      ...(finding === undefined ? [] : [`${path}: ${finding.fault}`]),
      ...(fault === undefined ? [] : [fault]),
    ];
    if (faults.length > 0 || tail === undefined) return faults;
    const applied = appliedIndexOf(path);
    const stored = new DataDirectory(files, paths).storedSnapshot()?.index ?? 0;
    if (stored > applied || (applied >= tail.continuesFrom && applied <= tail.lastIndex)) return [];
    return [
      `the WAL in ${walDir} holds entries ${tail.continuesFrom + 1} to ${tail.lastIndex}, but the database is at entry ${applied}`,
    ];
  } finally {
    release();
  }
}

/** Reads the database's pages without opening it. */
export function appliedIndexOf(path: string): number {
  const fd = openSync(path, 'r');
  try {
    return readApplied(new ThreadViews().open(pagesOfFile(fd, readCheckedCommit(fd)))).index;
  } catch (error) {
    // As in a verification, pages that were read and cannot be used are damage.
    if (isDamage(error) || codeOf(error) !== undefined) throw error;
    throw new DamagedDataError(undefined, messageOf(error), { cause: error });
  } finally {
    closeSync(fd);
  }
}
