/** What both kinds of host observe in the same way. */
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { DirectoryInUseError } from '#adapters/storage/directory-lock.ts';
import { lockIdle } from '#member/offline/idle-directory.ts';

/** A bind would prove nothing where `ip_nonlocal_bind` is set, as it often is for keepalived. */
export async function hasAddress(host: string): Promise<boolean> {
  const own = Object.values(networkInterfaces()).flatMap((each = []) => each.map(({ address }) => address));
  const found = await lookup(host, { all: true }).catch(() => []);
  return found.some(({ address }) => address.startsWith('127.') || own.includes(address));
}

export function isRunning(dataDir: string): boolean {
  try {
    lockIdle({ dataDir, walDir: '' }, '').release();
    return false;
  } catch (error) {
    return error instanceof Error && error.cause instanceof DirectoryInUseError;
  }
}
