/** Finds the file in member/snap that holds quorate's database, in any state of an upgrade. Changes nothing. */
import { join } from 'node:path';
import type { FileSystem } from '#core/ports/file-system.ts';
import { DATABASE_FILE, FORMAT_1_FILE, UPGRADE_FILE } from '#adapters/storage/database-files.ts';
import { hasFormatGuard } from './format-guard.ts';

export type OwnDatabase = typeof DATABASE_FILE | typeof FORMAT_1_FILE | typeof UPGRADE_FILE;

/** Returns the file's name, or undefined if there is no database. Throws if there is one of each format. */
export function findOwnDatabase(files: FileSystem, dir: string): OwnDatabase | undefined {
  const has = (name: string): boolean => files.exists(join(dir, name));
  const isGuarded = hasFormatGuard(files, dir);
  if (has(FORMAT_1_FILE) && !isGuarded) {
    if (!has(DATABASE_FILE)) return FORMAT_1_FILE;
    // No upgrade leads here: the guard was overwritten, or was removed before an earlier release ran.
    throw new Error(
      `found both ${FORMAT_1_FILE} (storage format 1) and ${DATABASE_FILE} (format 2) in ${dir}: move ${FORMAT_1_FILE} away, ` +
        `or move ${DATABASE_FILE} away if you have restored the directory from a copy of format 1`,
    );
  }
  if (has(DATABASE_FILE)) return DATABASE_FILE;
  return isGuarded && has(UPGRADE_FILE) ? UPGRADE_FILE : undefined;
}
