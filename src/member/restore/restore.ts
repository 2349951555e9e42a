/**
 * `snapshot restore`: creates a data directory in etcd's layout. etcd can start on it, and quorate migrates it at the
 * first start. The `member` directory is renamed into place only once it is complete.
 *
 * Invariant: the outer lock is held before any file changes, because the first step removes what looks like the remains
 * of an interrupted restore.
 */
import { readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative, resolve, sep } from 'node:path';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import { bootstrap, type Bootstrap } from '#server/raft/bootstrap.ts';
import { startProgress } from '#adapters/platform/progress.ts';
import { withPrefixFilter, type RowFilter } from './one-prefix.ts';
import { BACKUP_WORK, removeRestoreWork, UNFINISHED } from './restore-work.ts';
import { writeRestored } from './restored-database.ts';
import { writeRestoredLog, writeRestoredSnap } from './restored-log.ts';
import { checkHash, withDatabase } from './snapshot-file.ts';
import { DataDirectory, MEMBER_DIR } from '../bootstrap/directory/data-directory.ts';
import type { Markers } from '../bootstrap/directory/markers.ts';
import { OUTER_LOCK_FILE, takeOuterLock } from '../bootstrap/directory/outer-lock.ts';
import { ETCD_DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { isTemporaryWalFile, parseSegmentName } from '#adapters/storage/wal/format.ts';

export interface RestoreOptions {
  readonly file: string;
  readonly dataDir: string;
  /** Empty: inside the data directory. */
  readonly walDir: string;
  readonly name: string;
  /** Names and peer URLs of all members of the new cluster. */
  readonly initialCluster: readonly { readonly name: string; readonly peerURLs: readonly string[] }[];
  readonly initialClusterToken: string;
  /** Must match this member's URLs in `initialCluster`. */
  readonly advertisePeerURLs: readonly string[];
  readonly skipHashCheck: boolean;
  /** Amount to add to the revision. If positive, the new revision is marked as compacted. */
  readonly bumpRevision: number;
  /** Restores only the current keys with this prefix, and their leases. Needs `bumpRevision`. */
  readonly prefix?: Uint8Array | undefined;
  /** Restores beside unrelated files, which etcdutl refuses. An existing `member` directory or WAL is always refused. */
  readonly allowOtherFiles?: boolean | undefined;
  /** The caller holds the outer lock. */
  readonly isLocked?: boolean | undefined;
  /** They appear atomically with the restored data. */
  readonly markers?: Markers | undefined;
  /** An abort makes the restore fail, unless it is almost complete. */
  readonly signal?: AbortSignal | undefined;
}

type Directories = Pick<RestoreOptions, 'dataDir' | 'walDir'>;

/** Present at the root of many volumes. */
const LOST_FOUND = 'lost+found';
const PASSED_OVER: ReadonlySet<string> = new Set([UNFINISHED, BACKUP_WORK, OUTER_LOCK_FILE, LOST_FOUND]);
/**
 * A file in UNFINISHED that names the external WAL directory being written. It proves that WAL files left there by an
 * interruption may be removed.
 */
const LOG_BEGUN = 'wal-dir';
/** The source cluster lives on, so a store with one of its prefixes must not replace its history in a backup. */
const PART_MARKERS: Markers = { backupHistory: { began: 'restored', replaces: {} } };

/** On failure, removes what it wrote and rejects with a one-line Error. */
export function restore(options: RestoreOptions): Promise<void> {
  return inEmptyDirectory(options, () => writeDirectory(options));
}

/** Runs `body` with the directory locked, found empty, and cleared of an interrupted restore. */
export async function inEmptyDirectory<T>(options: RestoreOptions, body: () => Promise<T>): Promise<T> {
  // A refusal should not even create the lock file.
  bootstrapOf(options);
  checkEmpty(options);
  const release = options.isLocked === true ? undefined : takeOuterLock(options.dataDir);
  const cleanUp = (): void => {
    removeUnfinished(options);
    removeRestoreWork(options.dataDir);
  };
  try {
    checkEmpty(options);
    removeUnfinished(options);
    // A signal ends the process without unwinding the restore. The cleanup must precede the release of the lock.
    process.prependOnceListener('exit', cleanUp);
    return await body();
  } finally {
    process.off('exit', cleanUp);
    release?.();
  }
}

async function writeDirectory(options: RestoreOptions): Promise<void> {
  const { file, signal, prefix, bumpRevision } = options;
  const first = bootstrapOf(options);
  const work = unfinishedIn(options.dataDir);
  work.create();
  const progress = await startProgress('Restoring');
  const advance = (share: number): void => {
    signal?.throwIfAborted();
    progress.update(share);
  };
  try {
    await withDatabase(file, async (reader, source) => {
      if (!options.skipHashCheck) await checkHash(file, source, (share) => advance(share / 3));
      const target = work.files.open(join(work.databaseDir, ETCD_DATABASE_FILE), 'create');
      try {
        const passes = prefix === undefined ? 1 : 2;
        const onProgress = (): void => advance((1 + (2 * reader.pagesRead) / reader.pages / passes) / 3);
        const write = (filter?: RowFilter): Promise<void> =>
          writeRestored(reader, target, { first, bumpRevision, filter, onProgress });
        await (prefix
          ? withPrefixFilter(reader, prefix, join(work.dataDir, 'prefix.mdb'), onProgress, write)
          : write());
        target.sync();
      } finally {
        target.close();
      }
    });
    await finish(options, first, work);
  } catch (error) {
    rmSync(work.dataDir, { recursive: true, force: true });
    throw error;
  } finally {
    progress.stop();
  }
}

function unfinishedIn(dataDir: string): DataDirectory {
  return new DataDirectory(new NodeFileSystem(), { dataDir: join(dataDir, UNFINISHED) });
}

/**
 * Writes the WAL and renames `member` into place. An external WAL comes first: no member starts on it without its
 * database.
 */
async function finish(options: RestoreOptions, first: Bootstrap, work: DataDirectory): Promise<void> {
  const { dataDir, walDir } = options;
  const { files } = work;
  const target = new DataDirectory(files, options);
  writeRestoredSnap(files, work.databaseDir, first);
  work.writeMarkers(options.prefix === undefined ? (options.markers ?? {}) : PART_MARKERS);
  const withinMember = relative(target.memberDir, target.walDir);
  const isApart = withinMember.split(sep)[0] === '..';
  const log = isApart ? walDir : join(work.memberDir, withinMember);
  // Check again: writing the database may have taken minutes, and the cleanup below must not remove another process's
  // files.
  checkEmpty(options);
  const hadDir = files.exists(log);
  try {
    if (isApart) {
      writeFileSync(join(work.dataDir, LOG_BEGUN), resolve(walDir), { flush: true });
      for (const dir of [work.dataDir, dataDir]) files.syncDir(dir);
    }
    await writeRestoredLog(files, log, first);
    for (const dir of [work.databaseDir, work.memberDir, work.dataDir]) files.syncDir(dir);
    renameSync(work.memberDir, target.memberDir);
    files.syncDir(dataDir);
  } catch (error) {
    if (isApart && hadDir) removeLog(log);
    else if (isApart) rmSync(log, { recursive: true, force: true });
    throw error;
  }
  rmSync(work.dataDir, { recursive: true });
  files.syncDir(dataDir);
}

/** Removes the remains of an interrupted restore, which may be as large as the database. */
export function removeUnfinished(options: Directories): void {
  if (isBegun(options)) removeLog(options.walDir);
  rmSync(join(options.dataDir, UNFINISHED), { recursive: true, force: true });
}

function bootstrapOf(options: RestoreOptions): Bootstrap {
  const { initialCluster, initialClusterToken, name, advertisePeerURLs } = options;
  const self = initialCluster.find((member) => member.name === name);
  if (self === undefined) throw new Error(`couldn't find local name "${name}" in the initial cluster configuration`);
  if ([...self.peerURLs].sort().join() !== [...advertisePeerURLs].sort().join()) {
    throw new Error(
      `--initial-cluster has ${name}=${self.peerURLs.join()} but ` +
        `--initial-advertise-peer-urls=${advertisePeerURLs.join()}`,
    );
  }
  return bootstrap(sha1, initialCluster, initialClusterToken, name);
}

/**
 * Uses etcdutl's messages. Unlike etcdutl, accepts an existing but empty WAL directory, which may be a mounted volume.
 */
function checkEmpty(options: RestoreOptions): void {
  const { dataDir, walDir, allowOtherFiles = false } = options;
  if (!isEmpty(dataDir, (name) => (allowOtherFiles ? name !== MEMBER_DIR : PASSED_OVER.has(name)))) {
    throw new Error(`data-dir "${dataDir}" not empty or could not be read`);
  }
  if (walDir === '') return;
  const hasOurs = isBegun(options);
  const isUnrelated = (name: string): boolean => (allowOtherFiles ? !name.endsWith('.wal') : name === LOST_FOUND);
  const isFree = isEmpty(walDir, (name) => isUnrelated(name) || (hasOurs && isLogFile(name)));
  if (!isFree) throw new Error(`wal-dir "${walDir}" exists`);
}

function isEmpty(dir: string, isPassedOver: (name: string) => boolean): boolean {
  try {
    return readdirSync(dir).every(isPassedOver);
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'ENOENT';
  }
}

/** Whether an interrupted restore had begun to write the WAL in `walDir`. */
function isBegun({ dataDir, walDir }: Directories): boolean {
  const files = new NodeFileSystem();
  // Once `member` has been renamed into place, the WAL is live.
  if (walDir === '' || !files.exists(join(dataDir, UNFINISHED, MEMBER_DIR))) return false;
  // Data that was put there since may have brought its own WAL.
  if (files.exists(join(dataDir, MEMBER_DIR))) return false;
  try {
    return readFileSync(join(dataDir, UNFINISHED, LOG_BEGUN), 'utf8') === resolve(walDir);
  } catch {
    return false;
  }
}

/** Removes the WAL files, but keeps the directory, which existed before the restore. */
function removeLog(dir: string): void {
  const names = new NodeFileSystem().exists(dir) ? readdirSync(dir) : [];
  for (const name of names) if (isLogFile(name)) rmSync(join(dir, name), { force: true });
}

function isLogFile(name: string): boolean {
  return parseSegmentName(name) !== undefined || isTemporaryWalFile(name);
}
