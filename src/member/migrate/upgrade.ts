/**
 * Upgrades a data directory of storage format 1 at the start. The WAL is not touched.
 *
 * 1. The database is converted to UPGRADE_FILE, which is then verified. The old file is only read.
 * 2. The format guard replaces the old file. This is the commit point.
 * 3. UPGRADE_FILE gets its final name.
 *
 * Before the commit point an earlier release can still run and write, so every start discards UPGRADE_FILE and converts
 * again. After it, earlier releases exit, and the next start completes step 3.
 *
 * Earlier releases act on two files before they see the guard: the marker of an etcd import, and the metadata of a
 * leader's snapshot, for which they even delete the guard. Format 2 therefore has other names for both.
 */
import { join } from 'node:path';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import type { Backend } from '#core/mvcc/backend.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { StatVolume } from '#core/ports/volume.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import { readApplied } from '#server/state/applied-state.ts';
import { removeIfThere, removeDatabaseFiles } from '#adapters/storage/atomic-files.ts';
import { DatabaseError } from '#adapters/storage/bbolt/database-error.ts';
import { isDiskFull } from '#adapters/storage/disk-full.ts';
import { readWalMetadata } from '#adapters/storage/wal/recovery.ts';
import { machinesOf } from './adopted-rows.ts';
import { checkIdentity } from './foreign-data.ts';
import { format1BytesInUse } from './format-1-file.ts';
import { hasFormatGuard, installFormatGuard } from './format-guard.ts';
import type { ImportDatabase } from './import-database.ts';
import { findOwnDatabase } from './own-database.ts';
import { missingWal } from './missing-wal.ts';
import { progressLog } from './progress-log.ts';
import {
  BUILT_SNAPSHOT_FILE,
  DATABASE_FILE,
  FORMAT_1_FILE,
  FORMAT_1_MIGRATION_MARKER,
  FORMAT_1_SNAPSHOT_METADATA,
  MIGRATION_MARKER,
  SNAPSHOT_METADATA,
  UPGRADE_FILE,
} from '#adapters/storage/database-files.ts';

const UPGRADING = 'upgrading the database to storage format 2';

export interface UpgradeDeps {
  readonly config: ServerConfig;
  readonly files: FileSystem;
  /** member/snap. */
  readonly dir: string;
  readonly openBackend: (path: string) => Backend;
  readonly importDatabase: ImportDatabase;
  readonly verifier?: Pick<Verifier, 'verifyFile'> | undefined;
  /** The volume of `dir`. */
  readonly statVolume: StatVolume;
  readonly logger: Logger;
  readonly monotonicMs: () => number;
}

/**
 * Does nothing in a directory of format 2. If the database cannot be converted, rejects with a one-line Error and leaves
 * the directory in format 1.
 */
export async function upgradeDirectory(deps: UpgradeDeps): Promise<void> {
  const { files, dir } = deps;
  const own = findOwnDatabase(files, dir);
  if (own !== UPGRADE_FILE) removeDatabaseFiles(files, dir, UPGRADE_FILE);
  if (own === FORMAT_1_FILE) await convertAndCommit(deps);
  else renameIfThere(deps, FORMAT_1_MIGRATION_MARKER, MIGRATION_MARKER);
  if (files.exists(join(dir, FORMAT_1_SNAPSHOT_METADATA))) {
    // The guard comes first: an earlier release deletes a snapshot whose metadata it does not find.
    installFormatGuard(files, dir);
    renameIfThere(deps, FORMAT_1_SNAPSHOT_METADATA, SNAPSHOT_METADATA);
  }
  if (own !== FORMAT_1_FILE && own !== UPGRADE_FILE) return;
  for (const name of [UPGRADE_FILE, FORMAT_1_FILE, `${FORMAT_1_FILE}.tmp`, DATABASE_FILE]) {
    removeIfThere(files, join(dir, `${name}-lock`));
  }
  removeDatabaseFiles(files, dir, BUILT_SNAPSHOT_FILE);
  renameIfThere(deps, UPGRADE_FILE, DATABASE_FILE);
}

