/** The backup that a member writes, as the configuration has it. */
import { stat } from 'node:fs/promises';
import type { Archive } from '#adapters/backup/archive.ts';
import type { BackupCheck } from '#adapters/backup/backup-check.ts';
import type { BackedUpMember } from '#adapters/backup/member-log.ts';
import type { BackupWriter } from '#adapters/backup/writer.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { readGivenFile } from '#adapters/platform/given-files.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Scope } from '#server/scope.ts';
import type { ListBackup } from './backup-overview.ts';
import type { StaleDataCheck } from './stale-data-check.ts';

const HOUR_MS = 3600 * 1000;
/** Kubernetes kills a pod 30 s after its signal, if nothing else is said, and the rest of a stop has to fit in as well. */
const FINISH_MS = 20_000;

export interface BackupDeps {
  /** Owns the backup's thread. */
  readonly scope: Scope;
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly registry: MetricRegistry;
  readonly staleCheck?: Pick<StaleDataCheck, 'beforeWriting'> | undefined;
}

export interface OpenedBackup {
  readonly makeWriter: (member: BackedUpMember) => BackupWriter;
  readonly list: ListBackup;
  readonly keyId: string;
  /** Set by makeWriter(). */
  readonly check: BackupCheck | undefined;
}

/** How much longer a stop may take so that the backup has everything: a member that begins with it may be without its disk the next time. */
export function finishBackupMs({ backup, restoreFrom, initialCluster }: ServerConfig): number {
  // One of several gets its data from the others.
  return backup !== undefined && restoreFrom !== undefined && initialCluster.length === 1 ? FINISH_MS : 0;
}

/**
 * Opens the backup destination, if one is configured. The backup modules are loaded only then. Rejects if the URL is
 * invalid, or if the encryption key is unusable, because data must not leave this machine unencrypted in that case.
 *
 * All access to the destination goes through one archive. A hung folder therefore blocks only one thread of libuv's
 * pool, and leaves the others for WAL syncs.
 */
export async function openBackup(
  config: ServerConfig,
  { scope, clock, logger, registry, staleCheck }: BackupDeps,
): Promise<OpenedBackup | undefined> {
  const { backup, dataDir } = config;
  if (backup === undefined) return undefined;
  const { BackupWriter: Writer } = await import('#adapters/backup/writer.ts');
  const { BackupCheck: Check } = await import('#adapters/backup/backup-check.ts');
  const { ArchiveThread } = await import('#adapters/workers/archive-thread.ts');
  const { keyId, parseEncryptionKey } = await import('#adapters/backup/key.ts');
  const { registerBackupIdentity, registerBackupMetrics } = await import('#adapters/observability/backup-metrics.ts');
  const { localLineage } = await import('./local-lineage.ts');
  const key = backup.keyFile === '' ? undefined : parseEncryptionKey(backup.keyFile, readGivenFile(backup.keyFile));
  // Start the thread before any client is served, rather than when this member becomes the leader.
  const archive = scope.own(await ArchiveThread.open({ url: backup.to, key }, scope.signal));
  const writerLogger = logger.child('backup');
  const id = keyId(key);
  let check: BackupCheck | undefined;
  const makeWriter = (member: BackedUpMember): BackupWriter => {
    void warnOfSameDevice({ archive, dataDir, url: backup.to, logger: writerLogger });
    const writer = new Writer({
      settings: { ...backup, mergeMs: HOUR_MS, finishMs: finishBackupMs(config) },
      keyId: id,
      lineage: localLineage(config, backup, staleCheck),
      archive,
      member,
      clock,
      logger: writerLogger,
    });
    registerBackupMetrics(registry, writer, backup.intervalMs);
    check = new Check({
      url: backup.to,
      keyId: id,
      writeIntervalMs: backup.intervalMs,
      archive,
      writer,
      member,
      clock,
    });
    registerBackupIdentity(registry, id, check);
    return writer;
  };
  return {
    makeWriter,
    list: (signal) => archive.list(signal),
    keyId: id,
    get check() {
      return check;
    },
  };
}

interface Places {
  readonly archive: Archive;
  readonly url: string;
  readonly dataDir: string;
  readonly logger: Logger;
}

/**
 * The folder for a volume is there without the volume, too, and takes a backup that is lost with the data. It is no reason not to start:
 * people try things out on one disk.
 */
async function warnOfSameDevice({ archive, url, dataDir, logger }: Places): Promise<void> {
  try {
    const device = await archive.device(new AbortController().signal);
    if (device === undefined || device !== (await stat(dataDir)).dev) return;
  } catch {
    // The writer finds out what is wrong with the place, and says so until it is well.
    return;
  }
  logger.warn('the backup is on the same disk as the data, and would be lost with them: is its volume mounted?', {
    backup: redactUrl(url),
    dataDir,
  });
}
