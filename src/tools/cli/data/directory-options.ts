/** How commands take a stopped member's data directory: as the argument `path` or as --data-dir, with --wal-dir. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Options } from 'yargs';
import type { DirectoryPaths } from '#core/ports/directory-access.ts';
import { BadArguments, text, type Args } from './command-parts.ts';

export const DIRECTORY_OPTIONS = {
  // Declared as text, so that yargs does not turn a name such as 1.10 into a number.
  path: { type: 'string', hidden: true },
  'data-dir': { type: 'string', describe: "a stopped member's data directory" },
  'wal-dir': { type: 'string', describe: 'its WAL directory, if not in the data directory' },
} as const satisfies Record<string, Options>;

/** Empty if none is given. */
export function pathOf(args: Args): string {
  const [path, dataDir] = [text(args, 'path'), text(args, 'data-dir')];
  if (path !== '' && dataDir !== '') throw new BadArguments('give either a path or --data-dir');
  return path || dataDir;
}

export function directoryOf(args: Args): DirectoryPaths {
  return { dataDir: dataDirOf(pathOf(args)), walDir: text(args, 'wal-dir') };
}

/** For a command that takes several. */
export function directoriesOf(args: Args): DirectoryPaths[] {
  const all = (name: string): string[] => [args[name] ?? []].flat().map(String);
  const [first = '', ...others] = [...all('path'), ...all('data-dir')];
  const walDirs = all('wal-dir');
  if (walDirs.length > 0 && walDirs.length !== others.length + 1) {
    throw new BadArguments('give one --wal-dir for each data directory, in the same order');
  }
  return [first, ...others].map((path, at) => ({ dataDir: dataDirOf(path), walDir: walDirs[at] ?? '' }));
}

/** Also accepts the folder `member`, which log lines and error messages name. */
function dataDirOf(path: string): string {
  if (path === '') throw new Error('name the data directory, as an argument or with --data-dir');
  return /(?:^|\/)member\/*$/.test(path) && existsSync(join(path, 'snap')) ? join(path, '..') : path;
}
