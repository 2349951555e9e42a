/**
 * Runs a subcommand. The server's own flags follow Go's rules (src/adapters/config/flags.ts); only subcommands go through yargs, which is
 * therefore loaded only for them.
 */
import { redactUrlsIn } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { CommandModule } from 'yargs';
import { COMMANDS, unknownCommand } from '#adapters/config/commands.ts';
import { helpText } from '#adapters/config/help.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { CLIENT_FLAGS, splitCommandLine, type ClientFlagName, type CommandLine } from './client/flags.ts';
import {
  CLUSTER_COMMANDS,
  DATA_COMMANDS,
  isSubcommand,
  SUBCOMMANDS,
  type Output,
  type Subcommand,
} from './subcommands.ts';

const CLIENT_COMMAND = /^(?:copy|doctor|drill|usage|undo|history|snapshot save)$/;
const TEXT_ONLY_COMMAND = /^(?:verify|to-etcd|restore)$/;

/** Runs the subcommand in `words` (see isSubcommand) and resolves to the exit code. */
export async function runSubcommand(
  words: readonly string[],
  output: Output,
  access: () => Promise<DirectoryAccess>,
): Promise<number> {
  const line = splitCommandLine(words);
  if (line.command[0] === 'help') return help(line.command.slice(1), output, access);
  const argv = effectiveArguments(line, output);
  const { default: yargs } = await import('yargs');
  let exitCode = 0;
  const modules = SUBCOMMANDS.map((subcommand): CommandModule => ({
    command: `${subcommand.name} ${subcommand.positionals ?? ''}`.trim(),
    describe: subcommand.description,
    ...(subcommand.options !== undefined && { builder: subcommand.options }),
    handler: async (args) => {
      if (Object.hasOwn(COMMANDS, subcommand.name)) warnOfUnknown(argv, subcommand, output);
      exitCode = await subcommand.run(output, args);
    },
  }));
  const parser = yargs().scriptName('quorate').version(false).help().exitProcess(false).fail(false);
  for (const module of modules) parser.command(module);
  if (DATA_COMMANDS.includes(argv[0] ?? '')) {
    const ended = (code: number): void => void (exitCode = code);
    for (const module of await dataCommandModules(output, access, ended)) parser.command(module);
  }
  try {
    // With a callback, yargs hands over what it would print, --help for instance.
    await parser.parseAsync([...argv], {}, (_error: unknown, _argv: unknown, text: string) => {
      if (text !== '') output.out(text);
    });
  } catch (error) {
    // yargs quotes the arguments that it rejects.
    const message = redactUrlsIn(withoutTwins(messageOf(error)));
    const format = line.flags.findLast(({ name }) => name === 'write-out')?.words[1];
    if (format === 'json' && CLUSTER_COMMANDS.includes(argv[0] ?? '')) output.out(JSON.stringify({ error: message }));
    output.error(`Error: ${message}`);
    return 1;
  }
  return exitCode;
}

/** The definitions of DATA_COMMANDS. `ended` receives the exit code. */
async function dataCommandModules(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): Promise<CommandModule[]> {
  const { auditCommands } = await import('./audit/commands.ts');
  const { dataCommands } = await import('./data/commands.ts');
  const { backupCommands } = await import('./data/backup-commands.ts');
  const { undoCommands } = await import('./undo/commands.ts');
  const { copyCommands } = await import('./copy/commands.ts');
  const { doctorCommands } = await import('./doctor/commands.ts');
  const { clusterCommands } = await import('./cluster/commands.ts');
  return [
    dataCommands,
    backupCommands,
    undoCommands,
    copyCommands,
    doctorCommands,
    clusterCommands,
    auditCommands,
  ].flatMap((define) => define(output, access, ended));
}

/** Puts the global flags after the command. Those that it does not use get a warning, so that one alias fits all commands. */
function effectiveArguments({ command, flags, tail }: CommandLine, output: Output): string[] {
  const [first = ''] = command;
  const name = first === 'snapshot' ? command.slice(0, 2).join(' ') : first;
  const used = flags.filter((flag) => {
    const isUsed =
      flag.name === 'write-out'
        ? !TEXT_ONLY_COMMAND.test(name)
        : CLIENT_COMMAND.test(name) && CLIENT_FLAGS[flag.name as ClientFlagName].describe !== undefined;
    if (isUsed || CLUSTER_COMMANDS.includes(first) || !Object.hasOwn(COMMANDS, first)) return true;
    output.error(`Warning: --${flag.name} has no effect on ${name}${name === 'health' ? ', which probes --url' : ''}`);
    return false;
  });
  // An alias in yargs would also match the h in a mistyped `-skip-hash-check`, and exit with status 0.
  return [...command.map((word) => (word === '-h' ? '--help' : word)), ...used.flatMap((flag) => flag.words), ...tail];
}

/** yargs reports an unknown `--at-tim` also as `atTim`. */
function withoutTwins(message: string): string {
  const names = /^Unknown arguments: (.*)$/.exec(message)?.[1]?.split(', ');
  if (names === undefined) return message;
  const twins = names.filter((name) => name.includes('-')).map((name) => name.replaceAll('-', '').toLowerCase());
  const typed = names.filter((name) => !twins.includes(name.toLowerCase()));
  return `Unknown argument${typed.length > 1 ? 's' : ''}: ${typed.join(', ')}`;
}

/** These commands have always accepted any option, so an unknown one is no error. */
function warnOfUnknown(argv: readonly string[], { name, options = {} }: Subcommand, output: Output): void {
  for (const word of argv) {
    const [, option] = /^--([a-z][a-z-]*)(?:=|$)/.exec(word) ?? [];
    if (option !== undefined && !Object.hasOwn(options, option))
      output.error(`Warning: --${option} has no effect on ${name}`);
  }
}

/** `quorate help [command]`. */
async function help(topic: readonly string[], output: Output, access: () => Promise<DirectoryAccess>): Promise<number> {
  const [name] = topic;
  if (name === undefined || name === 'help' || name.startsWith('-')) {
    output.out(helpText());
    return 0;
  }
  if (isSubcommand(topic))
    return runSubcommand([...topic.filter((word) => !word.startsWith('-')), '--help'], output, access);
  output.error(`Error: ${redactUrlsIn(unknownCommand(name))}`);
  return 1;
}
