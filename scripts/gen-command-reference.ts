/**
 * Generates docs/command-reference.md from the definitions that yargs gets. With --check it writes nothing, and fails if
 * the page is stale.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Argv, CommandModule, Options } from 'yargs';
import { connectionOptions } from '#tools/cli/client/options.ts';
import { dataCommandModules } from '#tools/cli/run-subcommand.ts';
import { SUBCOMMANDS } from '#tools/cli/subcommands.ts';
import { COMMANDS } from '#adapters/config/commands.ts';
import { AFTER_CONNECTING, COMMAND_NOTES, CONNECTING, FILES } from './command-notes.ts';
import { code, table, writePage } from './generated-page.ts';

const CONNECTION = connectionOptions({});
/** Options that many commands define as `init` does. The page describes them once. */
const COMMON_NAMES = ['dir', 'timeout', 'command-timeout', 'write-out'];
/** A command that shares this many further options with an earlier one refers to that command. */
const BORROWED_MIN = 3;

interface Definition {
  readonly name: string;
  readonly usage: string;
  readonly description: string;
  readonly options: Readonly<Record<string, Options>>;
}

/** Runs the module's builder against a recorder. A command with subcommands yields those. */
function definitionsOf({ command, describe, builder }: CommandModule, parent = ''): Definition[] {
  const [word = '', ...positionals] = String(command).split(' ');
  const name = `${parent} ${word}`.trim();
  const options: Record<string, Options> = {};
  const children: Definition[] = [];
  const recorder: object = {
    options: (more: Record<string, Options>) => (Object.assign(options, more), recorder),
    command: (child: CommandModule) => (children.push(...definitionsOf(child, name)), recorder),
    positional: () => recorder,
    demandCommand: () => recorder,
    strict: () => recorder,
  };
  if (typeof builder === 'function') void builder(recorder as Argv);
  return children.length > 0
    ? children
    : [{ name, usage: positionals.join(' '), description: String(describe), options }];
}

async function allDefinitions(): Promise<Definition[]> {
  // The options name the variables that are set.
  for (const name of Object.keys(process.env)) if (name.startsWith('ETCDCTL_')) delete process.env[name];
  const unused = (): never => {
    throw new Error('no command runs here');
  };
  const modules = await dataCommandModules({ out: unused, error: unused }, unused, unused);
  const recorded = modules.flatMap((module) => definitionsOf(module));
  return Object.entries(COMMANDS).flatMap(([name, command]): Definition[] => {
    const children = recorded.filter((each) => each.name.startsWith(`${name} `));
    const options = [...recorded, ...SUBCOMMANDS].find((each) => each.name === name)?.options ?? {};
    return children.length > 0 ? children : [{ name, ...command, options }];
  });
}

function escaped(text: string): string {
  return text.replaceAll(/[<*_~]/g, '\\$&');
}

function optionCells([name, option]: [string, Options]): string[] {
  const { alias, type, choices, demandOption, describe = '' } = option;
  const names = [`--${name}`, ...[alias ?? []].flat().map((short) => `-${short}`)];
  const value = choices?.join(', ') ?? (type === 'boolean' ? '' : (type ?? ''));
  const fallback = option.defaultDescription ?? String(option.default ?? '');
  // A default such as "the host name" is a description, not a value.
  const shown = fallback.includes(' ') ? fallback : code(fallback);
  return [names.map(code).join(', '), value, demandOption === true ? 'required' : shown, escaped(describe)];
}

function optionTable(options: readonly [string, Options][]): string {
  return table(['option', 'value', 'default', 'meaning'], options.map(optionCells));
}

/** The options in the tables of the sections so far, by command. */
const described = new Map<string, Definition['options']>();

function borrowedOf(own: readonly [string, Options][]): { from: string; flags: string[] } | undefined {
  const candidates = Array.from(described, ([from, options]) => ({
    from,
    flags: own.filter(([flag, option]) => isDeepStrictEqual(option, options[flag])).map(([flag]) => flag),
  }));
  return candidates
    .filter(({ flags }) => flags.length >= BORROWED_MIN)
    .sort((a, b) => b.flags.length - a.flags.length)[0];
}

function linkTo(name: string): string {
  return `[${name}](#${name.replace(' ', '-')})`;
}

function section({ name, usage, description, options }: Definition, common: Definition['options']): string[] {
  const visible = Object.entries(options).filter(([, option]) => option.hidden !== true);
  const shared = visible.filter(([flag, option]) => isDeepStrictEqual(option, common[flag])).map(([flag]) => flag);
  const connects = 'dial-timeout' in options;
  const own = visible.filter(
    ([flag, option]) => !shared.includes(flag) && !(connects && isDeepStrictEqual(option, CONNECTION[flag])),
  );
  const borrowed = borrowedOf(own);
  const listed = own.filter(([flag]) => borrowed?.flags.includes(flag) !== true);
  described.set(name, Object.fromEntries(listed));
  const also = [
    ...(connects ? ['the [connection options](#connecting)'] : []),
    ...shared.map((flag) => `[\`--${flag}\`](#common-options)`),
  ];
  return [
    `### ${name}`,
    `${code(`quorate ${name} ${usage}`.trim())}: ${escaped(description)}.${also.length > 0 ? ` It also takes ${new Intl.ListFormat('en-GB').format(also)}.` : ''}`,
    borrowed ? `As in ${linkTo(borrowed.from)}: ${borrowed.flags.map((flag) => code(`--${flag}`)).join(', ')}.` : '',
    optionTable(listed),
    COMMAND_NOTES[name] ?? '',
  ];
}

const definitions = await allDefinitions();
const common = Object.entries(definitions.find(({ name }) => name === 'init')?.options ?? {}).filter(([flag]) =>
  COMMON_NAMES.includes(flag),
);
const page = [
  '# Command reference',
  "<!-- Generated from the commands' definitions and scripts/command-notes.ts by scripts/gen-command-reference.ts. Do not edit. -->",
  'Without a command, `quorate` runs a server with [these flags](flags.md). `quorate help COMMAND` prints the options of a command. One that has no effect causes a warning.',
  definitions.map(({ name }) => linkTo(name)).join(' · '),
  '## Connecting',
  CONNECTING,
  optionTable(Object.entries(CONNECTION)),
  AFTER_CONNECTING,
  FILES,
  '## Common options',
  optionTable(common),
  '## Commands',
  ...definitions.flatMap((definition) => section(definition, Object.fromEntries(common))),
].join('\n\n');
await writePage('command-reference.md', page);
