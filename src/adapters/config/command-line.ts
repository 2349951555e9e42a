/** Turns flags, environment variables and the configuration file into a ServerConfig, help text or an error. */
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '#core/base/thrown.ts';
import { buildConfig, directories } from './build-config.ts';
import { ConfigError, NO_BREAK_HINT, NO_BREAK_SPACE } from './config-error.ts';
import { parseConfigFile } from './config-file.ts';
import type { ConfigWarning } from './config-warning.ts';
import { applyEnvironment, type Environment, variableOf } from './environment.ts';
import { type Flags, parseFlags } from './flags.ts';
import { helpText } from './help.ts';
import { isOwnOption, type OptionName, optionNames } from './options.ts';
import { type OptionValues, parseSetting } from './option-values.ts';
import type { ServerConfig } from './server-config.ts';
import { decodeText } from './text-encoding.ts';
import { differsFromDefault } from './validate.ts';
import { versionText } from './version.ts';

export type CommandLine =
  | { readonly kind: 'run'; readonly config: ServerConfig; readonly warnings: readonly ConfigWarning[] }
  /** For stdout; exit code 0. */
  | { readonly kind: 'print'; readonly text: string }
  /** A one-line message for stderr. */
  | { readonly kind: 'error'; readonly line: string; readonly exitCode: number };

type ReadFile = (path: string) => string | Uint8Array;

interface Source {
  readonly values: OptionValues;
  readonly fromFile: boolean;
  readonly warnings: readonly ConfigWarning[];
}

/**
 * Follows etcd's precedence (etcd-behaviour §6): a configuration file overrides everything else. Without one, each
 * option comes from a flag or a variable, never both. Does no I/O except through the callbacks.
 *
 * @param argv the arguments, without the program name
 * @param readFile returns a file's bytes or text; may throw
 * @param memberExists whether a directory holds a WAL; if so, the bootstrap options are not validated
 */
export function parseCommandLine(
  argv: readonly string[],
  env: Environment,
  readFile: ReadFile,
  memberExists: (walDir: string) => boolean = () => false,
): CommandLine {
  try {
    const parsed = parseFlags(argv);
    if (parsed.kind === 'help') return { kind: 'print', text: helpText() };
    if (parsed.flags.values.get('version')) return { kind: 'print', text: versionText() };
    const { values, fromFile, warnings } = readSource(parsed.flags, env, readFile);
    const ignored = fromFile || !parsed.flags.names.has('discovery') ? dropOldDiscovery(values, memberExists) : [];
    const built = buildConfig(values, { fromFile, memberExists });
    return { kind: 'run', config: built.config, warnings: [...warnings, ...ignored, ...built.warnings] };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const { message, exitCode } = error;
    const needsHint = message.includes(NO_BREAK_SPACE) && !message.includes(NO_BREAK_HINT);
    return { kind: 'error', line: needsHint ? `${message}; the text ${NO_BREAK_HINT}` : message, exitCode };
  }
}

/** etcd ignores v2 discovery in a variable or a file. That is safe unless it is the only way to find the peers. */
function dropOldDiscovery(values: OptionValues, memberExists: (walDir: string) => boolean): ConfigWarning[] {
  if (values.get('discovery') === '') return [];
  const others = ['initial-cluster', 'discovery-endpoints', 'discovery-srv'] as const;
  const hasOtherWay = others.some((name) => differsFromDefault(values, name) && values.text(name) !== '');
  if (!hasOtherWay && !memberExists(directories(values).walDir)) return [];
  values.unset('discovery');
  return [{ message: 'ignoring v2 discovery, which etcd has removed', fields: { flag: '--discovery' } }];
}

function readSource(flags: Flags, env: Environment, readFile: ReadFile): Source {
  const path = flags.values.get('config-file') || (env[variableOf('config-file')] ?? '');
  if (path !== '') {
    const file = parseConfigFile(path, readText(path, readFile));
    refuseIgnored(flags, env, file.values, path);
    return { ...file, fromFile: true };
  }
  const { values } = flags;
  const warnings = applyEnvironment(env, flags);
  if (values.get('container-defaults')) applyContainerDefaults(values);
  return { values, fromFile: false, warnings };
}

/**
 * Starts that were written for etcd rely on the file's precedence over etcd's options. One of quorate's own, such as a
 * password or a backup, was added on purpose. --container-defaults is the image's default command.
 */
function refuseIgnored(flags: Flags, env: Environment, file: OptionValues, path: string): void {
  for (const [alias, { name, spec }] of optionNames()) {
    if (!isOwnOption(name) || name === 'container-defaults') continue;
    const variable = variableOf(alias);
    const text = env[variable];
    const given = [
      ...(flags.names.has(alias) ? [{ source: `--${alias}`, value: flags.values.get(name) }] : []),
      ...(text ? [{ source: variable, value: parseSetting(alias, text, variable).value }] : []),
    ];
    const ignored = given.find(({ value }) => !isDeepStrictEqual(value, file.get(name)));
    if (ignored === undefined) continue;
    const key = (spec.fileKey ?? name).replaceAll('/', '.');
    throw new ConfigError(
      `${ignored.source} has no effect beside --config-file: set ${key} in ${path}, or remove ${ignored.source}`,
    );
  }
}

/** An explicit --listen-client-urls still requires --advertise-client-urls, so the latter gets no default then. */
function applyContainerDefaults(values: OptionValues): void {
  const setDefault = (name: OptionName, text: string): void => {
    if (!values.isSet(name)) values.set(parseSetting(name, text, '--container-defaults'));
  };
  if (!values.isSet('listen-client-urls')) setDefault('advertise-client-urls', 'http://127.0.0.1:2379');
  setDefault('listen-client-urls', 'http://0.0.0.0:2379');
  setDefault('listen-metrics-urls', 'http://0.0.0.0:2381');
}

function readText(path: string, readFile: ReadFile): string {
  try {
    const content = readFile(path);
    return typeof content === 'string' ? content : decodeText(content);
  } catch (error) {
    throw new ConfigError(`--config-file ${path}: ${messageOf(error)}`);
  }
}
