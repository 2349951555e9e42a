/** The options of `quorate audit`. */
import type { CommandModule, Options } from 'yargs';
import { COMMANDS } from '#adapters/config/commands.ts';
import { AUTH_ACTIONS } from '#core/ports/auth-change.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { KEY_OPTION, URL_ARGUMENT } from '../data/backup-commands.ts';
import { guarded } from '../data/command-parts.ts';
import type { Output } from '../subcommands.ts';
import { KEY_ACTIONS } from './trail.ts';

const OPTIONS: Record<string, Options> = {
  from: URL_ARGUMENT,
  'key-file': KEY_OPTION,
  generation: { type: 'string', describe: 'read the history of this generation; by default, the current history' },
  since: {
    type: 'string',
    defaultDescription: 'the oldest snapshot',
    describe: 'changes from this time on, as 2026-12-17T17:45:00Z or 2h (ago)',
  },
  until: { type: 'string', describe: 'changes up to this time' },
  'from-revision': { type: 'number', describe: 'changes from this revision on' },
  'to-revision': { type: 'number', describe: 'changes up to this revision' },
  by: { type: 'string', describe: 'changes by this etcd user; can be repeated' },
  prefix: { type: 'string', describe: 'the keys with this prefix, and permissions on them; can be repeated' },
  exclude: { type: 'string', describe: 'leave out the keys with this prefix; can be repeated' },
  only: { choices: ['keys', 'auth'], describe: 'only changes of keys, or of users, roles and authentication' },
  action: { choices: [...KEY_ACTIONS, ...AUTH_ACTIONS], describe: 'changes of this kind; can be repeated' },
  'write-out': { alias: 'w', choices: ['table', 'simple', 'json'], default: 'table', describe: 'the output format' },
};

/** `ended` receives the exit code. */
export function auditCommands(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule[] {
  return [
    {
      command: 'audit [name]',
      describe: COMMANDS.audit.description,
      builder: (yargs) => yargs.positional('name', { type: 'string', describe: 'one key' }).options(OPTIONS).strict(),
      handler: async (args) =>
        ended(await guarded(output, async () => (await import('./audit.ts')).audit({ args, output, access }))),
    },
  ];
}
