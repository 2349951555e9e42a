/**
 * Handles a missing database that no peer and no backup can replace. The log can rebuild it only if it goes back to the
 * cluster's first entry. Otherwise the member must not start: the leader considers the log replicated, and would never
 * send the missing state.
 */
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { listSegments, readWal } from '#adapters/storage/wal/recovery.ts';

type Config = Pick<ServerConfig, 'dataDir' | 'walDir'> & Partial<Pick<ServerConfig, 'restoreFrom'>>;

/** Whether the log can rebuild a missing database. */
export function beginsAtFirstEntry(files: FileSystem, walDir: string): boolean {
  const segments = listSegments(files, walDir);
  // An interrupted replacement of the WAL leaves older segments before the one that begins the log.
  return segments.some(({ index }) => index === 0) && readWal(files, walDir, 0).start.index === 0;
}

export function lostDatabase({ dataDir, walDir, restoreFrom }: Config): string {
  // The WAL may hold writes that the backup lacks, so only an operator may discard it.
  const advice =
    restoreFrom === undefined
      ? 'remove this member from the cluster, and add it again with an empty data directory'
      : 'move the WAL files away to restore the backup';
  return `the database in ${dataDir} is gone, and the WAL in ${walDir} does not go back to the first entry: ${advice}`;
}
