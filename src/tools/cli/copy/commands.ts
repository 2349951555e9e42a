/** The options of `quorate copy`. */
import type { CommandModule, Options } from 'yargs';
import { COMMANDS } from '#adapters/config/commands.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { CLIENT_FLAGS } from '../client/flags.ts';
import { connectionOptions } from '../client/options.ts';
import { KEY_OPTION } from '../data/backup-commands.ts';
import { guarded } from '../data/command-parts.ts';
import type { Output } from '../subcommands.ts';
import { DESTINATION_FLAGS } from './destination-flags.ts';

const OPTIONS: Record<string, Options> = {
  prefix: { type: 'string', demandOption: true, describe: 'the keys with this prefix' },
  move: { type: 'boolean', describe: 'for the same clients: keep the lease IDs, and fail if the source changes' },
  clone: { type: 'boolean', describe: 'for other clients: copy one revision, with new leases' },
  verify: { type: 'boolean', describe: 'write no key, and fail unless the destination equals the source' },
  from: { type: 'string', describe: 'read "backup" (that of this machine\'s member), a backup URL or a snapshot file' },
  'key-file': KEY_OPTION,
  generation: { type: 'string', describe: 'with --from: a generation listed by quorate backups' },
  'at-revision': { type: 'number', describe: 'the state at this revision' },
  'at-time': { type: 'string', describe: 'with --from: the state at a time, as 2026-12-17T17:45:00Z or 10m (ago)' },
  'dest-prefix': {
    type: 'string',
    defaultDescription: '--prefix',
    describe: 'the prefix to write, which must be empty',
  },
  ...Object.fromEntries(
    DESTINATION_FLAGS.map((name): [string, Options] => [
      `dest-${name}`,
      {
        type: CLIENT_FLAGS[name].isBoolean === true ? 'boolean' : 'string',
        describe:
          name === 'endpoints'
            ? 'the cluster to write to, if not that of --endpoints'
            : `--${name} for --dest-endpoints`,
      },
    ]),
  ),
  'write-out': { alias: 'w', choices: ['table', 'simple', 'json'], default: 'table', describe: 'the output format' },
};

/** `ended` receives the exit code. */
export function copyCommands(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule[] {
  return [
    {
      command: 'copy',
      describe: COMMANDS.copy.description,
      builder: (yargs) => yargs.options({ ...OPTIONS, ...connectionOptions(process.env) }).strict(),
      handler: async (args) =>
        ended(await guarded(output, async () => (await import('./copy.ts')).copy({ args, output, access }))),
    },
  ];
}
