/**
 * What an etcd left in a data directory that quorate goes on with. It is kept in a directory of its own, on which an etcd can
 * start, and the guard takes the place of its database: at no moment is there neither.
 *
 * The marker holds the name of that directory. It is there from before the first copy until all is done, so that an interruption
 * is followed by another attempt.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runToEnd, type Work } from '../ports/job.ts';
import { utf8Encode } from '../base/utf8.ts';
import type { ServerConfig } from '../config/server-config.ts';
import type { FileSystem } from '../ports/file-system.ts';
import type { Logger } from '../ports/logger.ts';
import { DatabaseError, DatabaseReader } from '../storage/bbolt/database-reader.ts';
import { guardBytes, isGuard } from '../storage/bbolt/guard.ts';
import { listSegments } from '../storage/wal/recovery.ts';
import { ETCDS, MARKER } from './foreign-data.ts';
import { copySparseInSteps, linkOrCopy, readFileBytes, writeFileAtomic } from '../storage/atomic-files.ts';

const ASIDE = 'etcd-original';
const DIR_MODE = 0o700;
/** What etcd keeps beside its database, for marks in the log. */
const SNAP_FILE = /\.snap(\.db|\.broken)?$/;

export interface AsideDeps {
  readonly config: Pick<ServerConfig, 'dataDir' | 'walDir'>;
  readonly files: FileSystem;
  /** member/snap. */
  readonly dir: string;
  readonly logger: Logger;
}

/** Puts the guard into a directory that is quorate's, before anything is written into its log. */
export function keepEtcdOut(deps: AsideDeps): void {
  const { files, dir, logger } = deps;
  const path = join(dir, ETCDS);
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

/** Copies the log and links the rest. Throws what the file system throws, and leaves nothing then. */
export function* copyAside(deps: AsideDeps): Work<void> {
  const { config, files, dir } = deps;
  try {
    if (!files.exists(join(dir, MARKER))) writeFileAtomic(files, join(dir, MARKER), utf8Encode(freeName(deps)));
    const { aside, member, wal, snap } = asideDirs(deps);
    for (const made of [wal, snap]) files.makeDir(made, DIR_MODE);
    // A copy, because quorate goes on in the original. Not of the files of zeros that are prepared for later.
    for (const { name } of listSegments(files, config.walDir)) {
      yield* copySparseInSteps(files, join(config.walDir, name), join(wal, name));
    }
    for (const name of files.list(dir)) {
      if (name === ETCDS || SNAP_FILE.test(name)) linkOrCopy(files, join(dir, name), join(snap, name));
    }
    for (const changed of [wal, snap, member, aside, config.dataDir]) files.syncDir(changed);
  } catch (error) {
    removeAside(deps);
    throw error;
  }
}

/** quorate's database is there, and the copy too: the guard replaces etcd's database. */
export function finishAside(deps: AsideDeps): void {
  const { files, dir, logger } = deps;
  const { aside, snap } = asideDirs(deps);
  writeFileAtomic(files, join(dir, ETCDS), guardBytes());
  for (const name of files.list(dir).filter((found) => SNAP_FILE.test(found))) {
    // An earlier release moved them one by one, and may have been interrupted.
    if (files.exists(join(snap, name))) files.remove(join(dir, name));
    else files.rename(join(dir, name), join(snap, name));
  }
  files.syncDir(snap);
  files.syncDir(dir);
  files.remove(join(dir, MARKER));
  files.syncDir(dir);
  logger.info('kept the original bbolt database and WAL; delete them when you no longer need to roll back', {
    path: aside,
  });
}

/** For data that were made for this member alone, where nobody has to go back to: they take as much room as its database. */
export async function removeOriginal(dataDir: string, name: string = ASIDE): Promise<void> {
  await rm(join(dataDir, name), { recursive: true, force: true });
}

/** After an interruption between the two: etcd's database is still in its place, and the log as it was. */
export function resumeAside(deps: AsideDeps): void {
  const path = join(deps.dir, ETCDS);
  if (deps.files.exists(path) && !isGuard(deps.files, path)) runToEnd(copyAside(deps));
  finishAside(deps);
}

/** Nothing is taken over after all. The marker goes last: it tells where the rest is. */
function removeAside(deps: AsideDeps): void {
  const { files, dir } = deps;
  if (!files.exists(join(dir, MARKER))) return;
  const { aside, member, wal, snap } = asideDirs(deps);
  for (const copied of [wal, snap]) {
    if (!files.exists(copied)) continue;
    for (const name of files.list(copied)) files.remove(join(copied, name));
    files.removeDir(copied);
  }
  for (const made of [member, aside]) if (files.exists(made)) files.removeDir(made);
  files.remove(join(dir, MARKER));
  files.syncDir(dir);
}

function asideDirs({ config, files, dir }: AsideDeps): { aside: string; member: string; wal: string; snap: string } {
  const aside = join(config.dataDir, Buffer.from(readFileBytes(files, join(dir, MARKER))).toString());
  const member = join(aside, 'member');
  return { aside, member, wal: join(member, 'wal'), snap: join(member, 'snap') };
}

/** For a new directory in the data directory. */
export function freeName({ config, files }: Pick<AsideDeps, 'config' | 'files'>): string {
  for (let number = 1; ; number++) {
    const name = number === 1 ? ASIDE : `${ASIDE}-${number}`;
    if (!files.exists(join(config.dataDir, name))) return name;
  }
}

/** An etcd makes its database before it finds out that it cannot have the log. */
function isLeftEmpty(files: FileSystem, path: string): boolean {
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
