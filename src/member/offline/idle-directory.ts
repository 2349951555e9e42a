/** Keeps servers out of a stopped member's data directory while a command reads it. */
import { join } from 'node:path';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { flockHolder } from '#adapters/platform/flock-holder.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { DirectoryPaths } from '#core/ports/directory-access.ts';
import { DirectoryInUseError, DirectoryLock, LOCK_FILE, type LockPaths } from '#adapters/storage/directory-lock.ts';

export interface IdleDirectory {
  readonly files: NodeFileSystem;
  readonly databaseDir: string;
  readonly walDir: string;
  /** Leaves the directory as it was found. */
  readonly release: () => void;
}

/** Writes nothing. `advice`: what to do instead if a server is using the directory. */
export function lockIdle(paths: DirectoryPaths, advice: string): IdleDirectory {
  const files = new NodeFileSystem();
  const { dataDir, memberDir, databaseDir, walDir } = new DataDirectory(files, paths);
  if (!files.exists(memberDir)) throw new Error(`${dataDir} is no data directory: it has no folder member`);
  const { release } = lockStopped({ files, memberDir, walDir, isReadOnly: true }, advice);
  return { files, databaseDir, walDir, release };
}

/** Locks a directory that is known to exist, by default for writing. */
export function lockStopped(
  { files, memberDir, walDir, isReadOnly = false }: LockPaths,
  advice: string,
): Pick<IdleDirectory, 'release'> & { readonly lock: DirectoryLock } {
  const hadLock = files.exists(join(memberDir, LOCK_FILE));
  try {
    const lock = new DirectoryLock({ files, memberDir, walDir, isReadOnly, flockHolder });
    const release = (): void => {
      if (!hadLock && !isReadOnly) files.remove(join(memberDir, LOCK_FILE));
      lock.release();
    };
    return { lock, release };
  } catch (error) {
    if (!(error instanceof DirectoryInUseError)) throw error;
    throw new Error(`${error.message}: ${advice}`, { cause: error });
  }
}
