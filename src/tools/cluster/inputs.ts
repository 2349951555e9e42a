/** Combines the operator's input with the stored settings. Each input is applied, or reported as not applied. */
import { safeText } from '#core/base/key-text.ts';
import { hostsOf } from './authority.ts';
import { requireInstalled, unmetKeys, type Options } from './config-file.ts';
import { readText } from './files.ts';
import { pairOf } from './host.ts';
import { mistakenValues } from './mistakes.ts';
import { backupKeyIdOf, backupUrlOf, backupVariables, installedSettings, mergeSettings } from './settings.ts';
import type { Environment, SettingsChoice } from './settings.ts';
import type { Setup } from './setup.ts';
import type { Context } from './steps.ts';

/** `environment` is the shell's. */
export interface Given extends SettingsChoice {
  readonly options: Options;
  readonly extraNames?: readonly string[] | undefined;
  /** The settings name this backup-key-file, which does not exist. */
  readonly missingKeyFile?: string | undefined;
  /** The settings have an empty backup-key-file. */
  readonly removesKey?: boolean;
  /** The shell's variables replace the stored ones. */
  readonly storesCredentials?: boolean;
}

/** The input comes before the `stored` choices, except that a known backup keeps its variables. */
export function chooseSettings(context: Context, given: Given, ...stored: readonly SettingsChoice[]): SettingsChoice {
  const known = mergeSettings(...stored);
  const url = backupUrlOf(mergeSettings(given, known));
  const bringsKey = url !== backupUrlOf(known) && given.environment?.['AWS_ACCESS_KEY_ID'] !== undefined;
  const keepsVariables = given.storesCredentials !== true && !bringsKey;
  const choice = mergeSettings(keepsVariables ? { environment: known.environment } : {}, given, ...stored);
  checkBackupKey(context, given, choice);
  checkVariables(context, given, choice, known);
  return choice;
}

function checkBackupKey({ report }: Context, given: Given, choice: SettingsChoice): void {
  if (backupUrlOf(choice) === undefined && (given.backupKey ?? given.missingKeyFile) !== undefined)
    report.warn('the backup key is not used, because there is no --backup-to');
  else if (given.missingKeyFile !== undefined) {
    const problem = `the backup-key-file of --settings, ${given.missingKeyFile}, does not exist`;
    if (choice.backupKey === undefined) throw new Error(`${problem}: copy it there, or give --backup-key-file`);
    report.warn(`${problem}, so the cluster's key is used`);
  }
  if (given.removesKey === true && given.backupKey === undefined && choice.backupKey !== undefined)
    throw new Error('a backup keeps its encryption: omit the empty backup-key-file');
}

function checkVariables({ report, host }: Context, given: Given, choice: SettingsChoice, known: SettingsChoice): void {
  const shell = backupUrlOf(choice)?.startsWith('s3:') === true ? backupVariables(given.environment ?? {}) : {};
  if (given.storesCredentials === true && Object.keys(shell).length === 0)
    throw new Error('--store-credentials needs an S3 backup, and AWS_ variables in this shell');
  const [taken, unused] = [unmetNames(choice.environment, known.environment), unmetNames(shell, choice.environment)];
  if (taken !== '')
    report.warn(
      `using this shell's ${taken}, to be stored in ${host.layout.environmentFile} and in ` +
        (host.layout.pod === undefined ? 'invitations' : 'the manifest'),
    );
  if (unused !== '')
    report.warn(`the backup keeps its stored variables; to use this shell's ${unused}, add --store-credentials`);
}

function unmetNames(wanted: Environment = {}, actual: Environment = {}): string {
  return unmetKeys(wanted, actual).sort().join(', ');
}

/** Call before any change. The settings may be another member's configuration file, so these keys are no error. */
export function warnOfOwnKeys({ context, planned }: Setup, given: Given): void {
  const keys = unmetKeys(given.options, planned.options).map(safeText);
  if (keys.length > 0)
    context.report.warn(`this command chooses these settings itself, and does not apply them: ${keys.join(', ')}`);
  if (keys.includes('wal-dir')) context.report.warn('for a separate WAL directory, give --wal-dir');
  for (const line of mistakenValues(given.options, context.host.layout)) context.report.warn(line);
}

/** For a command that begins a cluster. The settings of `recover` may be older than the lost cluster's backup. */
export function warnOfNoBackup({ context, settings }: Setup): void {
  if (backupUrlOf(settings) === undefined)
    context.report.warn('the cluster has no backup: add one with `quorate configure --backup-to`');
}

/** Call at the end. A command that finds its member set up leaves the files as they are. */
export function requireApplied({ context, planned, settings }: Setup, given: Given): void {
  const { layout } = context.host;
  const installed = requireInstalled(layout);
  const actual = installedSettings(layout, installed);
  const ownKeys = unmetKeys(given.options, planned.options);
  const hosts = hostsOf(readText(pairOf(layout, 'server').cert) ?? '');
  const lacksKey = given.backupKey !== undefined && backupKeyIdOf(settings) !== backupKeyIdOf(actual);
  const lacksVariables =
    given.storesCredentials === true && unmetNames(settings.environment, actual.environment) !== '';
  const unmet = [
    ...unmetKeys(given.options, installed.options).filter((key) => !ownKeys.includes(key)),
    ...(lacksKey ? ['backup-key-file'] : []),
    ...(lacksVariables ? ['--store-credentials'] : []),
    ...(given.extraNames ?? []).filter((name) => !hosts.includes(name)).map((name) => `--san ${name}`),
  ];
  if (unmet.length === 0) return;
  throw new Error(
    `the member was set up before, so these are not in effect: ${unmet.map(safeText).join(', ')}. ` +
      'Omit them; `quorate configure` changes settings, the backup and --san',
  );
}
