/**
 * A member whose database is gone, for instance because somebody moved a corrupt one away. Its log gives everything again where
 * it goes back to the first entry of the cluster. Where it begins with a snapshot, it does not; and the leader, which counts the
 * log as there, would not send what is missing.
 */
import type { ServerConfig } from '../config/server-config.ts';
import type { FileSystem } from '../ports/file-system.ts';
import { listSegments, readWal } from '../storage/wal/recovery.ts';

/** Throws where the log in place cannot make up for a database that is not there. Changes nothing. */
export function refuseLostDatabase(files: FileSystem, { dataDir, walDir }: ServerConfig): void {
  const [oldest] = listSegments(files, walDir);
  if (oldest === undefined) return;
  const isWhole = oldest.index === 0 && readWal(files, walDir, 0).start.index === 0;
  if (!isWhole) throw new Error(lostDatabase(dataDir, walDir));
}

export function lostDatabase(dataDir: string, walDir: string): string {
  return (
    `the database in ${dataDir} is gone, and the WAL in ${walDir} does not go back to the first entry: remove this member ` +
    'from the cluster, and add it again with an empty data directory'
  );
}
