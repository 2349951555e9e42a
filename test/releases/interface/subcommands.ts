/** The subcommands of a checkout, read from their --help. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type * as Subcommands from '#tools/cli/subcommands.ts';
import { captures, type Checkout } from './checkout.ts';

/** Each command, its options with their short forms and choices, and the variables that stand for options. */
export async function subcommands(checkout: Checkout): Promise<string[]> {
  const file = 'src/tools/cli/subcommands.ts';
  const { isSubcommand } = await checkout.module<typeof Subcommands>(file);
  const names = new Set(captures(checkout.text(file), /'([a-z-]+)'/g).filter((word) => isSubcommand([word])));
  const found: string[] = [];
  for (const name of names) found.push(...(await describe(checkout, name)));
  return found;
}

async function describe(checkout: Checkout, command: string): Promise<string[]> {
  const text = await help(checkout, command, {});
  const found: string[] = [];
  const names: string[] = [];
  const [, options = ''] = text.split(/^Options:$/m);
  for (const block of options.split(/^(?= {2}-\w, --| {2}--| {6}--)/m)) {
    const [, short, name] = /^ +(?:(-\w), )?--([\w-]+)/.exec(block) ?? [];
    if (name === undefined) continue;
    names.push(name);
    const choices = captures(/\[choices:([^\]]*)\]/.exec(block)?.[1] ?? '', /"([^"]*)"/g);
    found.push(`--${name}`, ...(short === undefined ? [] : [short]), ...choices.map((one) => `--${name}=${one}`));
  }
  if (command === 'snapshot save') found.push(...(await etcdctlVariables(checkout, command, names)));
  const entries = [command, ...found.map((entry) => `${command} ${entry}`)];
  for (const child of captures(text, new RegExp(`^ {2}quorate (${command} [a-z-]+)`, 'gm'))) {
    entries.push(...(await describe(checkout, child)));
  }
  return entries;
}

/** A variable that is read shows as its option's default: by its name, or in earlier releases by its value. */
async function etcdctlVariables(checkout: Checkout, command: string, options: readonly string[]): Promise<string[]> {
  const variables = options.map((name) => `ETCDCTL_${name.toUpperCase().replaceAll('-', '_')}`);
  const text = await help(checkout, command, Object.fromEntries(variables.map((name) => [name, name])));
  return variables.filter((name) => text.includes(`"${name}"`) || text.includes(`$${name}]`)).map((name) => `$${name}`);
}

async function help({ command: { file, args } }: Checkout, command: string, env: object): Promise<string> {
  const words = [...args, ...command.split(' '), '--help'];
  return (await promisify(execFile)(file, words, { env: { ...process.env, ...env } })).stdout;
}
