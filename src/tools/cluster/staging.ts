/**
 * Builds a new data directory beside its final place. Nothing there outlives a command: a second run builds it anew.
 *
 * The parent belongs to the service's user, whose processes can replace any entry with a link while root works in it.
 * So root works in a directory that only it can enter, and reaches that through a descriptor, never by its name.
 */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { chownTree, hasData, makeDirectory } from './files.ts';
import type { Owner } from './host.ts';
import { installWal, moveData, type DataPlace } from './wal-directory.ts';

const PRIVATE = 0o700;
/** The only entry that is ever deleted, so no operator's copy should have this name. */
const CONTENT = 'unfinished.tmp';

export interface Staging {
  /** Where the caller creates the data directory. */
  readonly dir: string;
  /** Makes it durable, gives it to the service's user, and renames it into place. */
  install(): void;
}

export function stagingPathOf({ dataDir, isFixed }: DataPlace): string {
  return `${isFixed === true ? join(dataDir, 'data') : dataDir}.new`;
}

/** `user` is undefined if the member runs as the current user. */
export async function withStaging<T>(
  paths: DataPlace,
  user: Owner | undefined,
  body: (staging: Staging) => Promise<T>,
): Promise<T> {
  const { dataDir } = paths;
  const path = stagingPathOf(paths);
  makeDirectory(dirname(path), PRIVATE, user);
  checkStaging(paths);
  const fd = openPrivate(path, user);
  const parent = user === undefined ? path : `/proc/${process.pid}/fd/${fd}`;
  const dir = join(parent, CONTENT);
  const clear = (): void => fs.rmSync(dir, { recursive: true, force: true });
  const install = (): void => {
    installWal(dir, paths, user);
    chownTree(dir, user);
    moveData(paths, dir, dataDir);
  };
  try {
    clear();
    return await body({ dir, install }).finally(clear);
  } catch (error) {
    if (parent === path || !messageOf(error).includes(parent)) throw error;
    throw new Error(messageOf(error).replaceAll(parent, path), { cause: error });
  } finally {
    fs.closeSync(fd);
    try {
      fs.rmdirSync(path);
    } catch {
      // It holds other files, or has been replaced.
    }
  }
}

/** Throws if a new data directory could not be built, or put in place. */
export function checkStaging(place: DataPlace): void {
  const { dataDir } = place;
  const path = stagingPathOf(place);
  const left = fs.lstatSync(path, { throwIfNoEntry: false });
  if (left !== undefined && (!left.isDirectory() || fs.readdirSync(path).some((name) => name !== CONTENT)))
    throw inTheWay(path);
  const found = fs.lstatSync(dataDir, { throwIfNoEntry: false });
  if (found?.isDirectory() !== true || place.isFixed === true) return;
  if (found.dev !== fs.statSync(dirname(dataDir)).dev)
    throw new Error(`${dataDir} is a mount point, and cannot be replaced: mount the volume at ${dirname(dataDir)}`);
  if (!hasData(dataDir) && fs.readdirSync(dataDir).length > 0)
    throw new Error(`${dataDir} holds files, but no member's data: move it away`);
}

/** Checks the open directory, because its name may mean another one at any time. */
function openPrivate(path: string, user: Owner | undefined): number {
  if (!fs.existsSync(path)) fs.mkdirSync(path, PRIVATE);
  const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_DIRECTORY | fs.constants.O_NOFOLLOW);
  const { uid, mode } = fs.fstatSync(fd);
  if (user === undefined || (uid === process.geteuid?.() && (mode & 0o077) === 0)) return fd;
  fs.closeSync(fd);
  throw inTheWay(path);
}

function inTheWay(path: string): Error {
  return new Error(`the new data is built in ${path}, which this command has not created: move it elsewhere first`);
}
