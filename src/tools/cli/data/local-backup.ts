/** On a member's machine, the commands that read a backup take its URL, keys and credentials from the member. */
import { NO_KEY } from '#adapters/backup/key.ts';
import type { Environment } from '../../cluster/settings-store.ts';
import { localMember, rightsAdvice } from '../client/local-member.ts';
import { text, type Args } from './command-parts.ts';

const CREDENTIALS = /^AWS_(?:ACCESS_KEY_ID|PROFILE|SHARED_CREDENTIALS_FILE|WEB_IDENTITY_TOKEN_FILE)$/;

/** Fills in the URL in the argument `name`, and --key-file. What the operator gives takes precedence. */
export async function withLocalBackup(args: Args, name: 'url' | 'from'): Promise<Args> {
  const isNamed = args[name] !== undefined;
  const member = await (isNamed ? localMember().catch(() => undefined) : localMember());
  if (member === undefined) {
    if (isNamed) return args;
    throw new Error(rightsAdvice() ?? "no member is set up on this machine: give the backup's URL");
  }
  const { backupUrl, backupKeyFile, keyFiles } = member;
  const url = isNamed ? text(args, name) : backupUrl;
  if (url === undefined)
    throw new Error("this machine's member has no backup: give a URL, or add one with `quorate configure --backup-to`");
  const bringsCredentials = isNamed && Object.keys(process.env).some((variable) => CREDENTIALS.test(variable));
  if (url === backupUrl && url.startsWith('s3:') && !bringsCredentials) await useVariables(member.backupVariables());
  // An unencrypted generation can be forged, so it does not pass for the backup of a member that has a key.
  const own = [...new Set([isNamed ? NO_KEY : (backupKeyFile ?? NO_KEY), ...keyFiles])];
  return { ...args, [name]: url, ...(args['key-file'] === '' && { 'key-file': own }) };
}

async function useVariables(variables: Environment): Promise<void> {
  if (Object.keys(variables).length === 0) return;
  (await import('../client/connection.ts')).keepShellProxies();
  (await import('../../cluster/settings.ts')).adoptEnvironment(variables);
}
