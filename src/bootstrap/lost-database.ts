/**
 * Handles a missing database, for example after an operator moved a corrupt one away. The log can rebuild it only if it
 * goes back to the cluster's first entry. Otherwise the member must not start: the leader considers the log replicated,
 * and would never send the missing state.
 */
import type { ServerConfig } from '../config/server-config.ts';
import type { FileSystem } from '../ports/file-system.ts';
import { listSegments, readWal } from '../storage/wal/recovery.ts';

/** Throws if the existing log cannot rebuild a missing database. Changes nothing. */
export function refuseLostDatabase(files: FileSystem, { dataDir, walDir }: ServerConfig): void {
  const segments = listSegments(files, walDir);
  if (segments.length === 0) return;
  // An interrupted replacement of the WAL leaves older segments before the one that begins the log.
  const isWhole = segments.some(({ index }) => index === 0) && readWal(files, walDir, 0).start.index === 0;
  if (!isWhole) throw new Error(lostDatabase(dataDir, walDir));
}

export function lostDatabase(dataDir: string, walDir: string): string {
  return (
    `the database in ${dataDir} is gone, and the WAL in ${walDir} does not go back to the first entry: remove this member ` +
    'from the cluster, and add it again with an empty data directory'
  );
}
