/** The refusal of a database that has no WAL. */
import type { ServerConfig } from '#adapters/config/server-config.ts';

/** `advice` is for a WAL that is lost. By default, it is that for quorate's own database. */
export function missingWal(
  { dataDir, walDir }: Pick<ServerConfig, 'dataDir' | 'walDir'>,
  advice = 'If the WAL is lost, replace this member; without other members, see "The WAL was deleted" in docs/operations.md',
): string {
  return `the database in ${dataDir} is there, but its WAL in ${walDir} is not: check --wal-dir and its volume. ${advice}`;
}
