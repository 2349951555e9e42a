/**
 * Locks on open files, which Node does not have: those that etcd takes (F_OFD_SETLK on Linux, flock on macOS). The kernel drops
 * them with the file's last descriptor, however a process ends, and they hold across containers that share the file.
 *
 * Only the native part of package fs-native-extensions is loaded. The build puts it beside the bundle.
 */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

interface Addon {
  /** Throws an Error with a code: EAGAIN where another has the lock. `length` 0: up to the end, wherever that will be. */
  tryLock(fd: number, offset: number, length: number, isExclusive: boolean): void;
}

let addon: Addon | undefined;

export function loadFileLockAddon(): Addon {
  addon ??= createRequire(import.meta.url)(addonPath()) as Addon;
  return addon;
}

/** False: another open file, of this or another process, has the lock. `fd` must be open for writing. */
export function tryLockFile(fd: number): boolean {
  const locks = loadFileLockAddon();
  try {
    locks.tryLock(fd, 0, 0, true);
    return true;
  } catch (error) {
    if (error instanceof Error && 'code' in error && (error.code === 'EAGAIN' || error.code === 'EACCES')) return false;
    throw error;
  }
}

function addonPath(): string {
  const machine = `${process.platform}-${process.arch}`;
  const here = fileURLToPath(import.meta.url);
  if (here.endsWith('.ts')) return `fs-native-extensions/prebuilds/${machine}/fs-native-extensions.node`;
  return here.replace(/\.mjs$/, `.file-lock.${machine}.node`);
}
