/** What a machine's files say of its member, for the commands that only read. */
import { readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { codeOf } from '#core/base/thrown.ts';
import { readBackupKey } from '#adapters/backup/key.ts';
import { fileDigest } from '#adapters/config/file-digest.ts';
import { requireInstalled, storeOf, type Installed } from './config-file.ts';
import { isFile, readText } from './files.ts';
import type { Layout } from './host.ts';
import { backupUrlOf, type Environment } from './settings.ts';

export interface MemberDescription extends Installed {
  readonly layout: Layout;
  /** Differs from the running member's if the file was edited since its start. undefined for a pod. */
  readonly fileDigest: string | undefined;
  readonly backupUrl: string | undefined;
  readonly backupKeyFile: string | undefined;
  /** That key and the former ones beside it, as far as they are readable. */
  readonly keyFiles: readonly string[];
  /** Empty if this user may not read them. */
  /** Throws if the file has a line that is not understood. Only the commands that need the variables should fail. */
  backupVariables(): Environment;
  /** The certificates that this machine has issued to clients. */
  readonly clientFiles: readonly string[];
}

/** Throws unless the machine has a valid configuration. */
export function describeMember(layout: Layout): MemberDescription {
  const installed = requireInstalled(layout);
  const named = installed.options['backup-key-file'];
  const backupKeyFile = typeof named === 'string' && named !== '' ? named : undefined;
  const keyFile = backupKeyFile ?? layout.backupKey;
  const isPod = layout.pod !== undefined;
  return {
    ...installed,
    layout,
    fileDigest: isPod ? undefined : fileDigest(readText(layout.configFile) ?? ''),
    backupUrl: backupUrlOf(installed),
    backupKeyFile,
    keyFiles: filesIn(dirname(keyFile), (name) => name.startsWith(basename(keyFile))).filter((path) =>
      ifReadable(() => isFile(path) && readBackupKey(path)),
    ),
    backupVariables() {
      try {
        return storeOf(layout).environment();
      } catch (error) {
        // A user who may not read the file can bring credentials.
        if (codeOf(error) === undefined) throw error;
        return {};
      }
    },
    clientFiles: isPod
      ? filesIn(dirname(layout.pkiDir), (name) => name === 'apiserver-etcd-client.crt')
      : filesIn(layout.clientsDir, (name) => name.endsWith('.crt')),
  };
}

function filesIn(dir: string, matches: (name: string) => boolean): string[] {
  return (ifReadable(() => readdirSync(dir)) ?? []).filter(matches).map((name) => join(dir, name));
}

function ifReadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
