/**
 * `--restore-from` for a sole member without data: it restores the backup's newest state, or refuses to start. Only a destination that
 * exists and is empty permits a bootstrap. wiring/stale-data-check.ts covers a member with data.
 */
import { fileURLToPath } from 'node:url';
import { isUnused, type Generation } from '#adapters/backup/catalog.ts';
import { contenders, dismissalAdvice, readHistories, rivalryText } from '#adapters/backup/histories.ts';
import { keyId, NO_KEY, parseBackupKey, type BackupKey } from '#adapters/backup/key.ts';
import { supersede } from '#adapters/backup/lineage.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { messageOf } from '#core/base/thrown.ts';
import { IncompleteBackup, restoreBackup, type RestoreBackupOptions, type Restored } from './restore-backup.ts';
import { removeUnfinished } from './restore.ts';
import type { RestoreFromConfig } from '#adapters/config/backup-config.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { clearMemberDir } from './clear-member-dir.ts';
import { freeName } from '../migrate/etcd-aside.ts';
import { listWithin, MissingFolder } from './list-within.ts';
import { readGivenFile } from '#adapters/platform/given-files.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import type { Member } from '#core/membership/member.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import { removeRestoreWork } from './restore-work.ts';

const LIST_TIMEOUT_MS = 60_000;

/** The step `restore` of a start. It leaves the data in etcd's layout. `leaveMember`: see StartLock. */
export async function restoreAtStart(
  config: ServerConfig,
  from: RestoreFromConfig,
  access: DirectoryAccess,
  logger: Logger,
  leaveMember: () => Promise<void>,
  signal?: AbortSignal,
): Promise<void> {
  const url = redactUrl(from.url);
  const generations = await listWithin(from.url, LIST_TIMEOUT_MS, signal, { needsFolder: true }).catch(
    (error: unknown) => {
      if (error instanceof MissingFolder) throw missingFolderError(config.dataDir, from.url);
      throw new Error(`${config.dataDir} has no data, and the backup at ${url} cannot be listed: ${messageOf(error)}`, {
        cause: error,
      });
    },
  );
  if (isUnused(generations)) {
    logger.warn('there is nothing to restore in the backup yet: beginning without data', { from: url });
    return;
  }
  if (generations.every(({ snapshots }) => snapshots.length === 0)) {
    throw new Error(
      `the backup at ${url} is incomplete: it lists objects but no snapshot. ` +
        'Check that the store lists all objects; to start with an empty cluster, use an empty backup destination',
    );
  }
  const rivals = contenders(readHistories(generations));
  if (rivals.length > 1)
    throw new Error(`${config.dataDir} has no data, and ${rivalryText(rivals)}: ${dismissalAdvice(url)}`);
  const startMs = performance.now();
  logger.info('there are no data: restoring them from the backup', { from: url });
  await leaveMember();
  signal?.throwIfAborted();
  clearMemberDir(config.dataDir, logger);
  try {
    const keyFor = keyChooser(from, generations, logger);
    logRestored(logger, await restoreNewest(config, from, { access, keyFor, signal }), startMs);
  } catch (error) {
    throw error instanceof IncompleteBackup ? incompleteError(error, url) : error;
  }
}

function missingFolderError(dataDir: string, url: string): Error {
  const folder = fileURLToPath(url);
  return new Error(
    `${dataDir} has no data, and the backup's folder ${folder} does not exist: mount its volume. ` +
      `To begin with an empty cluster, run \`mkdir ${shellWord(folder)}\` as the member's user`,
  );
}

export function removeInterrupted(config: ServerConfig): void {
  removeUnfinished(config);
  removeRestoreWork(config.dataDir);
}

type KeyChooser = (generation: Generation) => BackupKey | undefined;

