/**
 * A separate `wal-dir`. It may be a mount point, so its files move, and the directory stays.
 *
 * No rename covers both directories. So the WAL arrives before its data directory, and leaves after it: an interruption
 * leaves at most a WAL without data, which the next run sets aside.
 */
import * as fs from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { linkOrCopy } from '#adapters/storage/atomic-files.ts';
import type { DirectoryPaths } from '#core/ports/directory-access.ts';
import { MEMBER_DIR } from '#member/bootstrap/directory/data-directory.ts';
import type { Installed } from './config-file.ts';
import { asidePath, hasData, makeDirectory, rename, SECRET, sync, writeFile } from './files.ts';
import type { Owner } from './host.ts';
import { withRightsOf } from './service-user.ts';

const PRIVATE = 0o700;

export interface DataPlace extends DirectoryPaths {
  /** The data directory is a pod's volume, and often a mount point. It stays, and only its folder `member` moves. */
  readonly isFixed?: boolean;
}

/** A free path for a data directory that holds the old data. */
export function asidePathOf({ dataDir, isFixed }: DataPlace): string {
  return asidePath(isFixed === true ? join(dataDir, 'data') : dataDir);
}

/** Moves a member's data in one rename. One of the two directories is that of `place`. */
export function moveData({ isFixed }: DataPlace, from: string, to: string): void {
  if (isFixed !== true) return rename(from, to);
  makeDirectory(to, PRIVATE);
  rename(join(from, MEMBER_DIR), join(to, MEMBER_DIR));
  sync(from);
}

/** Empty if the WAL is at its default place. */
export function walDirOf({ config: { dataDir, walDir } }: Pick<Installed, 'config'>): string {
  return resolve(walDir) === defaultWalDir(dataDir) ? '' : resolve(walDir);
}

/** `given` is the operator's choice, which must neither part data from its WAL nor take another member's. */
export function chooseWalDir(dataDir: string, installed: Installed | undefined, given: string | undefined): string {
  const current = installed === undefined ? '' : walDirOf(installed);
  if (given === undefined || resolve(given) === (current || defaultWalDir(dataDir))) return current;
  const walDir = resolve(given);
  if (hasData(dataDir)) {
    if (installed === undefined && segmentsIn(walDir).length > 0) return walDir;
    throw new Error(`the data in ${dataDir} has its WAL elsewhere: omit --wal-dir, or move that data away first`);
  }
  if (segmentsIn(walDir).length > 0)
    throw new Error(`${walDir} holds a WAL, which may be another member's: move it away, or give another --wal-dir`);
  return resolve(given) === defaultWalDir(dataDir) ? '' : walDir;
}

/** A member that boots on a new disk creates its directory and an empty database, so only a WAL shows that it has its data. */
export function hasLog({ dataDir, walDir }: DirectoryPaths): boolean {
  return hasData(dataDir) && segmentsIn(walDir || defaultWalDir(dataDir)).length > 0;
}

export function isWalOutside({ dataDir, walDir }: DirectoryPaths): boolean {
  return walDir !== '' && relative(dataDir, walDir).split(sep)[0] === '..';
}

/** Throws unless the user can write there afterwards. */
export function prepareWalDir({ dataDir, walDir }: DirectoryPaths, user: Owner | undefined): void {
  makeDirectory(dirname(dataDir), PRIVATE, user);
  if (!fs.existsSync(dirname(walDir)))
    throw new Error(`there is no folder ${dirname(walDir)} for the WAL: check that its volume is mounted`);
  makeDirectory(walDir, PRIVATE, user);
  // A new volume belongs to root.
  if (user !== undefined && fs.readdirSync(walDir).every((name) => name === 'lost+found'))
    fs.lchownSync(walDir, user.uid, user.gid);
  try {
    withRightsOf(user, () => fs.rmdirSync(fs.mkdtempSync(join(walDir, '.probe-'))));
  } catch (error) {
    throw new Error(`the member's user cannot write ${walDir}: check its owner and its volume`, { cause: error });
  }
}

/**
 * Renames a stopped member's data directory to `path`. Its WAL stays on its volume, and a link at the default place
 * leads there, so that every command can read the old data. Returns the folders that hold what was found.
 */
export function setAside(paths: DataPlace, path: string, user: Owner | undefined): string[] {
  const { dataDir, walDir } = paths;
  const movesData = hasData(dataDir);
  const segments = isWalOutside(paths) ? segmentsIn(walDir) : [];
  const kept = asidePath(join(walDir, 'wal'));
  if (segments.length > 0) {
    withRightsOf(user, () => {
      makeDirectory(kept, PRIVATE);
      for (const name of segments) linkOrCopy(new NodeFileSystem(), join(walDir, name), join(kept, name));
      sync(kept);
      if (movesData) linkWal(dataDir, kept);
    });
  } else if (movesData && walDir !== '' && !isWalOutside(paths))
    withRightsOf(user, () => linkWal(dataDir, relative(dirname(defaultWalDir(dataDir)), walDir)));
  if (movesData) moveData(paths, dataDir, path);
  for (const name of segments) withRightsOf(user, () => fs.rmSync(join(walDir, name)));
  if (segments.length > 0) sync(walDir);
  return [...(movesData ? [path] : []), ...(segments.length > 0 ? [kept] : [])];
}

/** Moves the WAL of `staged`, a new data directory that is not in place yet, to where the member will look for it. */
export function installWal(staged: string, paths: DirectoryPaths, user: Owner | undefined): void {
  const { dataDir, walDir } = paths;
  if (walDir === '') return;
  if (hasData(dataDir)) throw new Error(`${dataDir} has appeared meanwhile: run this command again`);
  setAside(paths, asidePath(dataDir), user);
  const from = defaultWalDir(staged);
  const [to, writer] = isWalOutside(paths) ? [walDir, user] : [join(staged, relative(dataDir, walDir)), undefined];
  for (const name of segmentsIn(from)) {
    const content = fs.readFileSync(join(from, name));
    withRightsOf(writer, () => writeFile(join(to, name), content, SECRET));
  }
  fs.rmSync(from, { recursive: true });
}

function linkWal(dataDir: string, target: string): void {
  const link = defaultWalDir(dataDir);
  if (fs.readdirSync(dirname(link)).includes(basename(link))) rename(link, asidePath(link));
  fs.symlinkSync(target, link);
  sync(dirname(link));
}

function defaultWalDir(dataDir: string): string {
  return resolve(dataDir, 'member/wal');
}

/** Oldest first, so that a partly removed WAL never passes for one that is complete. */
function segmentsIn(dir: string): string[] {
  return (fs.existsSync(dir) ? fs.readdirSync(dir) : []).filter((name) => name.endsWith('.wal')).sort();
}
