/** Lists a backup once, with an idle timeout, for a decision that the start waits for. */
import type { Generation } from '#adapters/backup/catalog.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { IdleTimeout } from '#adapters/backup/idle-timeout.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { untilAborted } from '#adapters/backup/until-aborted.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';

export async function listWithin(url: string, idleTimeoutMs: number): Promise<Generation[]> {
  const timeout = new IdleTimeout(new NodeClock(), idleTimeoutMs, new AbortController().signal);
  const { signal } = timeout;
  const list = async (): Promise<Generation[]> => {
    const store = await openObjectStore(url);
    try {
      timeout.refresh();
      return await listBackup({ store, signal }, () => timeout.refresh());
    } finally {
      await store.close();
    }
  };
  try {
    return await untilAborted(list(), signal);
  } finally {
    timeout.end();
  }
}
