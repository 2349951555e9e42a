/** Lists a backup once, with an idle timeout, for a decision that the start waits for. */
import type { Generation } from '#adapters/backup/catalog.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { IdleTimeout } from '#adapters/backup/idle-timeout.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { abortable } from '#server/sleep.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';

export async function listWithin(
  url: string,
  idleTimeoutMs: number,
  stopped: AbortSignal = new AbortController().signal,
  open: typeof openObjectStore = openObjectStore,
): Promise<Generation[]> {
  const timeout = new IdleTimeout(new NodeClock(), idleTimeoutMs, stopped);
  const { signal } = timeout;
  const list = async (): Promise<Generation[]> => {
    const store = await open(url);
    try {
      signal.throwIfAborted();
      timeout.refresh();
      return await listBackup({ store, signal }, () => signal.aborted || timeout.refresh());
    } finally {
      await store.close();
    }
  };
  try {
    return await abortable(list(), signal);
  } finally {
    timeout.end();
  }
}
