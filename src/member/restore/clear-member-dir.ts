/**
 * Makes way for a restore. `member` may exist although it holds no data: a playbook creates it, an operator empties it,
 * or a failed start leaves a lock file and a blank database in it.
 */
import { lstatSync, readdirSync, renameSync, rmSync, statSync, type Dirent } from 'node:fs';
import { join } from 'node:path';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import { LOCK_FILE } from '#adapters/storage/directory-lock.ts';
import { DATABASE_FILE, ETCD_DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';

/** What a start creates in `member/snap` before it has any data. */
const BLANK_FILES: ReadonlySet<string> = new Set([
  ETCD_DATABASE_FILE,
  ...[DATABASE_FILE, FORMAT_1_FILE].flatMap((name) => [name, `${name}-lock`]),
]);
const LEFTOVERS = 'member.before-restore';

/** Frees the name `member` in a blank directory for the restore's atomic rename. Unknown files are kept under another name. */
export function clearMemberDir(dataDir: string, logger: Logger): void {
  const { files, memberDir, databaseDir, walDir } = new DataDirectory(new NodeFileSystem(), { dataDir });
  if (lstatSync(memberDir, { throwIfNoEntry: false }) === undefined) return;
  const { dev } = statSync(dataDir);
  for (const path of [memberDir, databaseDir, walDir]) {
    const found = lstatSync(path, { throwIfNoEntry: false });
    // Replacing it would silently move the data to another disk.
    if (found !== undefined && (found.isSymbolicLink() || found.dev !== dev)) {
      throw new Error(
        `cannot restore into ${dataDir}: ${path} is a symbolic link or a mount point; ` +
          'name the volumes with --data-dir and --wal-dir instead',
      );
    }
  }
  const entries = readdirSync(memberDir, { recursive: true, withFileTypes: true });
  // A file of the same name elsewhere, as in `snap.bak`, may be the operator's only copy.
  const isBlank = ({ parentPath, name }: Dirent): boolean =>
    parentPath === databaseDir ? BLANK_FILES.has(name) : parentPath === memberDir && name === LOCK_FILE;
  if (entries.every((entry) => entry.isDirectory() || isBlank(entry))) {
    rmSync(memberDir, { recursive: true });
    return;
  }
  let aside = join(dataDir, LEFTOVERS);
  for (let number = 2; files.exists(aside); number++) aside = join(dataDir, `${LEFTOVERS}-${number}`);
  renameSync(memberDir, aside);
  logger.warn('the member directory holds files but no data: moved it aside', { path: aside });
}
