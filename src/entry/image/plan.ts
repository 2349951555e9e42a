/** Decides how each target of the image starts with settings that were written for another image. It changes nothing. */
import { resolve } from 'node:path';
import type { CommandLine } from '#adapters/config/command-line.ts';
import { type Environment, variableOf } from '#adapters/config/environment.ts';
import { parseFlags } from '#adapters/config/flags.ts';
import type { OptionName } from '#adapters/config/options.ts';
import * as bitnami from './bitnami.ts';
import type { Container } from './container.ts';
import { BITNAMI_DATA_DIR, checkOverlookedData, findDataDir } from './data-paths.ts';

/** Parses the server's arguments together with these variables. */
export type Parse = (env: Environment) => CommandLine;

export interface DropInPlan {
  readonly command: CommandLine;
  /** The given variables, with the contents of their `_FILE` forms. */
  readonly env: Environment;
  readonly isBitnami: boolean;
}

/** Throws an Error of one line if the member must not start. */
export function planDropIn(
  args: readonly string[],
  given: Environment,
  parse: Parse,
  container: Container,
): DropInPlan {
  const parsed = parseFlags(args);
  if (parsed.kind === 'help' || parsed.flags.values.get('version'))
    return { command: parse(given), env: given, isBitnami: false };
  const { values } = parsed.flags;
  const env = bitnami.withFileForms(given, container);
  const settingOf = (name: OptionName): string | undefined =>
    values.isSet(name) ? values.text(name) : env[variableOf(name)] || undefined;
  const hasConfigFile = Boolean(settingOf('config-file'));
  bitnami.checkSources(env, hasConfigFile, container);

  const serverEnv = { ...bitnami.withoutScriptVariables(env) };
  const setDefault = (name: OptionName, value: () => string | undefined): void => {
    if (!hasConfigFile && settingOf(name) === undefined) serverEnv[variableOf(name)] = value();
  };
  const hasVariables = bitnami.isForBitnami(env);
  const fallbackDir = hasVariables ? BITNAMI_DATA_DIR : undefined;
  setDefault('data-dir', () => findDataDir(settingOf('name') ?? values.get('name'), container) ?? fallbackDir);
  if (hasVariables) {
    setDefault('listen-client-urls', () => 'http://0.0.0.0:2379');
    setDefault('advertise-client-urls', () => 'http://127.0.0.1:2379');
  }
  const command = parse(serverEnv);
  if (command.kind !== 'run') return { command, env, isBitnami: false };
  const { config } = command;
  bitnami.checkProtection(env, config, container);
  return {
    command: { ...command, warnings: [...command.warnings, ...checkOverlookedData(config, container)] },
    env,
    isBitnami: hasVariables || resolve(container.workingDir, config.dataDir) === BITNAMI_DATA_DIR,
  };
}

/** For the other targets, which keep their defaults. Throws an Error of one line if the member must not start. */
export function planOtherTarget(env: Environment, parse: Parse, container: Container): CommandLine {
  const command = parse(env);
  if (command.kind !== 'run') return command;
  const { PASSWORD, ALLOW_NONE } = bitnami;
  const demanding = [PASSWORD, ...(bitnami.isYes(env[ALLOW_NONE]) ? [] : [ALLOW_NONE])];
  const ignored = demanding.filter((variable) => env[variable]).join(' and ');
  if (ignored !== '' && command.config.auth.rootPasswordFile === undefined) {
    throw new Error(
      `${ignored} would not turn authentication on in this image: set --root-password-file (${PASSWORD}_FILE), ` +
        `use the image's drop-in target, or remove ${ignored}`,
    );
  }
  return { ...command, warnings: [...command.warnings, ...checkOverlookedData(command.config, container)] };
}
