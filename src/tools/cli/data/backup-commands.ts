/** `quorate backups` and `quorate restore`, for the continuous backup written with --backup-to. */
import { Readable } from 'node:stream';
import type { CommandModule, Options } from 'yargs';
import type { Generation } from '#adapters/backup/catalog.ts';
import { keyId, NO_KEY, readBackupKey, type BackupKey } from '#adapters/backup/key.ts';
import { warnOfMove, writeMoveNotice } from '#adapters/backup/move-notice.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { RivalHistories, type Target } from '#adapters/backup/target.ts';
import { COMMANDS } from '#adapters/config/commands.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { openForReading } from '../../cluster/read-backup.ts';
import type { Output } from '../subcommands.ts';
import {
  BadArguments,
  guarded,
  newMember,
  NEW_MEMBER_OPTIONS,
  pastTimeMs,
  refuseTimeAgo,
  text,
  WITHOUT_USERS,
  type Args,
} from './command-parts.ts';
import { withLocalBackup } from './local-backup.ts';
import type { BackedUpState, RestoreBackupOptions, Restored } from '#member/restore/restore-backup.ts';
import { exitOnSignal } from '../temporary-files.ts';

export const KEY_OPTION: Options = {
  type: 'string',
  default: '',
  describe: 'the file with the key; repeat it for generations with different keys, with "none" for unencrypted ones',
};
export const GENERATION_OPTION: Options = {
  type: 'string',
  default: '',
  describe: 'a generation listed by quorate backups; by default, the one with the newest state',
};
export const URL_ARGUMENT = {
  type: 'string',
  describe: "the backup URL, as in --backup-to; by default, that of this machine's member",
} as const;
const PROBE_TIMEOUT_MS = 60_000;

export function backupCommands(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule[] {
  return [listing(output, ended), restoring(output, access, ended)];
}

function listing(output: Output, ended: (exitCode: number) => void): CommandModule {
  return {
    command: 'backups [url]',
    describe: COMMANDS.backups.description,
    builder: (yargs) =>
      yargs
        .positional('url', URL_ARGUMENT)
        .options({
          'key-file': KEY_OPTION,
          check: {
            type: 'boolean',
            default: false,
            describe: 'read every object, and fail unless the newest state can be restored',
          },
          dismiss: {
            type: 'string',
            conflicts: ['begin-anew', 'probe'],
            describe: 'give up the history of this generation, which competes with another',
          },
          'begin-anew': {
            conflicts: 'probe',
            type: 'boolean',
            describe: 'let the cluster write to this destination although its backup there is lost',
          },
          probe: { type: 'boolean', describe: 'instead of listing, check that this user can list and write there' },
          // For `configure`, which writes the notice as the service's user.
          'moved-to': { type: 'string', hidden: true },
          'write-out': { alias: 'w', choices: ['table', 'json'], default: 'table', describe: 'the output format' },
        })
        .strict(),
    handler: async (given) => {
      let isIntact = true;
      const exitCode = await guarded(output, async () => {
        const writes = given['probe'] === true || 'moved-to' in given;
        // `configure` tries new credentials in this way, and the stored ones must not stand in for them.
        const args = writes && given['url'] !== undefined ? given : await withLocalBackup(given, 'url');
        const url = text(args, 'url');
        if (args['probe'] === true) return withStore(url, probe, openObjectStore);
        if ('dismiss' in args) return (await import('./history-commands.ts')).dismiss(url, text(args, 'dismiss'));
        if (args['begin-anew'] === true) return (await import('./history-commands.ts')).beginAnew(url);
        if (writes) {
          await withStore(url, (store) => writeMoveNotice(store, url, text(args, 'moved-to')), openObjectStore);
          return 'The move is recorded.';
        }
        return withBackupAt(url, output, async (store) => {
          const { backupsText, listBackups } = await import('./list-backups.ts');
          const check = args['check'] === true;
          const [key, ...otherKeys] = keysOf(args);
          const { lines, problems, remarks } = await listBackups({ store, key, otherKeys, check, url: redactUrl(url) });
          for (const remark of remarks) output.error(`Warning: ${remark}`);
          for (const problem of problems) output.error(`${check ? 'Error' : 'Warning'}: ${problem}`);
          if (lines.length === 0) await checkEmpty(store, url, check);
          isIntact = !check || (problems.length === 0 && lines.every(({ state }) => state === 'ok'));
          return backupsText(lines, text(args, 'write-out') === 'json' ? 'json' : 'table');
        });
      });
      ended(isIntact ? exitCode : 1);
    },
  };
}

/** An empty destination passes. */
async function probe(store: ObjectStore): Promise<string> {
  const call = { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) };
  for await (const _ of store.list('', call)) break;
  if (store.probe === undefined) {
    // A bucket may forbid deletes, so this is the object that members write for their own probe.
    const { PROBE_NAME } = await import('#adapters/backup/s3/conditional-writes.ts');
    await store.create(PROBE_NAME, Readable.from([Uint8Array.of(0)]), call);
  } else await store.probe(undefined, call);
  return 'The destination can be listed and written.';
}

/** An empty result is a success only for a location that exists, and only if the caller did not ask to verify a backup. */
async function checkEmpty(store: ObjectStore, url: string, check: boolean): Promise<void> {
  if (check || (await store.exists?.({ signal: new AbortController().signal })) === false) {
    throw new Error(`no backup found at ${redactUrl(url)}: check the URL, and that its volume is mounted`);
  }
}

