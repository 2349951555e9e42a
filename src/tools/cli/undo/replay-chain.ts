/** Replays a chain of a backup in a working directory, and shows each step to an observer. */
import type { Chain } from '#adapters/backup/catalog.ts';
import { chainBatches, type BackupSource } from '#adapters/backup/read-chain.ts';
import { asError } from '#core/base/thrown.ts';
import type { DirectoryAccess, LoggedEntry, ReplayedEntry, ReplayedStore } from '#core/ports/directory-access.ts';
import { downloadSnapshot } from '#member/restore/restore-backup.ts';

/** Called for the snapshot, without an entry, and then after each entry, with the time at which it was backed up. */
export type ChainObserver = (store: ReplayedStore, entry?: ReplayedEntry, timeMs?: number) => void;

export interface ChainReplay extends BackupSource {
  readonly access: DirectoryAccess;
  /** Is emptied first. Holds the resulting database afterwards. */
  readonly workDir: string;
  readonly throughRevision?: number | undefined;
  readonly observe?: ChainObserver | undefined;
  /** Backpressure: awaited before each batch of entries is passed on. */
  readonly whenReady?: (() => Promise<void>) | undefined;
}

/** Rejects with what the observer has thrown, or with DamagedObject. */
export async function replayChain(replay: ChainReplay, chain: Chain): Promise<void> {
  const { access, workDir, throughRevision, observe, whenReady } = replay;
  await downloadSnapshot(replay, chain, workDir);
  /** The batches that have been read, but not applied completely. */
  const pending: { lastIndex: number; timeMs: number }[] = [];
  let failure: Error | undefined;
  async function* entries(): AsyncGenerator<readonly LoggedEntry[]> {
    for await (const batch of chainBatches(replay, chain)) {
      await whenReady?.();
      if (failure !== undefined) return;
      if (observe !== undefined) pending.push({ lastIndex: batch.entries.at(-1)?.index ?? 0, timeMs: batch.timeMs });
      yield batch.entries;
    }
  }
  await access.replayInPlace({ workDir, entries: entries(), throughRevision }, (store, entry) => {
    if (observe === undefined || failure !== undefined) return;
    while ((pending[0]?.lastIndex ?? Infinity) < (entry?.index ?? 0)) pending.shift();
    try {
      observe(store, entry, entry && pending[0]?.timeMs);
    } catch (error) {
      // An exception must not reach the apply loop.
      failure = asError(error);
    }
  });
  if (failure !== undefined) throw failure;
}
