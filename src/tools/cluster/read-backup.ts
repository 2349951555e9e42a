/** How all commands read a backup, so that a drill takes the same way as a recovery. */
import type { Generation } from '#adapters/backup/catalog.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { FolderReader } from '#adapters/workers/folder-reader.ts';
import { listWithin } from '#member/restore/list-within.ts';
import { expectedServiceUser, hasSystemd } from './service-user.ts';

/** After this long without a response, the cluster commands take a backup for unreachable. */
export const BACKUP_IDLE_MS = 30_000;
const LIST_IDLE_MS = 60_000;

/**
 * Root reads a folder with the service's rights, because a file server may deny root. With `idleMs`, a mount that hangs
 * fails the calls, and does not keep the command from exiting.
 */
export function openForReading(url: string, idleMs?: number): Promise<ObjectStore> {
  if (URL.parse(url)?.protocol !== 'file:') return openObjectStore(url);
  const account = hasSystemd() ? expectedServiceUser() : undefined;
  if (account === undefined && idleMs === undefined) return openObjectStore(url);
  return Promise.resolve(new FolderReader(url, { account, idleMs }));
}

export function listGenerations(url: string, idleMs?: number): Promise<Generation[]> {
  return listWithin(url, LIST_IDLE_MS, undefined, { open: () => openForReading(url, idleMs) });
}
