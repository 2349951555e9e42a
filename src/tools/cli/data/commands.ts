/** `quorate snapshot save|status|restore` and `quorate hashkv`, with the options of etcdctl and etcdutl. */
import type { Argv, CommandModule, Options } from 'yargs';
import { COMMANDS } from '#adapters/config/commands.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import type { Output } from '../subcommands.ts';
import {
  BadArguments,
  guarded,
  newMember,
  NEW_MEMBER_OPTIONS,
  text,
  valueOf,
  warnOfNoEffect,
  WITHOUT_USERS,
  type Args,
} from './command-parts.ts';
import { connectionOptions, connectionSettings } from '../client/options.ts';
import { CLIENT_FLAGS } from '../client/flags.ts';
import { exitOnSignal, partFileOf, workPathOf } from '../temporary-files.ts';
import { DIRECTORY_OPTIONS, directoriesOf, directoryOf } from './directory-options.ts';
import { toEtcdCommand } from './to-etcd.ts';
import { usageCommand } from './usage.ts';
import { verifyCommand } from './verify.ts';
import { WRITE_OUT, writeOut, type Fact, type WriteOut } from '../write-out.ts';

/** `ended` receives the exit code. */
export function dataCommands(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule[] {
  const make = (
    command: string,
    describe: string,
    builder: Readonly<Record<string, Options>>,
    run: (args: Args) => Promise<string>,
  ): CommandModule => ({
    command,
    describe,
    builder: (yargs) =>
      (command.endsWith('<filename>') ? yargs.positional('filename', { type: 'string' }) : yargs)
        .options({ ...builder })
        .strict(),
    handler: async (args) => ended(await guarded(output, () => run(args))),
  });
  const snapshots = [
    make(
      'save <filename>',
      "save a snapshot of a running server, or of a stopped member's data directory",
      saveOptions(process.env),
      (args) => {
        warnOfNoEffect(args, output, ['write-out'], 'on snapshot save');
        return text(args, 'data-dir') === '' ? save(args, output) : saveOffline(args, access, output);
      },
    ),
    make(
      'status <filename>',
      'verify a snapshot file, and show its hash, revision and size',
      { 'write-out': WRITE_OUT_OPTION },
      (args) => status(args, output),
    ),
    make(
      'restore <filename>',
      'create a data directory from a snapshot, for quorate or etcd',
      { ...RESTORE_OPTIONS, 'write-out': WRITE_OUT_OPTION },
      (args) => restoreSnapshot(args, output),
    ),
  ];
  const snapshot: CommandModule = {
    command: 'snapshot',
    describe: COMMANDS.snapshot.description,
    builder: (yargs: Argv) => {
      for (const module of snapshots) yargs.command(module);
      return yargs.demandCommand(1, 'snapshot: save, status or restore?').strict();
    },
    handler: () => {},
  };
  const hash = make('hashkv [path]', COMMANDS.hashkv.description, HASH_OPTIONS, (args) => hashKv(args, output));
  return [
    snapshot,
    hash,
    inspection(output, access, ended),
    usageCommand(output, ended),
    verifyCommand(output, access, ended),
    toEtcdCommand(output, access, ended),
  ];
}

function inspection(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule {
  return {
    command: 'inspect [path..]',
    describe: COMMANDS.inspect.description,
    builder: (yargs) =>
      yargs
        .options({
          ...DIRECTORY_OPTIONS,
          backup: { type: 'string', describe: 'a backup URL, as in --backup-to, to compare with the newest directory' },
          'write-out': { ...WRITE_OUT_OPTION, choices: ['table', 'json'], defaultDescription: 'table' },
        })
        .strict(),
    handler: async (args) => {
      let allReadable = true;
      const exitCode = await guarded(output, async () => {
        const { inspect, inspectionText, isUnreadable } = await import('./inspect.ts');
        const backupUrl = 'backup' in args ? text(args, 'backup') : undefined;
        // An unset shell variable must not skip the comparison.
        if (backupUrl === '') throw new BadArguments('--backup is empty');
        const inspection = await inspect(directoriesOf(args), await access(), backupUrl);
        const { directories } = inspection;
        allReadable = !directories.some(isUnreadable) && directories.some(({ isBlank }) => !isBlank);
        return inspectionText(inspection, text(args, 'write-out') === 'json' ? 'json' : 'table');
      });
      ended(allReadable ? exitCode : 1);
    },
  };
}

const WRITE_OUT_OPTION: Options = {
  alias: 'w',
  choices: WRITE_OUT,
  defaultDescription: 'simple',
  describe: 'the output format',
};

const RESTORE_OPTIONS = {
  ...NEW_MEMBER_OPTIONS,
  'skip-hash-check': {
    type: 'boolean',
    default: false,
    describe: 'do not verify the checksum (a file copied from a data directory has none)',
  },
  'bump-revision': { type: 'number', default: 0, describe: 'by how much to raise the revision' },
  'mark-compacted': {
    type: 'boolean',
    default: false,
    describe: 'mark the raised revision as compacted (required with --bump-revision)',
  },
  'initial-memory-map-size': { type: 'number', describe: 'without effect: nothing is mapped' },
} as const satisfies Record<string, Options>;

const HASH_OPTIONS: Record<string, Options> = {
  ...DIRECTORY_OPTIONS,
  rev: { type: 'number', default: 0, describe: 'up to which revision; 0: all' },
  'write-out': WRITE_OUT_OPTION,
};

function saveOptions(env: NodeJS.ProcessEnv): Record<string, Options> {
  return {
    ...connectionOptions(env, 'the one server to ask'),
    'data-dir': DIRECTORY_OPTIONS['data-dir'],
    'wal-dir': DIRECTORY_OPTIONS['wal-dir'],
    'committed-only': {
      type: 'boolean',
      describe: 'with --data-dir: omit entries that are not known to be committed',
    },
    salvage: {
      type: 'boolean',
      default: false,
      describe: 'with --data-dir: save the readable part of a damaged database, and list what is missing',
    },
    'write-out': WRITE_OUT_OPTION,
  };
}

async function save(args: Args, output: Output): Promise<string> {
  if (args['salvage'] === true) throw new BadArguments('--salvage needs --data-dir');
  warnOfNoEffect(args, output, ['wal-dir', 'committed-only'], 'without --data-dir');
  const { saveSnapshot } = await import('./save.ts');
  const { withConnection } = await import('../client/connection.ts');
  requireOneEndpoint(connectionSettings(args).endpoints);
  const file = text(args, 'filename');
  await withConnection(args, output, (connection) => {
    // --discovery-srv may have found several. Of this machine's cluster, any member that serves will do.
    if (connection.settings.srv.domain !== '') requireOneEndpoint(connection.endpoints);
    return saveSnapshot(file, connection);
  });
  return `Snapshot saved at ${file}`;
}

function requireOneEndpoint(endpoints: readonly string[]): void {
  if (endpoints.length === 1) return;
  throw new BadArguments(`snapshot must be requested to one selected node, not multiple [${endpoints.join(' ')}]`);
}

async function saveOffline(args: Args, access: () => Promise<DirectoryAccess>, output: Output): Promise<string> {
  const file = text(args, 'filename');
  const paths = directoryOf(args);
  warnOfNoEffect(args, output, Object.keys(CLIENT_FLAGS), 'with --data-dir');
  partFileOf(file);
  const directories = await access();
  if (args['salvage'] === true) {
    warnOfNoEffect(args, output, ['committed-only'], 'with --salvage');
    const losses = await directories.salvageDirectory(paths, file);
    for (const loss of losses) output.error(`Missing: ${loss}`);
    return losses.length === 0 ? `Snapshot saved at ${file}` : `Incomplete snapshot saved at ${file}`;
  }
  const directory = {
    ...paths,
    workDir: workPathOf(file).path,
    committedOnly: args['committed-only'] === true,
  };
  await directories.saveDirectory(directory, file, (line) => output.error(`Warning: ${line}`));
  return `Snapshot saved at ${file}`;
}

async function status(args: Args, output: Output): Promise<string> {
  const { snapshotStatus, statusFacts } = await import('./snapshot-status.ts');
  const warn = (line: string): void => output.error(`Warning: ${line}`);
  return show(args, () => snapshotStatus(text(args, 'filename'), warn).then(statusFacts));
}

async function hashKv(args: Args, output: Output): Promise<string> {
  const { readStoredData } = await import('./stored-data.ts');
  const { hashKvFacts } = await import('./hash-kv.ts');
  const revision = wholeNumber(args, 'rev');
  return show(args, () => readStoredData(args, output, (store) => hashKvFacts(store, revision)));
}

async function show(args: Args, find: () => Promise<Fact[]>): Promise<string> {
  const format = WRITE_OUT.find((known) => known === text(args, 'write-out')) ?? 'simple';
  if (format === 'protobuf') throw new BadArguments('protobuf not supported as output format');
  return writeOut(await find(), format satisfies WriteOut);
}

async function restoreSnapshot(args: Args, output: Output): Promise<string> {
  warnOfNoEffect(args, output, ['write-out', 'initial-memory-map-size'], 'on snapshot restore');
  const { restore } = await import('#member/restore/restore.ts');
  const bumpRevision = wholeNumber(args, 'bump-revision');
  if (bumpRevision > 0 !== (args['mark-compacted'] === true)) {
    throw new BadArguments(
      bumpRevision > 0
        ? '--mark-compacted required if --bump-revision > 0'
        : '--mark-compacted is only for use with --bump-revision > 0',
    );
  }
  const file = text(args, 'filename');
  const member = newMember(args);
  exitOnSignal();
  const skipHashCheck = args['skip-hash-check'] === true;
  const { REVISIONS_AHEAD } = await import('#member/restore/restore-backup.ts');
  await restore({
    ...member,
    file,
    skipHashCheck,
    bumpRevision: bumpRevision || (member.prefix ? REVISIONS_AHEAD : 0),
  });
  return [`Snapshot ${file} restored to ${member.dataDir}`, ...(member.prefix ? [WITHOUT_USERS] : [])].join('\n');
}

function wholeNumber(args: Args, name: string): number {
  const value = valueOf(args, name);
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  throw new BadArguments(`invalid argument for --${name}: a whole number, not less than 0 and below 2^53`);
}
