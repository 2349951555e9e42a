/**
 * Migrates a data directory created by etcd or by `snapshot restore`, once, at the first start. The bbolt database is
 * converted to a new LMDB file next to it. The WAL stays in use, after it has been copied aside with the other files
 * that etcd needs (etcd-aside.ts).
 *
 * Renaming the LMDB file is the commit point. An interruption before it leaves etcd's data unchanged. After it, the
 * next start completes the migration.
 */
import { join } from 'node:path';
import { runWithPauses, type Work } from '#core/ports/job.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { CLUSTER_VERSION_MAX } from '#adapters/config/version.ts';
import { EntryType, type Entry } from '#core/gen/raftpb.ts';
import { tooOldFor } from '#core/membership/versions.ts';
import type { Backend } from '#core/mvcc/backend.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import { DatabaseError, DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { withFileKind } from '#adapters/storage/file-kind.ts';
import { EntryCursor } from '#adapters/storage/wal/entry-cursor.ts';
import { walMisfit } from '#adapters/storage/wal/errors.ts';
import { walExists } from '#adapters/storage/wal/open.ts';
import { listSegments, readWal, readWalInSteps, STEP_BYTES, type WalContents } from '#adapters/storage/wal/recovery.ts';
import { appliedIndexOf, appliedTermOf } from './applied-index.ts';
import { adoptRows, type AdoptDeps } from './adopted-rows.ts';
import { copyAside, finishAside, freeName, isLeftEmpty, resumeAside, SNAP_FILE } from './etcd-aside.ts';
import { RESTORE_ADVICE } from './foreign-database.ts';
import { installFormatGuard } from './format-guard.ts';
import { publishedIn, readLegacyState, writesLegacyKey, type Attributes } from './legacy-state.ts';
import { missingWal } from './missing-wal.ts';
import { progressLog } from './progress-log.ts';
import { requestIn, rowsOf, storedCluster, type StoredCluster } from './stored-cluster.ts';
import type { ImportDatabase } from './import-database.ts';
import { removeIfThere, removeDatabaseFiles } from '#adapters/storage/atomic-files.ts';
import { DATABASE_FILE, ETCD_DATABASE_FILE, IMPORT_FILE, MIGRATION_MARKER } from '#adapters/storage/database-files.ts';

const CONVERTING = 'converting bbolt database to LMDB';
/** Memory limit for entries while the WAL is only being scanned. */
const KEPT_BYTES_MAX = 1024 * 1024;

export interface EtcdDataDeps {
  readonly config: ServerConfig;
  readonly files: FileSystem;
  /** member/snap. */
  readonly dir: string;
  readonly openBackend: (path: string) => Backend;
  readonly importDatabase: ImportDatabase;
  readonly logger: Logger;
  readonly monotonicMs: () => number;
  /** Yields to the event loop, so that probes and signals are handled. */
  readonly pause: () => Promise<void>;
  /** Called before the conversion, and rejects to refuse it. */
  readonly checkCluster?: ((cluster: StoredCluster) => Promise<void>) | undefined;
  readonly givenUp?: AdoptDeps['givenUp'];
}

/** If the data cannot be migrated, rejects with a one-line Error and leaves the directory unchanged. */
export async function migrateEtcdData(deps: EtcdDataDeps): Promise<void> {
  const { files, dir } = deps;
  if (files.exists(join(dir, DATABASE_FILE))) return resumeAside(deps);
  if (!files.exists(join(dir, ETCD_DATABASE_FILE))) {
    throw new Error(
      `found ${join(dir, MIGRATION_MARKER)} but neither ${ETCD_DATABASE_FILE} nor ${DATABASE_FILE} beside it: restore this member from a backup, or replace it`,
    );
  }
  if (isNeverUsed(deps)) {
    deps.logger.info('removing the empty database that a failed first start of etcd has left', { dir });
    files.remove(join(dir, ETCD_DATABASE_FILE));
    return files.syncDir(dir);
  }
  try {
    await importDatabase(deps);
    // The data has been validated. From here on, only an I/O error such as a full disk can make the migration fail.
    await runWithPauses(copyAside(deps), 1, deps.pause);
  } catch (error) {
    removeDatabaseFiles(files, dir, IMPORT_FILE);
    throw error;
  }
  removeIfThere(files, join(dir, `${IMPORT_FILE}-lock`));
  removeIfThere(files, join(dir, `${DATABASE_FILE}-lock`));
  installFormatGuard(files, dir);
  files.rename(join(dir, IMPORT_FILE), join(dir, DATABASE_FILE));
  files.syncDir(dir);
  finishAside(deps);
}

