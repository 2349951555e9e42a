/** Opens the sources of history that `undo` and `history` share, from their options. */
import { statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Generation } from '#adapters/backup/catalog.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { safeText } from '#core/base/key-text.ts';
import { checkAnyHash, withDatabase } from '#member/restore/snapshot-file.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { keyOptions, keysOf, withBackupAt } from '../data/backup-commands.ts';
import { milliseconds, text, warnOfNoEffect, type Args } from '../data/command-parts.ts';
import { withConnection } from '../client/connection.ts';
import { keyOfGeneration } from '#member/restore/restore-backup.ts';
import { withLocalBackup } from '../data/local-backup.ts';
import { withSnapshotStore } from '../data/snapshot-store.ts';
import type { Output } from '../subcommands.ts';
import { BackupHistory } from './backup-history.ts';
import { SINCE_DEFAULT } from './defaults.ts';
import { LiveCluster } from './live-cluster.ts';
import { StoreHistory } from './store-history.ts';

export const LIVE = 'the live history';

export interface CommandContext {
  readonly args: Args;
  readonly output: Output;
  readonly access: () => Promise<DirectoryAccess>;
}

/** The file that --from names, as a path or a file URL; undefined if it names none. */
export function snapshotPath(args: Args): string | undefined {
  const from = text(args, 'from');
  const path = from.startsWith('file:///') ? fileURLToPath(from) : from;
  return !path.includes('://') && statSync(path, { throwIfNoEntry: false })?.isFile() === true ? path : undefined;
}

/** As in `recover`, `--from backup` means the backup of this machine's member. A snapshot file of that name comes first. */
export async function withLocalSource(args: Args): Promise<Args> {
  if (!('from' in args) || snapshotPath(args) !== undefined) return args;
  return withLocalBackup(text(args, 'from') === 'backup' ? { ...args, from: undefined } : args, 'from');
}

/** Rejects a --from that is no source, and warns of the options that the source does not use. */
export function checkSource({ args, output }: CommandContext): void {
  const from = text(args, 'from');
  if (from !== '' && snapshotPath(args) === undefined) {
    if (/^\w+:\//.test(from)) return;
    throw new Error(
      `--from ${safeText(from)} is neither a snapshot file nor a backup URL, which begins with file:// or s3://`,
    );
  }
  const unused = ['generation', 'since', ...(text(args, 'key-file') === '' ? [] : ['key-file'])];
  warnOfNoEffect(args, output, unused, from === '' ? 'without --from' : 'with a snapshot file');
}

/** The database file of a stopped etcd member has no checksum, and is accepted too. */
export async function withSnapshot<T>(
  path: string,
  body: (snapshot: StoreHistory, source: string) => Promise<T>,
): Promise<T> {
  await withDatabase(path, async (_, file) => {
    await checkAnyHash(path, file, () => {});
  });
  return withSnapshotStore(path, 'Reading', (store) => body(new StoreHistory(store), `snapshot ${safeText(path)}`));
}

/** `readableKey`: see LiveCluster. */
export function withCluster<T>(
  { args, output }: CommandContext,
  readableKey: Uint8Array,
  body: (cluster: LiveCluster) => Promise<T>,
): Promise<T> {
  return withConnection(args, output, (connection) => body(new LiveCluster(connection, readableKey)));
}

export function withBackup<T>(
  { args, output, access }: CommandContext,
  choose: (store: ObjectStore) => Promise<Generation>,
  body: (backup: BackupHistory, generation: Generation) => Promise<T>,
): Promise<T> {
  const keys = keyOptions(keysOf(args));
  const sinceMs = Date.now() - milliseconds({ since: SINCE_DEFAULT, ...args }, 'since');
  return withBackupAt(text(args, 'from'), output, async (store) => {
    const generation = await choose(store);
    const backup = new BackupHistory({
      store,
      generation: generation.text,
      key: keyOfGeneration(generation, keys),
      access: await access(),
      sinceMs,
      warn: (line) => output.error(`Warning: ${line}`),
    });
    try {
      return await body(backup, generation);
    } finally {
      backup.close();
    }
  });
}