async function convertAndCommit(deps: UpgradeDeps): Promise<void> {
  const { files, dir, statVolume, logger, monotonicMs } = deps;
  const path = join(dir, FORMAT_1_FILE);
  const sizeBytes = files.sizeOf(path);
  const freeBytes = statVolume()?.freeBytes ?? Infinity;
  const neededBytes = freeBytes < sizeBytes ? (format1BytesInUse(path) ?? sizeBytes) : sizeBytes;
  if (freeBytes < neededBytes) throw noSpace(path, `it needs ${neededBytes} bytes, and ${freeBytes} are free`);
  const startMs = monotonicMs();
  logger.info(UPGRADING, { path, sizeBytes });
  try {
    await convert(deps);
    renameIfThere(deps, FORMAT_1_MIGRATION_MARKER, MIGRATION_MARKER);
    installFormatGuard(files, dir);
  } catch (error) {
    // If only the sync after the guard's rename has failed, the new file is the only database.
    if (hasFormatGuard(files, dir)) throw error;
    removeDatabaseFiles(files, dir, UPGRADE_FILE);
    removeIfThere(files, `${path}.tmp`);
    if (isDiskFull(error)) throw noSpace(path, 'the volume filled up', error);
    if (!(error instanceof DatabaseError)) throw error;
    throw new Error(
      `the database ${path} is damaged: ${error.message}: restore this member from a backup, or replace it`,
      { cause: error },
    );
  }
  logger.info('upgraded the database to storage format 2', { tookMs: Math.round(monotonicMs() - startMs) });
}

/** Builds UPGRADE_FILE, and checks that the state machines can load it and that the WAL belongs to it. */
async function convert(deps: UpgradeDeps): Promise<void> {
  const { config, dir, openBackend, importDatabase, logger, monotonicMs } = deps;
  const target = join(dir, UPGRADE_FILE);
  const onProgress = progressLog(logger, monotonicMs, UPGRADING);
  await importDatabase({ source: join(dir, FORMAT_1_FILE), format: 1, target, onProgress });
  const finding = await deps.verifier?.verifyFile(target);
  if (finding !== undefined) {
    throw new Error(
      `the upgraded copy ${target} failed its verification: ${finding.fault}. The directory is unchanged: ` +
        'check the disk, and start again',
    );
  }
  const backend = openBackend(target);
  const buffer = new WriteBuffer(backend);
  try {
    machinesOf(buffer, config);
    checkWal(deps, buffer);
  } finally {
    buffer.close();
    backend.close();
  }
}

/** Repeats two checks of the start, so that a wrong --wal-dir is refused before the commit point. */
function checkWal({ config: { dataDir, walDir }, files }: UpgradeDeps, buffer: WriteBuffer): void {
  const metadata = readWalMetadata(files, walDir);
  if (metadata !== undefined) {
    const { nodeID: memberId, clusterID: clusterId } = metadata;
    checkIdentity(buffer, { memberId, clusterId }, dataDir, walDir);
  } else if (readApplied(buffer).index > 0) {
    throw new Error(missingWal({ dataDir, walDir }));
  }
}

function noSpace(path: string, detail: string, cause?: unknown): Error {
  return new Error(
    `not enough free space to upgrade ${path} to storage format 2: ${detail}. The directory is unchanged: ` +
      'enlarge the volume, or compact and defragment with the previous release',
    { cause },
  );
}

/** Syncs before the rename too, because a killed process may not have synced the previous step. */
function renameIfThere({ files, dir }: UpgradeDeps, from: string, to: string): void {
  if (!files.exists(join(dir, from))) return;
  files.syncDir(dir);
  files.rename(join(dir, from), join(dir, to));
  files.syncDir(dir);
}