async function restoreNewest(
  config: ServerConfig,
  from: RestoreFromConfig,
  { access, keyFor, signal }: Required<Pick<RestoreBackupOptions, 'access' | 'keyFor' | 'signal'>>,
): Promise<Restored> {
  const { dataDir, walDir, name, initialCluster, initialClusterToken, initialAdvertisePeerUrls } = config;
  const store = await openObjectStore(from.url);
  try {
    return await restoreBackup({
      store,
      url: from.url,
      key: undefined,
      keyFor,
      target: {},
      exact: false,
      tolerated: from.allowIncomplete === true ? ['missing', 'damaged'] : [],
      access,
      signal,
      dataDir,
      walDir,
      isLocked: true,
      allowOtherFiles: true,
      name,
      initialCluster,
      initialClusterToken,
      advertisePeerURLs: initialAdvertisePeerUrls.map(({ text }) => text),
      checkVoters: (voters) => checkVoters(voters, from),
      markersFor: (generations) => ({
        automaticRestore: { importCopy: freeName({ config, files: new NodeFileSystem() }) },
        superseded: supersede(generations),
      }),
    });
  } finally {
    await store.close();
  }
}

/** The first member of a grown cluster still has flags that name only itself. Its peers may be running, with newer data. */
function checkVoters(voters: readonly Member[], { url, otherVotersGone }: RestoreFromConfig): void {
  if (voters.length <= 1 || otherVotersGone === true) return;
  const names = voters.map(({ id, name }) => name || id.toString(16)).sort();
  throw new Error(
    `the backup at ${redactUrl(url)} is of a cluster with ${voters.length} voters (${names.join(', ')}), and restoring it would ` +
      'create a second cluster. If the others are gone for good, start with --restore-other-voters-gone; ' +
      'otherwise rejoin them as an existing member',
  );
}

/** Reads the key files at once, so that a wrong path is reported whichever key is needed. */
function keyChooser(from: RestoreFromConfig, generations: readonly Generation[], logger: Logger): KeyChooser {
  const read = (path: string): BackupKey => parseBackupKey(path, readGivenFile(path));
  const current = from.keyFile === '' ? undefined : read(from.keyFile);
  const earlier = (from.earlierKeyFiles ?? []).map((file) => (file === NO_KEY ? undefined : read(file)));
  // Encryption is being turned on. Later an unencrypted generation is suspect, because writing one needs no key.
  const hasEncrypted = generations.some(({ name, snapshots }) => name.key !== 'plain' && snapshots.length > 0);
  const keys = [current, ...earlier, ...(hasEncrypted ? [] : [undefined])];
  return ({ name, text }) => {
    const at = keys.findIndex((key) => keyId(key) === name.key);
    if (at === -1) {
      throw new Error(
        name.key === 'plain'
          ? `generation ${text} is not encrypted, but an older one is: if you trust it, start with --restore-key-files=${NO_KEY}`
          : `generation ${text} is encrypted with another key: name its key file in --restore-key-files`,
      );
    }
    if (at > 0) logger.warn('restoring a generation that was not written with the current key', { generation: text });
    return keys[at];
  };
}

function incompleteError(error: IncompleteBackup, url: string): Error {
  const { problem, restorable } = error;
  const advice =
    restorable === undefined
      ? 'No intact snapshot remains; restore the objects from a copy'
      : `To accept revision ${restorable.revision} of ${restorable.generation} and lose the later writes, ` +
        'start with --restore-allow-incomplete';
  return new Error(`the backup at ${url} is incomplete: ${problem}. ${advice}`, { cause: error });
}

function logRestored(logger: Logger, restored: Restored, startMs: number): void {
  const { generation, revision, timeMs, others, warnings } = restored;
  for (const problem of warnings) logger.warn('the backup has damaged or missing objects', { problem });
  logger.info('restored the data from the backup', {
    generation,
    revision,
    stateOf: new Date(timeMs).toISOString(),
    tookMs: Math.round(performance.now() - startMs),
  });
  if (others.length > 0) {
    const names = others.map((other) => other.generation);
    logger.warn('other generations in the backup may hold what is wanted', { generations: names });
  }
}
