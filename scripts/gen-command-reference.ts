/**
 * Generates docs/command-reference.md from the definitions that yargs gets. With --check it writes nothing, and fails if
 * the page is stale.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { format, resolveConfig } from 'prettier';
import type { Argv, CommandModule, Options } from 'yargs';
import { connectionOptions } from '#tools/cli/client/options.ts';
import { dataCommandModules } from '#tools/cli/run-subcommand.ts';
import { SUBCOMMANDS } from '#tools/cli/subcommands.ts';
import { COMMANDS } from '#adapters/config/commands.ts';

const FILE = join(import.meta.dirname, '..', 'docs', 'command-reference.md');
const CONNECTION = connectionOptions({});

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
  return text.replaceAll(/[|<*_]/g, '\\$&');
}

function optionRow([name, option]: [string, Options]): string {
  const { alias, type, choices, demandOption, describe = '' } = option;
  const names = [`--${name}`, ...[alias ?? []].flat().map((short) => `-${short}`)];
  const value = choices?.join(', ') ?? (type === 'boolean' ? '' : type);
  const fallback = option.defaultDescription ?? String(option.default ?? '');
  const shown = demandOption === true ? 'required' : fallback && `\`${fallback}\``;
  return `| \`${names.join('`, `')}\` | ${value} | ${shown} | ${escaped(describe)} |`;
}

function optionTable(options: readonly [string, Options][]): string {
  if (options.length === 0) return '';
  return ['| option | value | default | meaning |', '| - | - | - | - |', ...options.map(optionRow)].join('\n');
}

function section({ name, usage, description, options }: Definition): string[] {
  const own = Object.entries(options).filter(
    ([flag, option]) => option.hidden !== true && !isDeepStrictEqual(option, CONNECTION[flag]),
  );
  const connects = 'dial-timeout' in options ? ' It also takes the [connection options](#connection-options).' : '';
  const synopsis = `quorate ${name} ${usage}`.trim();
  return [`## ${name}`, `\`${synopsis}\`: ${escaped(description)}.${connects}`, optionTable(own)];
}

const definitions = await allDefinitions();
const page = [
  '# Command reference',
  "<!-- Generated from the commands' definitions by scripts/gen-command-reference.ts. Do not edit. -->",
  'Without a command, `quorate` runs a server with [these flags](flags.md). [commands.md](commands.md) explains what the commands share.',
  definitions.map(({ name }) => `[${name}](#${name.replace(' ', '-')})`).join(' · '),
  ...definitions.flatMap(section),
  '## Connection options',
  'Each has a variable, such as `ETCDCTL_DIAL_TIMEOUT` for `--dial-timeout`.',
  optionTable(Object.entries(CONNECTION)),
].join('\n\n');
const wanted = await format(page, { ...(await resolveConfig(FILE)), parser: 'markdown' });
if (!process.argv.includes('--check')) {
  writeFileSync(FILE, wanted);
} else if (!existsSync(FILE) || readFileSync(FILE, 'utf8') !== wanted) {
  console.error('docs/command-reference.md is stale; run: node_modules/.bin/node scripts/gen-command-reference.ts');
  process.exitCode = 1;
}
