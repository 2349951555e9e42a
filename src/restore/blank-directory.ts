/**
 * Decides whether a data directory holds data. `member` may exist even if it does not: a playbook creates it, an
 * operator empties it, or a failed start leaves a lock file and a blank database in it.
 */
import { existsSync, lstatSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ServerConfig } from '../config/server-config.ts';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { flockHolder } from '../platform/flock-holder.ts';
import type { Logger } from '../ports/logger.ts';
import { isGuard } from '../storage/bbolt/guard.ts';
import { DirectoryInUseError, DirectoryLock, LOCK_FILE } from '../storage/directory-lock.ts';
import { openDatabase } from '../storage/database/open.ts';
import { walExists } from '../storage/wal/open.ts';
import { WriteBuffer } from '../mvcc/write-buffer.ts';
import { readApplied } from '../server/state/applied-state.ts';
import { ETCDS } from '../migrate/foreign-data.ts';
import { refuseLostDatabase } from '../bootstrap/lost-database.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '../storage/database-files.ts';
import { getUint64BE } from '../base/bytes.ts';
import { readFormat1Table } from '../migrate/format-1-file.ts';
import { findOwnDatabase, type OwnDatabase } from '../migrate/own-database.ts';
import { APPLIED } from '../mvcc/meta.ts';

/** A snapshot from a leader, of quorate or of etcd, or a database that is being built from one. */
const SNAPSHOT = /^(incoming|import|taken)|\.snap\.db$/;
/** What a start creates before it has any data. */
const BLANK_FILES: ReadonlySet<string> = new Set([
  LOCK_FILE,
  ETCDS,
  ...[DATABASE_FILE, FORMAT_1_FILE].flatMap((name) => [name, `${name}-lock`]),
]);
const LEFTOVERS = 'member.before-restore';

type Directories = Pick<ServerConfig, 'dataDir' | 'walDir'>;

const files = new NodeFileSystem();

/** Whether neither a WAL nor a database with applied entries exists. Throws for a WAL that is useless without its lost database. */
export function isBlank(config: ServerConfig): boolean {
  const { dataDir, walDir } = config;
  const snapDir = join(dataDir, 'member', 'snap');
  const names = existsSync(snapDir) ? readdirSync(snapDir) : [];
  if (names.some((name) => SNAPSHOT.test(name))) return false;
  if (names.includes(ETCDS) && !isPlaceholder(join(snapDir, ETCDS))) return false;
  const own = findOwnDatabase(files, snapDir);
  if (!walExists({ fs: files, dir: walDir })) return own === undefined || isUnused(config, own);
  if (own === undefined) refuseOrphanedWal(config);
  return false;
}

function isPlaceholder(path: string): boolean {
  return files.sizeOf(path) === 0 || isGuard(files, path);
}

function isUnused({ dataDir, walDir }: Directories, own: OwnDatabase): boolean {
  const memberDir = join(dataDir, 'member');
  let lock: DirectoryLock;
  try {
    lock = new DirectoryLock({ files, memberDir, walDir, flockHolder });
  } catch (error) {
    // Another process is bootstrapping here.
    if (error instanceof DirectoryInUseError) return false;
    throw error;
  }
  try {
    const path = join(memberDir, 'snap', own);
    if (own === FORMAT_1_FILE) {
      const index = readFormat1Table(path, 'meta').get(APPLIED.index);
      return index === undefined || getUint64BE(index, 0) === 0;
    }
    const backend = openDatabase({ path, noSync: true });
    const buffer = new WriteBuffer(backend);
    const { index } = readApplied(buffer);
    buffer.close();
    backend.close();
    return index === 0;
  } finally {
    lock.release();
  }
}

/** The WAL may hold writes that the backup lacks, so only an operator may discard it. */
function refuseOrphanedWal(config: ServerConfig): void {
  try {
    refuseLostDatabase(files, config);
  } catch (error) {
    throw new Error(
      `the database in ${config.dataDir} is gone, and the WAL in ${config.walDir} cannot rebuild it: ` +
        'move the WAL files away to restore the backup',
      { cause: error },
    );
  }
}

/** Frees the name `member` in a blank directory for the restore's atomic rename. Unknown files are kept under another name. */
export function clearMemberDir({ dataDir }: Directories, logger: Logger): void {
  const memberDir = join(dataDir, 'member');
  if (lstatSync(memberDir, { throwIfNoEntry: false }) === undefined) return;
  const { dev } = statSync(dataDir);
  for (const path of [memberDir, join(memberDir, 'snap'), join(memberDir, 'wal')]) {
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
  if (entries.every((entry) => entry.isDirectory() || BLANK_FILES.has(entry.name))) {
    rmSync(memberDir, { recursive: true });
    return;
  }
  let aside = join(dataDir, LEFTOVERS);
  for (let number = 2; existsSync(aside); number++) aside = join(dataDir, `${LEFTOVERS}-${number}`);
  renameSync(memberDir, aside);
  logger.warn('the member directory holds files but no data: moved it aside', { path: aside });
}
