/** Lists a backup once, with an idle timeout, for a decision that the start waits for. */
import type { Generation } from '#adapters/backup/catalog.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { IdleTimeout } from '#adapters/backup/idle-timeout.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { abortable } from '#server/sleep.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';

export interface ListOptions {
  readonly open?: typeof openObjectStore;
  /** Rejects with MissingFolder instead of taking a missing folder for an empty one. A prefix in a bucket always exists. */
  readonly needsFolder?: boolean;
}

export class MissingFolder extends Error {}

export async function listWithin(
  url: string,
  idleTimeoutMs: number,
  stopped: AbortSignal = new AbortController().signal,
  { open = openObjectStore, needsFolder = false }: ListOptions = {},
): Promise<Generation[]> {
  const timeout = new IdleTimeout(new NodeClock(), idleTimeoutMs, stopped);
  const { signal } = timeout;
  const list = async (): Promise<Generation[]> => {
    const store = await open(url);
    try {
      signal.throwIfAborted();
      timeout.refresh();
      // Before the listing, so that a volume which is mounted in between does not pass for an empty one.
      if (needsFolder && URL.parse(url)?.protocol === 'file:' && (await store.exists?.({ signal })) === false)
        throw new MissingFolder();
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
