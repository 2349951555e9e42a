/**
 * File locks, which Node lacks. They are the same as etcd's: F_OFD_SETLK on Linux, flock on macOS. The kernel releases
 * a lock when the file's last descriptor closes, however the process ends. Locks also hold across containers that share
 * the file.
 *
 * Only the native add-on of the package fs-native-extensions is loaded. The build puts it beside the bundle.
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

interface Addon {
  /**
   * Throws an Error with a code, EAGAIN if the lock is held elsewhere. `length` 0 locks to the end of the file, however
   * it grows.
   */
  tryLock(fd: number, offset: number, length: number, isExclusive: boolean): void;
}

let addon: Addon | undefined;

export function loadFileLockAddon(): Addon {
  addon ??= createRequire(import.meta.url)(addonPath()) as Addon;
  return addon;
}

/** Returns false if another open file, in this or another process, holds the lock. An exclusive lock needs write access. */
export function tryLockFile(fd: number, isExclusive = true): boolean {
  const locks = loadFileLockAddon();
  try {
    locks.tryLock(fd, 0, 0, isExclusive);
    return true;
  } catch (error) {
    if (error instanceof Error && 'code' in error && (error.code === 'EAGAIN' || error.code === 'EACCES')) return false;
    throw error;
  }
}

function addonPath(): string {
  const machine = `${process.platform}-${process.arch}`;
  const here = fileURLToPath(import.meta.url);
  if (!here.endsWith('.ts')) return here.replace(/\.mjs$/, `.file-lock.${machine}.node`);
  // The package does not export its add-ons.
  const manifest = createRequire(here).resolve('fs-native-extensions/package');
  return join(manifest, '../prebuilds', machine, 'fs-native-extensions.node');
}
