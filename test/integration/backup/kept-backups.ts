import { join } from 'node:path';

/** For each release: backup archives, and a JSON file with what that release restored from them. */
export const KEPT_BACKUPS = join(import.meta.dirname, '../../releases/backups');

export interface KeptBackup {
  /** HashKV at some revisions. */
  readonly hashes: Readonly<Record<string, number>>;
  /** The final client-visible state. */
  readonly everything: object;
}

/** Any file of at least 32 bytes is a valid key. This one must never change. */
export function keyFlags(isEncrypted: boolean): string[] {
  return isEncrypted ? [`--key-file=${join(KEPT_BACKUPS, 'backup.key')}`] : [];
}
