/** The options of `quorate undo` and `quorate history`. */
import type { CommandModule, Options } from 'yargs';
import { COMMANDS } from '#adapters/config/commands.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { KEY_OPTION } from '../data/backup-commands.ts';
import { BadArguments, guarded, type Args } from '../data/command-parts.ts';
import { connectionOptions } from '../client/options.ts';
import type { Output } from '../subcommands.ts';
import { ROWS_DEFAULT, SINCE_DEFAULT } from './defaults.ts';

const UNDO_OPTIONS: Record<string, Options> = {
  prefix: { type: 'string', describe: 'the keys with this prefix' },
  namespace: { alias: 'n', type: 'string', describe: 'a Kubernetes namespace with all its objects; can be repeated' },
  deletion: { type: 'string', describe: 'only the keys that were deleted in these revisions, as the list names them' },
  'with-dependents': {
    type: 'boolean',
    describe: 'with --deletion: also what the garbage collector deleted as a result',
  },
  exclude: { type: 'string', describe: 'leave out the keys with this prefix; can be repeated' },
  limit: { type: 'number', defaultDescription: String(ROWS_DEFAULT), describe: 'how many deletions to list' },
  'to-revision': { type: 'number', describe: 'the state at this revision' },
  'to-time': { type: 'string', describe: 'with --from: the state at a time, as 2026-12-17T17:45:00Z or 10m (ago)' },
  apply: { type: 'boolean', describe: 'carry out the plan; without it, nothing changes' },
  'revert-modified': { type: 'boolean', describe: 'also revert keys that have another value now' },
  'remove-newer': { type: 'boolean', describe: 'also remove keys that were created since' },
  rewind: { type: 'boolean', describe: 'return the keys to their exact state: recreate, revert and remove' },
  'planned-at': { type: 'number', describe: 'neither revert nor remove keys that were written after this revision' },
  'etcd-prefix': { type: 'string', defaultDescription: 'detected', describe: "kube-apiserver's --etcd-prefix" },
  'allow-other-cluster': {
    type: 'boolean',
    describe: "with --generation or a snapshot: use it although it is not this cluster's history",
  },
};

const SHARED_OPTIONS: Record<string, Options> = {
  from: { type: 'string', describe: '"backup" for that of this machine\'s member, a backup URL, or a snapshot file' },
  'key-file': KEY_OPTION,
  generation: { type: 'string', describe: 'with --from: a generation listed by quorate backups' },
  since: {
    type: 'string',
    defaultDescription: SINCE_DEFAULT,
    describe: 'with --from: search the backup at least this far back',
  },
  'write-out': { alias: 'w', choices: ['table', 'simple', 'json'], default: 'table', describe: 'the output format' },
};

/** `ended` receives the exit code. */
export function undoCommands(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule[] {
  const shared = { ...SHARED_OPTIONS, ...connectionOptions(process.env) };
  const handler = (run: (args: Args) => Promise<string>) => async (args: Args) =>
    ended(
      await guarded(output, async () => {
        checkOptions(args);
        return run(await (await import('./sources.ts')).withLocalSource(args));
      }),
    );
  return [
    {
      command: 'undo',
      describe: COMMANDS.undo.description,
      builder: (yargs) => yargs.options({ ...UNDO_OPTIONS, ...shared }).strict(),
      handler: handler(async (args) => (await import('./undo.ts')).undo({ args, output, access })),
    },
    {
      // Not <key>, which yargs would confuse with --key.
      command: 'history <name>',
      describe: COMMANDS.history.description,
      builder: (yargs) => yargs.positional('name', { type: 'string', describe: 'the key' }).options(shared).strict(),
      handler: handler(async (args) => (await import('./key-history.ts')).keyHistory({ args, output, access })),
    },
  ];
}

/** An empty value usually comes from an unset shell variable, and must not widen the scope or change the source. */
function checkOptions(args: Args): void {
  // The keys of one deletion may have no common prefix.
  for (const name of ['deletion' in args ? 'deletion' : 'prefix', 'namespace', 'exclude', 'from', 'generation']) {
    if ([args[name]].flat().includes('')) throw new BadArguments(`--${name} is empty`);
  }
  if ('generation' in args && !('from' in args)) throw new BadArguments('--generation needs --from');
}
