/** The flags, variables and configuration-file keys that a checkout accepts. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type * as CommandLine from '#adapters/config/command-line.ts';
import type * as ConfigFile from '#adapters/config/config-file.ts';
import type * as Environment from '#adapters/config/environment.ts';
import type * as Gates from '#adapters/config/feature-gates.ts';
import type * as Options from '#adapters/config/options.ts';
import { captures, type Checkout } from './checkout.ts';

/** Each name with its type, and each value of a choice, a switch or a feature gate with which the server would start. */
export async function flags(checkout: Checkout): Promise<string[]> {
  const { optionNames } = await checkout.module<typeof Options>('src/adapters/config/options.ts');
  const { FEATURE_GATES } = await checkout.module<typeof Gates>('src/adapters/config/feature-gates.ts');
  const { parseCommandLine } = await checkout.module<typeof CommandLine>('src/adapters/config/command-line.ts');
  const options = [...optionNames()];
  const commandLines = options.flatMap(([name, { name: present, spec }]) => {
    const values = spec.choices ?? (spec.type === 'bool' ? ['true', 'false'] : []);
    const bothNames = name === present ? [] : [`--${name}=${spec.default} --${present}=${spec.default}`];
    return [...values.map((value) => `--${name}=${value}`), ...bothNames];
  });
  for (const gate of [...Object.keys(FEATURE_GATES), 'AllAlpha', 'AllBeta']) {
    commandLines.push(`--feature-gates=${gate}=true`, `--feature-gates=${gate}=false`);
  }
  const isAccepted = (line: string): boolean => parseCommandLine(line.split(' '), {}, () => '').kind !== 'error';
  return [...options.map(([name, { spec }]) => `--${name} <${spec.type}>`), ...commandLines.filter(isAccepted)];
}

/** The options' variables, and any others that the server's code names. Subcommands list their own. */
export async function variables(checkout: Checkout): Promise<string[]> {
  const { optionNames } = await checkout.module<typeof Options>('src/adapters/config/options.ts');
  const { variableOf } = await checkout.module<typeof Environment>('src/adapters/config/environment.ts');
  const code = readdirSync(join(checkout.root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => checkout.text(join('src', file)).split('\n'))
    .filter((line) => !/^\s*(?:\/\*|\*|\/\/)/.test(line))
    .join('\n');
  // QUORATE_VERSION is a constant of the program.
  const named = captures(code, /\b((?:QUORATE_(?!VERSION)|AWS_)[A-Z0-9_]+|NOTIFY_SOCKET)\b/g);
  return [...Array.from(optionNames(), ([name]) => variableOf(name)), ...named];
}

export async function fileKeys(checkout: Checkout): Promise<string[]> {
  const { optionNames } = await checkout.module<typeof Options>('src/adapters/config/options.ts');
  const { fileKeyOf, OPTION_BY_KEY } = await checkout.module<typeof ConfigFile>('src/adapters/config/config-file.ts');
  const keys = [...optionNames()].flatMap(([name, option]) => fileKeyOf(name, option) ?? []);
  // Releases up to 0.2.0 do not export the map, and have one key per option.
  const accepted = (OPTION_BY_KEY as typeof OPTION_BY_KEY | undefined)?.keys() ?? keys;
  return Array.from(accepted, (key) => key.replaceAll('/', '.'));
}
