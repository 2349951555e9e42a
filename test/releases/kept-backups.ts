/** The recorded backups of the releases (record-backups.ts). Each release has archives, and a JSON file that describes them. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const KEPT_BACKUPS = join(import.meta.dirname, 'backups');

/** Any file of at least 32 bytes is a valid key. These must never change. */
export const KEY: string = join(KEPT_BACKUPS, 'backup.key');
export const FORMER_KEY: string = join(KEPT_BACKUPS, 'former.key');

export interface RestorePoint {
  readonly generation?: string;
  readonly revision: number;
  /** HashKV, as the release computed it. */
  readonly hash: number;
}

export interface KeptBackup {
  /** Whether the newest generation is encrypted, with KEY. */
  readonly isEncrypted: boolean;
  /** Whether the archive has the writer's data directory, `data`, beside the folder `backup`. */
  readonly hasData: boolean;
  readonly points: readonly RestorePoint[];
  /** A digest of the final client-visible state. */
  readonly everything: object;
}

export function archiveOf(release: string, name: string): string {
  return join(KEPT_BACKUPS, `${release}-${name}.tar.gz`);
}

export function descriptionOf(release: string): string {
  return join(KEPT_BACKUPS, `${release}.json`);
}

/** By the names of their archives. */
export function keptBackups(release: string): Record<string, KeptBackup> {
  const file = descriptionOf(release);
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Record<string, KeptBackup>) : {};
}