/** Whether etcd failed before it stored anything, so that the member can start like one without data. */
function isNeverUsed({ config: { walDir }, files, dir }: EtcdDataDeps): boolean {
  if (files.list(dir).some((name) => name === MIGRATION_MARKER || SNAP_FILE.test(name))) return false;
  const segments = listSegments(files, walDir);
  if (segments.some(({ seq }) => seq > 0) || !isLeftEmpty(files, join(dir, ETCD_DATABASE_FILE))) return false;
  if (segments.length === 0) return true;
  const { lastIndex, hardState } = readWal(files, walDir, 0, { bytesMax: KEPT_BYTES_MAX });
  return lastIndex === 0 && hardState.term === 0;
}

/** Creates the LMDB database under a temporary name. */
async function importDatabase(deps: EtcdDataDeps): Promise<void> {
  const { config, files, dir, openBackend, logger, monotonicMs, pause, givenUp } = deps;
  const { walDir, dataDir } = config;
  removeDatabaseFiles(files, dir, IMPORT_FILE);
  if (!walExists({ fs: files, dir: walDir })) {
    throw new Error(missingWal(config, `${RESTORE_ADVICE}, and give that command the member's --wal-dir`));
  }
  const log = await runWithPauses(scanWal(files, walDir), 1, pause);
  const path = databasePath(deps, log.marks.at(-1)?.index ?? 0);
  const file = files.open(path, 'read');
  try {
    const reader = new DatabaseReader(file);
    const index = appliedIndexOf(reader);
    const { term, tail } = await runWithPauses(readTail(deps, log, reader), 1, pause);
    checkVersions(reader, tail);
    const mark = log.marks.findLast((candidate) => candidate.index <= index);
    const legacy = mark && readLegacyState(files, dir, mark);
    const recent = await runWithPauses(scanEntries(deps, mark?.index ?? 0, log.lastIndex), 1, pause);
    const memberId = log.metadata.nodeID;
    await deps.checkCluster?.(storedCluster({ ...recent, config, memberId, reader, mark, legacy, tail }));
    const startMs = monotonicMs();
    logger.info(CONVERTING, { path, sizeBytes: files.sizeOf(path) });
    const target = join(dir, IMPORT_FILE);
    await deps.importDatabase({ source: path, target, onProgress: progressLog(logger, monotonicMs, CONVERTING) });
    const backend = openBackend(target);
    try {
      const changes = recent.changes.filter((entry) => entry.index <= index);
      await adoptRows(backend, { config, logger, mark, legacy, changes, published: recent.published, term, givenUp });
    } finally {
      backend.close();
    }
    files.syncDir(dir);
    if (legacy?.hasKeys === true || recent.hasLegacyKeys) {
      logger.warn(
        'keys of the v2 API are not converted; only etcd 3.5 or older can read them, from the kept original',
        {
          path: join(dataDir, freeName(deps)),
        },
      );
    }
    logger.info('converted bbolt database to LMDB', { index, tookMs: Math.round(monotonicMs() - startMs) });
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    throw new Error(`the database ${path} is damaged: ${error.message}`, { cause: error });
  } finally {
    file.close();
  }
}

/** Verifies every record. The result has the snapshot records (marks) that the commit index has reached, oldest first. */
function* scanWal(files: FileSystem, walDir: string): Work<WalContents> {
  const oldest = listSegments(files, walDir)[0]?.index ?? 0;
  return yield* readWalInSteps(files, walDir, oldest, { through: Infinity, bytesMax: KEPT_BYTES_MAX });
}

