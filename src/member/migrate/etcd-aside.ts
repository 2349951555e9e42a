/**
 * Preserves etcd's original files when quorate migrates a data directory. They are kept in a subdirectory on which etcd
 * can start, and the guard replaces etcd's database. The replacement is atomic, so one of the two always exists.
 *
 * That subdirectory is in `member`: restore scripts remove only `member`, and then need an empty data directory.
 *
 * The marker file contains the subdirectory's path within the data directory. It exists from before the first copy until everything is done,
 * so that the next start resumes an interrupted attempt.
 */
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { runToEnd, type Work } from '#core/ports/job.ts';
import { messageOf } from '#core/base/thrown.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import { DatabaseError, DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { guardBytes, isGuard } from '#adapters/storage/bbolt/guard.ts';
import { listSegments } from '#adapters/storage/wal/recovery.ts';
import { copySparseInSteps, linkOrCopy, readFileBytes, writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { ETCD_DATABASE_FILE, MIGRATION_MARKER } from '#adapters/storage/database-files.ts';

const ASIDE = 'member/etcd-original';
/** Releases up to 0.7.0 put it beside `member`. */
const EARLIER_ASIDE = /^etcd-original(-\d+)?$/;
const DIR_MODE = 0o700;
/** The snapshot files that etcd keeps next to its database for the WAL's snapshot records. */
export const SNAP_FILE = /\.snap(\.db|\.broken)?$/;

export interface AsideDeps {
  readonly config: Pick<ServerConfig, 'dataDir' | 'walDir'>;
  readonly files: FileSystem;
  /** member/snap. */
  readonly dir: string;
  readonly logger: Logger;
}

/** Installs the guard in a quorate data directory. Call it after whyForeign, and before anything is written to the WAL. */
export function keepEtcdOut(deps: AsideDeps): void {
  const { files, dir, logger } = deps;
  const path = join(dir, ETCD_DATABASE_FILE);
  if (!files.exists(path) || isLeftEmpty(files, path)) return writeFileAtomic(files, path, guardBytes());
  if (isGuard(files, path)) return;
  logger.warn(
    'etcd has run on this data directory; its writes are in the WAL and will be applied to the LMDB database',
    {
      path,
    },
  );
  runToEnd(copyAside(deps));
  finishAside(deps);
}

/** Copies the WAL and hard-links the other files. On a file system error, removes the partial copy and rethrows. */
export function* copyAside(deps: AsideDeps): Work<void> {
  const { config, files, dir } = deps;
  try {
    if (!files.exists(join(dir, MIGRATION_MARKER)))
      writeFileAtomic(files, join(dir, MIGRATION_MARKER), utf8Encode(freeName(deps)));
    const { aside, member, wal, snap } = asideDirs(deps);
    for (const made of [wal, snap]) files.makeDir(made, DIR_MODE);
    // The WAL is copied, not linked, because quorate appends to the original. Preallocated temporary files are skipped.
    for (const { name } of listSegments(files, config.walDir)) {
      yield* copySparseInSteps(files, join(config.walDir, name), join(wal, name));
    }
    for (const name of files.list(dir)) {
      if (name === ETCD_DATABASE_FILE || SNAP_FILE.test(name)) linkOrCopy(files, join(dir, name), join(snap, name));
    }
    for (const changed of [wal, snap, member, aside, dirname(aside)]) files.syncDir(changed);
  } catch (error) {
    removeAside(deps);
    throw error;
  }
}

/** Replaces etcd's database with the guard. The LMDB database and the copy must both be complete. */
export function finishAside(deps: AsideDeps): void {
  const { files, dir, logger } = deps;
  const { aside, snap } = asideDirs(deps);
  writeFileAtomic(files, join(dir, ETCD_DATABASE_FILE), guardBytes());
  for (const name of files.list(dir).filter((found) => SNAP_FILE.test(found))) {
    // An earlier release moved them one by one, and may have been interrupted.
    if (files.exists(join(snap, name))) files.remove(join(dir, name));
    else files.rename(join(dir, name), join(snap, name));
  }
  files.syncDir(snap);
  files.syncDir(dir);
  files.remove(join(dir, MIGRATION_MARKER));
  files.syncDir(dir);
  logger.info('kept the original bbolt database and WAL; delete them when you no longer need to roll back', {
    path: aside,
  });
}

/**
 * Deletes the preserved files where no rollback is needed, because the bbolt database was created only for this member.
 * They take as much space as the LMDB database.
 */
export async function removeOriginal(dataDir: string, name: string = ASIDE): Promise<void> {
  await rm(join(dataDir, name), { recursive: true, force: true });
}

/**
 * Resumes a migration that was interrupted after the LMDB database got its name. Unless the guard is installed, the
 * copy is repeated: etcd's database and the WAL are still unchanged.
 */
export function resumeAside(deps: AsideDeps): void {
  const path = join(deps.dir, ETCD_DATABASE_FILE);
  if (deps.files.exists(path) && !isGuard(deps.files, path)) runToEnd(copyAside(deps));
  // An earlier release may have repeated the migration into another directory.
  if (deps.files.exists(asideDirs(deps).snap)) finishAside(deps);
  else removeAside(deps);
}

/** Undoes copyAside. The marker is removed last, because it names the directory with the other files. */
function removeAside(deps: AsideDeps): void {
  const { files, dir } = deps;
  if (!files.exists(join(dir, MIGRATION_MARKER))) return;
  const { aside, member, wal, snap } = asideDirs(deps);
  for (const copied of [wal, snap]) {
    if (!files.exists(copied)) continue;
    for (const name of files.list(copied)) files.remove(join(copied, name));
    files.removeDir(copied);
  }
  for (const made of [member, aside]) if (files.exists(made)) files.removeDir(made);
  files.remove(join(dir, MIGRATION_MARKER));
  files.syncDir(dir);
}

function asideDirs({ config, files, dir }: AsideDeps): { aside: string; member: string; wal: string; snap: string } {
  const aside = join(config.dataDir, Buffer.from(readFileBytes(files, join(dir, MIGRATION_MARKER))).toString());
  const member = join(aside, 'member');
  return { aside, member, wal: join(member, 'wal'), snap: join(member, 'snap') };
}

/**
 * Moves what earlier releases have preserved into `member`. `reserved` is a name that removeOriginal may delete. A
 * directory that cannot be moved stays, because the member does not need it.
 */
export function moveEarlierOriginals(deps: Omit<AsideDeps, 'dir'>, reserved: string | undefined): void {
  const { config, files, logger } = deps;
  try {
    for (const name of files.list(config.dataDir).filter((each) => EARLIER_ASIDE.test(each))) {
      const from = join(config.dataDir, name);
      if (name === reserved || !files.exists(join(from, 'member/snap', ETCD_DATABASE_FILE))) continue;
      const path = join(config.dataDir, freeName(deps, reserved));
      files.rename(from, path);
      for (const changed of [dirname(path), config.dataDir]) files.syncDir(changed);
      logger.info("moved etcd's original files", { from, path });
    }
  } catch (error) {
    logger.warn("cannot move etcd's original files into the member directory", { error: messageOf(error) });
  }
}

/** Returns an unused path for the subdirectory, within the data directory. */
export function freeName({ config, files }: Pick<AsideDeps, 'config' | 'files'>, reserved?: string): string {
  for (let number = 1; ; number++) {
    const name = number === 1 ? ASIDE : `${ASIDE}-${number}`;
    if (name !== reserved && !files.exists(join(config.dataDir, name))) return name;
  }
}

/** Whether the database is empty. etcd creates an empty one before it locks the WAL or contacts its peers. */
export function isLeftEmpty(files: FileSystem, path: string): boolean {
  const file = files.open(path, 'read');
  try {
    if (file.size() === 0) return true;
    const reader = new DatabaseReader(file);
    return [...reader.buckets().values()].every((bucket) => reader.rows(bucket).next().done === true);
  } catch (error) {
    if (error instanceof DatabaseError) return false;
    throw error;
  } finally {
    file.close();
  }
}
