/**
 * Converts a stopped member's data directory to etcd's layout, in place.
 *
 * No entry is applied: the bbolt database gets the state of the last flush, and the WAL keeps everything after it. So
 * the conversion also works if quorate fails while it applies an entry.
 *
 * 1. Write the bbolt database under a temporary name.
 * 2. Write the .snap file, and restart the WAL at the applied index (restart-wal.ts). quorate still serves the directory.
 * 3. Write the marker, and rename the bbolt database over the guard. Both databases are now complete and share the WAL. A
 *    server that starts on either applies whatever the other has appended, or refuses a WAL that does not fit.
 * 4. Remove quorate's database, then the guard against earlier releases, then the marker. In the other order, an earlier
 *    release could run beside a database that a later upgrade would serve.
 */
import { join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { EtcdConversion, ConvertedDirectory } from '#core/ports/directory-access.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { VolumeSpace } from '#core/ports/volume.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { volumeSpace } from '#adapters/platform/volume.ts';
import { readFileBytes, removeIfThere, writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import type { DirectoryLock } from '#adapters/storage/directory-lock.ts';
import { lockStopped } from '../idle-directory.ts';
import { isDiskFull } from '#adapters/storage/disk-full.ts';
import { snapName, writeSnapFile } from '#adapters/storage/snap/snap-files.ts';
import {
  checkDirectory,
  checkOwner,
  checkSettled,
  checkSpace,
  startOnce,
  warningsFor,
  type Directory,
} from './checks.ts';
import { restartWal } from './restart-wal.ts';
import { StoredState } from './stored-state.ts';
import { DataDirectory, type DirectoryState } from '../../bootstrap/directory/data-directory.ts';
import {
  DATABASE_FILE,
  ETCD_DATABASE_FILE,
  ETCD_SNAPSHOT_FILES,
  FORMAT_1_FILE,
  isAuxiliaryFile,
  TO_ETCD_MARKER,
  UPGRADE_FILE,
} from '#adapters/storage/database-files.ts';

/** A starting member removes files with this suffix. */
const UNFINISHED = 'to-etcd.snapshot.tmp';

export interface ConversionDeps {
  readonly files: FileSystem;
  readonly volume: (dir: string) => VolumeSpace | undefined;
}

/** Rejects with a one-line Error. Calling it again completes an interrupted conversion. */
export async function convertToEtcd(
  { dataDir, walDir, onProgress, restoresOwner = false }: EtcdConversion,
  { files, volume }: ConversionDeps = { files: new NodeFileSystem(), volume: volumeSpace },
): Promise<ConvertedDirectory> {
  const data = new DataDirectory(files, { dataDir, walDir });
  const { memberDir, databaseDir: snapDir } = data;
  const directory: Directory = { files, volume, dataDir, memberDir, snapDir, walDir: data.walDir };
  checkDirectory(directory);
  if (!restoresOwner) checkOwner(directory);
  const { lock, release } = lockStopped(directory, 'stop the member first');
  try {
    const state = data.inspect();
    checkSettled(directory, state);
    const warnings = warningsFor(state);
    const stage = stageOf(directory, state);
    if (stage === 'etcd') return { isChanged: false, clusterVersion: undefined, warnings };
    if (stage === 'quorate') await writeEtcdFiles(directory, lock, onProgress);
    const clusterVersion = Buffer.from(readFileBytes(files, join(snapDir, TO_ETCD_MARKER))).toString() || undefined;
    removeQuorateFiles(directory);
    return { isChanged: true, clusterVersion, warnings };
  } finally {
    release();
  }
}

/** Which databases are complete. `both`: a conversion was interrupted in step 4. */
function stageOf({ files, dataDir, snapDir }: Directory, state: DirectoryState): 'quorate' | 'both' | 'etcd' {
  const has = (name: string): boolean => files.exists(join(snapDir, name));
  const own = state.database;
  if (own === FORMAT_1_FILE) {
    throw new Error(`${dataDir} has storage format 1: start this release on it once, and repeat this command`);
  }
  if (own === UPGRADE_FILE) throw startOnce(`the upgrade of ${dataDir} to storage format 2 was interrupted`);
  if (state.etcdDatabase !== 'none') {
    if (has(TO_ETCD_MARKER)) return 'both';
    if (!has(DATABASE_FILE) && !has(FORMAT_1_FILE)) return 'etcd';
    throw startOnce(`${snapDir} holds files of both etcd and quorate`);
  }
  if (own === DATABASE_FILE) return 'quorate';
  throw new Error(`there is no database in ${snapDir}: restore this member from a backup, or replace it`);
}

/** Steps 1 to 3. */
async function writeEtcdFiles(
  directory: Directory,
  lock: DirectoryLock,
  onProgress: EtcdConversion['onProgress'],
): Promise<void> {
  const { files, dataDir, snapDir, walDir } = directory;
  const unfinished = join(snapDir, UNFINISHED);
  removeIfThere(files, unfinished);
  const state = StoredState.open(directory);
  try {
    const databaseBytes = await state.measureDatabase((share) => onProgress(share / 3));
    checkSpace(directory, { databaseBytes, logBytes: state.logBytes });
    await state.writeDatabase(unfinished, databaseBytes, (share) => onProgress((1 + 2 * share) / 3));
    const { applied, log } = state;
    writeSnapFile(files, snapDir, { data: state.legacyStore(), metadata: applied });
    restartWal({ files, walDir, lock }, log, applied);
    const current = snapName(applied.term, applied.index);
    removeMatching(directory, (name) => ETCD_SNAPSHOT_FILES.test(name) && name !== current);
    writeFileAtomic(files, join(snapDir, TO_ETCD_MARKER), utf8Encode(state.clusterVersion ?? ''));
    files.rename(unfinished, join(snapDir, ETCD_DATABASE_FILE));
  } catch (error) {
    removeIfThere(files, unfinished);
    const nextStep = nextStepAfter(error);
    if (nextStep === undefined) throw error;
    throw new Error(`cannot convert ${dataDir}: ${messageOf(error)}. ${nextStep}`, { cause: error });
  } finally {
    state.close();
  }
}

function nextStepAfter(error: unknown): string | undefined {
  if (error instanceof DamagedDataError) return 'Start quorate, which repairs it if it can, and retry';
  return isDiskFull(error) ? 'Its data is intact: free some space and retry' : undefined;
}

/** Step 4. */
function removeQuorateFiles(directory: Directory): void {
  // The rename of step 3 must be durable first, even if an interrupted run made it.
  directory.files.syncDir(directory.snapDir);
  removeMatching(directory, (name) => name === DATABASE_FILE);
  removeMatching(directory, isAuxiliaryFile);
  removeMatching(directory, (name) => name === FORMAT_1_FILE);
  removeMatching(directory, (name) => name === TO_ETCD_MARKER);
}

/** Durably removes files of member/snap. */
function removeMatching({ files, snapDir }: Directory, matches: (name: string) => boolean): void {
  for (const name of files.list(snapDir).filter(matches)) files.remove(join(snapDir, name));
  files.syncDir(snapDir);
}