/** Finds the conf changes and the v2 requests in (`after`, `through`], without keeping the other entries. */
function* scanEntries(
  { config, files }: EtcdDataDeps,
  after: number,
  through: number,
): Work<{ changes: Entry[]; published: Attributes[]; hasLegacyKeys: boolean }> {
  const cursor = new EntryCursor(files, config.walDir, after);
  const changes: Entry[] = [];
  const published: Attributes[] = [];
  let hasLegacyKeys = false;
  let index = after;
  while (index < through) {
    for (const entry of cursor.next(through, STEP_BYTES)) {
      if (entry.type === EntryType.EntryNormal) hasLegacyKeys ||= writesLegacyKey(entry.data);
      else changes.push({ ...entry, data: entry.data.slice() });
      const attributes = entry.type === EntryType.EntryNormal ? publishedIn(entry.data) : undefined;
      if (attributes !== undefined) published.push(attributes);
      index = entry.index;
    }
    if (index < through) yield 1;
  }
  return { changes, published, hasLegacyKeys };
}

/**
 * Returns the database to import. If etcd crashed while installing a snapshot from its leader, its own database is
 * older than the WAL's newest snapshot record, and the snapshot's database is next to it.
 */
function databasePath({ files, dir }: EtcdDataDeps, markIndex: number): string {
  const path = join(dir, ETCD_DATABASE_FILE);
  const file = files.open(path, 'read');
  try {
    const index = appliedIndexOf(new DatabaseReader(file));
    if (index >= markIndex) return path;
    const received = join(dir, `${markIndex.toString(16).padStart(16, '0')}.snap.db`);
    if (files.exists(received)) return received;
    throw new Error(
      `the database ${path} is at index ${index}, the log goes on from ${markIndex}: ${received} is missing. ${RESTORE_ADVICE}`,
    );
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    throw new Error(`the database ${path} is damaged: ${withFileKind(error.message, files, path)}`, { cause: error });
  } finally {
    file.close();
  }
}

/**
 * Returns the term of the applied entry, and the entries that etcd has not applied yet. Throws unless the WAL holds the
 * very entries that the database has applied.
 *
 * etcd applies an entry while it writes it to the WAL. After a crash the WAL may therefore lack applied entries, or
 * still hold those of a former leader in their place. A start takes all entries up to the applied index for committed.
 */
function* readTail(
  { config: { dataDir, walDir }, files }: EtcdDataDeps,
  log: WalContents,
  reader: DatabaseReader,
): Work<{ term: number | undefined; tail: readonly Entry[] }> {
  const index = appliedIndexOf(reader);
  const aheadOfWal = (finding: string): Error =>
    new Error(
      `the database in ${dataDir} has applied entry ${index}, but the WAL in ${walDir} ${finding}, as after a crash of etcd: ` +
        `start etcd on this directory, wait until it is healthy, stop it with SIGTERM, and start quorate again. ${RESTORE_ADVICE}`,
    );
  if (log.lastIndex < index) throw aheadOfWal(`ends at index ${log.lastIndex}`);
  const window = { through: index, bytesMax: KEPT_BYTES_MAX };
  const { start, lastIndex, entries } = yield* readWalInSteps(files, walDir, index, window);
  if (start.index > index || lastIndex < index) throw new Error(walMisfit(walDir, start.index, lastIndex, index));
  const { term } = start;
  if (index > log.hardState.commit) {
    const appliedTerm = appliedTermOf(reader);
    // Without a term, as from etcd 3.4, only a member that is alone is certain that no leader has replaced its entries.
    const isSameEntry = appliedTerm === 0 ? rowsOf(reader, 'members').length <= 1 : appliedTerm === term;
    if (!isSameEntry || (term ?? 0) > log.hardState.term) {
      throw aheadOfWal(`is committed only up to index ${log.hardState.commit}, and may hold other entries after it`);
    }
  }
  return { term, tail: entries.filter((entry) => entry.index > index) };
}

/**
 * Throws if the cluster version is newer than this server supports, or will be once the remaining entries are applied.
 */
function checkVersions(reader: DatabaseReader, tail: readonly Entry[]): void {
  const versions = rowsOf(reader, 'cluster')
    .filter(({ key }) => Buffer.from(key).toString() === 'clusterVersion')
    .map(({ value }) => Buffer.from(value).toString());
  for (const version of [...versions, ...tail.map((entry) => requestIn(entry)?.clusterVersionSet?.ver)]) {
    const problem = tooOldFor(version, CLUSTER_VERSION_MAX);
    if (problem !== undefined) throw new Error(problem);
  }
}
