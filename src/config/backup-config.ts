/** The backup that a server writes itself. */
import { redactUrl } from '../base/redact-url.ts';
import { invalidValue } from './config-error.ts';
import type { OptionValues } from './option-values.ts';
import type { OptionName } from './options.ts';

export interface BackupConfig {
  /** The URL of the place. */
  readonly to: string;
  /** Empty: it is not encrypted. */
  readonly keyFile: string;
  readonly intervalMs: number;
  readonly snapshotMs: number;
  readonly keepMs: number;
  /** 0: any number. */
  readonly keepSnapshots: number;
}

/** What a member that is alone and has no data begins with. */
export interface RestoreFromConfig {
  readonly url: string;
  /** Empty: it is not encrypted. */
  readonly keyFile: string;
  /** Keys that older generations may be encrypted with; `none` stands for no encryption. */
  readonly earlierKeyFiles?: readonly string[];
  /** Start with existing data although the backup is newer. */
  readonly keepLocalData?: boolean;
  /** Restore although the backup's last membership had several voters. */
  readonly otherVotersGone?: boolean;
  /** Restore an older state when the newest one cannot be restored. */
  readonly allowIncomplete?: boolean;
}

const INTERVAL_MS_MIN = 100;
const SNAPSHOT_MS_MIN = 60_000;

/** undefined: none is written. */
export function readBackupConfig(values: OptionValues): BackupConfig | undefined {
  const to = values.get('backup-to');
  if (to === '') return undefined;
  checkUrl(values, 'backup-to');
  return {
    to,
    keyFile: values.get('backup-key-file'),
    intervalMs: atLeast(values, 'backup-interval', INTERVAL_MS_MIN, '100ms'),
    snapshotMs: atLeast(values, 'backup-snapshot-interval', SNAPSHOT_MS_MIN, '1m'),
    keepMs: atLeast(values, 'backup-keep', 0, '0'),
    keepSnapshots: values.get('backup-keep-snapshots'),
  };
}

/** undefined: nothing is restored. */
export function readRestoreFromConfig(values: OptionValues): RestoreFromConfig | undefined {
  const url = values.get('restore-from');
  if (url === '') return undefined;
  checkUrl(values, 'restore-from');
  return {
    url,
    keyFile: values.get('backup-key-file'),
    earlierKeyFiles: values.get('restore-key-files'),
    keepLocalData: values.get('restore-keep-local-data'),
    otherVotersGone: values.get('restore-other-voters-gone'),
    allowIncomplete: values.get('restore-allow-incomplete'),
  };
}

function checkUrl(values: OptionValues, name: 'backup-to' | 'restore-from'): void {
  if (URL.parse(values.get(name)) !== null) return;
  throw invalidValue(`flag --${name}`, redactUrl(values.text(name)), 'it must be a URL, as file:///mnt/backup/prod');
}

type Duration = 'backup-interval' | 'backup-snapshot-interval' | 'backup-keep';

function atLeast(values: OptionValues, name: Duration, minMs: number, text: string): number {
  const value = values.get(name);
  if (value < minMs) throw invalid(values, name, `it must be at least ${text}`);
  return value;
}

function invalid(values: OptionValues, name: OptionName, problem: string): Error {
  return invalidValue(`flag --${name}`, values.text(name), problem);
}