const RESTORE_OPTIONS: Record<string, Options> = {
  from: { type: 'string', demandOption: true, describe: 'the backup URL, as in --backup-to' },
  'key-file': KEY_OPTION,
  'at-revision': { type: 'number', describe: 'the state at this revision' },
  'at-time': { type: 'string', describe: 'the state at a time, as 2026-12-17T17:45:00Z or 10m (ago)' },
  generation: GENERATION_OPTION,
  exact: {
    type: 'boolean',
    default: false,
    describe: 'do not raise the revision: to compare data only, since clients would not notice what is missing',
  },
  ...NEW_MEMBER_OPTIONS,
};

function restoring(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule {
  return {
    command: 'restore',
    describe: COMMANDS.restore.description,
    builder: (yargs) => yargs.options(RESTORE_OPTIONS).strict(),
    handler: async (args) => {
      ended(
        await guarded(output, async () => {
          const target = targetOf(args, 'at');
          const member = newMember(args);
          if (member.prefix !== undefined && args['exact'] === true)
            throw new BadArguments('--prefix always raises the revision: leave out --exact');
          // Members with different states would get the same raised revision.
          if (member.prefix !== undefined && member.initialCluster.length > 1 && target.revision === undefined)
            throw new BadArguments('--prefix with several members needs --at-revision: give each the same one');
          if (member.initialCluster.length > 1) refuseTimeAgo(args, 'at-time');
          return withBackupAt(text(args, 'from'), output, async (store) => {
            const { restoreBackup } = await import('#member/restore/restore-backup.ts');
            const exact = args['exact'] === true;
            const keys = keyOptions(keysOf(args));
            exitOnSignal();
            const options = { ...member, ...keys, store, url: text(args, 'from'), target, exact };
            const restored = await restoreBackup({ ...options, access: await access() });
            for (const warning of restored.warnings) output.error(`Warning: ${warning}`);
            return [restoredText(restored, member.dataDir), ...(member.prefix ? [WITHOUT_USERS] : [])].join('\n');
          });
        }),
      );
    },
  };
}

/** Also names the alternative generations, in case the operator meant one of them. */
function restoredText({ others, ...taken }: Restored, dataDir: string): string {
  const textOf = ({ revision, timeMs }: BackedUpState): string => `${revision} of ${new Date(timeMs).toISOString()}`;
  return [
    `Revision ${textOf(taken)} (${taken.generation}) restored to ${dataDir}`,
    ...others.map((other) => `Another generation has revision ${textOf(other)}: --generation=${other.generation}`),
  ].join('\n');
}

export async function withStore<T>(
  url: string,
  body: (store: ObjectStore) => Promise<T>,
  open: typeof openObjectStore = openForReading,
): Promise<T> {
  const store = await open(url);
  try {
    return await body(store);
  } finally {
    await store.close();
  }
}

/** Opens a backup for reading. Whatever the outcome, it warns if the cluster has moved its backup elsewhere. */
export function withBackupAt<T>(url: string, output: Output, body: (store: ObjectStore) => Promise<T>): Promise<T> {
  return withStore(url, async (store) => {
    // At the same time, so that a destination that fails is not waited for twice.
    const warned = warnOfMove(store, url, (line) => output.error(`Warning: ${line}`));
    try {
      return await body(store);
    } catch (error) {
      // Only here is the URL known, which the advice needs.
      throw error instanceof RivalHistories ? new RivalHistories(error.rivals, redactUrl(url)) : error;
    } finally {
      await warned;
    }
  });
}

/** undefined stands for no encryption. It is not implied beside a key, because an unencrypted generation can be forged. */
export function keysOf(args: Args): (BackupKey | undefined)[] {
  const files = [args['key-file']].flat().map(String);
  return files.map((file) => (file === '' || file === NO_KEY ? undefined : readBackupKey(file)));
}

export function keyOptions(keys: readonly (BackupKey | undefined)[]): Pick<RestoreBackupOptions, 'key' | 'keyFor'> {
  return keys.length === 1 ? { key: keys[0] } : anyKeyOf(keys);
}

export function anyKeyOf(keys: readonly (BackupKey | undefined)[]): Pick<RestoreBackupOptions, 'key' | 'keyFor'> {
  const keyFor = ({ name, text: generation }: Generation): BackupKey | undefined => {
    const at = keys.findIndex((key) => keyId(key) === name.key);
    if (at !== -1) return keys[at];
    throw new Error(
      name.key === 'plain'
        ? `${generation} is not encrypted: if you trust it, add --key-file=${NO_KEY}`
        : `${generation} is encrypted with another key: add its --key-file`,
    );
  };
  return { key: undefined, keyFor };
}

/** An option without a value is an error. It usually comes from an unset shell variable, and must not select the newest state. */
export function targetOf(args: Args, preposition: 'at' | 'to'): Target {
  const generation = text(args, 'generation');
  const [revision, time] = [`${preposition}-revision`, `${preposition}-time`];
  if (revision in args && time in args) throw new BadArguments(`only one of --${revision} and --${time} can be set`);
  if (time in args) return { generation, timeMs: pastTimeMs(args, time) };
  return revision in args ? { generation, revision: revisionOf(args, revision) } : { generation };
}

export function revisionOf(args: Args, name: string): number {
  const revision = args[name];
  if (typeof revision === 'number' && Number.isSafeInteger(revision) && revision > 0) return revision;
  throw new BadArguments(`invalid argument for --${name}: a whole number above 0`);
}
