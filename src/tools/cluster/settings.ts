/** What all members of a cluster share: the CA, the options, and what the backup needs. */
import { randomBytes } from 'node:crypto';
import { keyId, parseEncryptionKey } from '#adapters/backup/key.ts';
import { newCaName } from '#adapters/x509/peer-usage.ts';
import { Authority, newKey, onlyCertificates } from './authority.ts';
import { mergeOptions, sharedOptions, storeOf, type Installed, type Options } from './config-file.ts';
import { readBytes, readText } from './files.ts';
import type { Layout } from './host.ts';
import type { Environment } from './settings-store.ts';

/** What the S3 store reads. A profile or a credentials file is left out, because the service's user has no home. */
const BACKUP_VARIABLE =
  /^(?:AWS_(?:ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|(?:DEFAULT_)?REGION|ENDPOINT_URL(?:_S3)?|CA_BUNDLE|EC2_METADATA_DISABLED)|(?:HTTPS?|NO)_PROXY|(?:https?|no)_proxy)$/;

export type { Environment };

export interface ClusterSettings {
  /** In PEM. There are two certificates during a rotation. */
  readonly caCertificates: string;
  readonly caKey: string;
  readonly options: Options;
  /** In base64. */
  readonly backupKey?: string | undefined;
  readonly environment: Environment;
}

export type SettingsChoice = { readonly [Key in keyof ClusterSettings]?: ClusterSettings[Key] | undefined };

/** The first of the choices that sets a field or an option wins. Variables are never mixed: a token fits only its own key. */
export function mergeSettings(...choices: readonly SettingsChoice[]): SettingsChoice {
  const first = (key: 'caCertificates' | 'caKey' | 'backupKey'): string | undefined =>
    choices.find((choice) => choice[key] !== undefined)?.[key];
  const options = sharedOptions(choices.reduce((over: Options, base) => mergeOptions(over, base.options ?? {}), {}));
  const environment = choices
    .map((choice) => backupVariables(choice.environment ?? {}))
    .find((variables) => Object.keys(variables).length > 0);
  const backupUrl = backupUrlOf({ options });
  return {
    caCertificates: first('caCertificates'),
    caKey: first('caKey'),
    options,
    backupKey: backupUrl === undefined ? undefined : first('backupKey'),
    environment: backupUrl?.startsWith('s3:') === true ? (environment ?? {}) : {},
  };
}

/** Throws with `advice` if the CA is incomplete. */
export function completeSettings(choice: SettingsChoice, advice: string): ClusterSettings {
  const { caCertificates, caKey, options = {}, backupKey, environment = {} } = choice;
  if (caCertificates === undefined || caKey === undefined)
    throw new Error(`the CA's ${caKey === undefined ? 'key' : 'certificate'} is missing: ${advice}`);
  return { caCertificates: onlyCertificates(caCertificates), caKey, options, backupKey, environment };
}

/** Adds a CA and a backup key, where a new cluster was given none. */
export async function withNewKeys(choice: SettingsChoice): Promise<SettingsChoice> {
  const hasBackup = backupUrlOf(choice) !== undefined;
  const backupKey = choice.backupKey ?? (hasBackup ? newBackupKey() : undefined);
  return { ...choice, backupKey, ...(choice.caCertificates === undefined && (await newCa(choice.caKey))) };
}

export function newBackupKey(): string {
  return btoa(randomBytes(32).toString('hex'));
}

export async function newCa(caKey: string = newKey()): Promise<Pick<ClusterSettings, 'caCertificates' | 'caKey'>> {
  const { certificate } = await Authority.create(newCaName(), caKey);
  return { caCertificates: certificate.toString(), caKey };
}

export function installedSettings(layout: Layout, installed: Installed | undefined): SettingsChoice {
  const keyFile = installed === undefined ? layout.backupKey : installed.options['backup-key-file'];
  const backupKey = typeof keyFile === 'string' && keyFile !== '' ? readBytes(keyFile) : undefined;
  // Going on without it would make other members write an unencrypted backup.
  if (installed !== undefined && keyFile && backupKey === undefined)
    throw new Error(`the backup-key-file of ${layout.configFile} is missing: put it back`);
  return {
    caCertificates: readText(layout.caCertificates),
    caKey: layout.certificates.isExternal ? '' : readText(layout.caKey),
    options: installed?.options,
    backupKey: backupKey?.toString('base64'),
    environment: storeOf(layout).environment(),
  };
}

export function backupUrlOf({ options }: SettingsChoice): string | undefined {
  const url = options?.['backup-to'];
  return typeof url === 'string' && url !== '' ? url : undefined;
}

/** `plain` without a key. Throws if the key is unusable. */
export function backupKeyIdOf({ backupKey }: SettingsChoice): string {
  return keyId(
    backupKey === undefined ? undefined : parseEncryptionKey('the backup key file', Buffer.from(backupKey, 'base64')),
  );
}

export function backupVariables(all: Options): Environment {
  const entries = Object.entries(all).filter(
    ([name, value]) => BACKUP_VARIABLE.test(name) && typeof value === 'string',
  );
  return Object.fromEntries(entries) as Environment;
}

/** The S3 store reads the variables of this process, so the service's replace the shell's. */
export function adoptEnvironment(environment: Environment): void {
  if ('AWS_ACCESS_KEY_ID' in environment) delete process.env['AWS_PROFILE'];
  for (const name of Object.keys(backupVariables(process.env)))
    if (name !== 'AWS_EC2_METADATA_DISABLED') delete process.env[name];
  Object.assign(process.env, environment);
}
