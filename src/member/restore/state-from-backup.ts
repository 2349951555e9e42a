/** Takes a state from a sole member's own generation of its backup. The member's WAL continues from it, so no write is lost. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { lastRestorePoint, type Chain, type Generation } from '#adapters/backup/catalog.ts';
import { keyId, parseBackupKey } from '#adapters/backup/key.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { DamagedObject } from '#adapters/backup/read-chain.ts';
import { markOf } from '#adapters/backup/recent-entries.ts';
import type { WalRange } from '../bootstrap/repair/repair.ts';
import { assemble } from './restore-backup.ts';
import { planRestore } from './restore-plan.ts';
import type { BackupConfig } from '#adapters/config/backup-config.ts';
import { listWithin } from './list-within.ts';
import { BACKUP_WORK } from './restore-work.ts';
import { readGivenFile } from '#adapters/platform/given-files.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';

const LIST_TIMEOUT_MS = 60_000;

/** Implements BackupSource. */
export async function stateFromBackup(
  { to, keyFile }: BackupConfig,
  dataDir: string,
  access: DirectoryAccess,
  range: WalRange,
  use: (file: string) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const key = keyFile === '' ? undefined : parseBackupKey(keyFile, readGivenFile(keyFile));
  const listed = await listWithin(to, LIST_TIMEOUT_MS, signal);
  const generations = listed.filter(({ name, snapshots }) => name.key === keyId(key) && snapshots.length > 0);
  const store = await openObjectStore(to);
  const work = join(dataDir, BACKUP_WORK);
  const damaged = new Map<string, string>();
  try {
    for (;;) {
      const chain = ownChain(generations, range, damaged);
      const source = { store, key, signal };
      try {
        return await use((await assemble({ target: {}, access }, source, chain, work)).file);
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof DamagedObject) || damaged.has(error.object)) throw error;
        damaged.set(error.object, error.message);
      }
    }
  } finally {
    rmSync(work, { recursive: true, force: true });
    await store.close();
  }
}

/** The newest chain of intact objects that ends within the WAL, with the WAL's own entry. */
function ownChain(generations: readonly Generation[], range: WalRange, damaged: ReadonlyMap<string, string>): Chain {
  const { continuesFrom, lastIndex, entryAt } = range;
  const chains = generations.flatMap((generation) => planRestore([generation], {}, damaged).chain ?? []);
  const own = chains.findLast(({ end: { index, mark } }) => {
    const entry =
      mark !== undefined && mark.index > continuesFrom && index <= lastIndex ? entryAt(mark.index) : undefined;
    return entry !== undefined && markOf(entry).hash === mark?.hash;
  });
  if (own !== undefined) return own;
  const newest = chains.at(-1);
  if (newest === undefined) throw new Error(`it has no ${damaged.size > 0 ? 'intact ' : ''}snapshot`);
  const { generation, end } = newest;
  if (end.index < continuesFrom) {
    throw new Error(
      `entries ${end.index + 1} to ${continuesFrom} are neither in generation ${generation.text} nor in the WAL`,
    );
  }
  const reached = lastRestorePoint(generation)?.index;
  throw new Error(
    `generation ${generation.text} ends at entry ${reached}, which is not among the WAL's ${continuesFrom + 1} to ${lastIndex}`,
  );
}
