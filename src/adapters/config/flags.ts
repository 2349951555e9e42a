/**
 * Parses the server's command line like Go's flag package: --f=v, --f v or -f v. A boolean is bare or uses =. The last
 * occurrence wins, unless the option is repeatable. Flags end at the first non-flag argument, or after --.
 *
 * Only the subcommands (src/tools/cli) use yargs, because it cannot follow these rules. It takes `false` in `--pre-vote
 * false` as the value and strips quotes from values. It also either continues after a positional argument, or stops
 * there but cannot distinguish it from an unknown flag.
 */
import { unknownCommand } from './commands.ts';
import { ConfigError } from './config-error.ts';
import { findOption } from './options.ts';
import { OptionValues, parseSetting } from './option-values.ts';

const USAGE_EXIT_CODE = 2;
const FLAG = /^--?([^-=][^=]*)(?:=(.*))?$/s;

export type FlagsResult = { readonly kind: 'help' } | { readonly kind: 'flags'; readonly flags: Flags };

export interface Flags {
  readonly values: OptionValues;
  /** The flag names as given, including former names. */
  readonly names: ReadonlySet<string>;
}

/** Throws ConfigError with exit code 2, or 1 for a positional argument. */
export function parseFlags(argv: readonly string[]): FlagsResult {
  const values = new OptionValues();
  const names = new Set<string>();
  let next = 0;
  while (next < argv.length) {
    const argument = argv[next++] ?? '';
    if (argument === '--') break;
    if (next === 1 && !argument.startsWith('-')) throw new ConfigError(unknownCommand(argument));
    if (!argument.startsWith('-') || argument === '-') throw notAFlag(argument);
    const [, name, inline] = FLAG.exec(argument) ?? [];
    if (name === undefined) throw usageError(`bad flag syntax: ${argument}`);
    const option = findOption(name);
    if (option === undefined) {
      if (name === 'help' || name === 'h') return { kind: 'help' };
      throw usageError(`unknown flag --${name}`);
    }
    const bare = option.spec.type === 'bool' || option.spec.type === 'ignored' ? 'true' : undefined;
    const text = inline ?? bare ?? argv[next++];
    if (text === undefined) throw usageError(`flag --${name} needs a value`);
    const earlier = option.spec.repeatable === true && names.has(name) ? values.text(option.name) : '';
    const joined = earlier === '' || text === '' ? text : `${earlier},${text}`;
    values.set(parseSetting(name, joined, `flag --${name}`, USAGE_EXIT_CODE));
    names.add(name);
  }
  const positional = argv[next];
  if (positional !== undefined) throw notAFlag(positional);
  return { kind: 'flags', flags: { values, names } };
}

function usageError(line: string): ConfigError {
  return new ConfigError(line, USAGE_EXIT_CODE);
}

function notAFlag(argument: string): ConfigError {
  return new ConfigError(`'${argument}' is not a valid flag: see 'quorate --help'`);
}
