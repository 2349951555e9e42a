/** Settings of the continuous backup. */
import { redactUrl } from '#core/base/redact-url.ts';
import { invalidValue } from './config-error.ts';
import type { ConfigWarning } from './config-warning.ts';
import type { OptionValues } from './option-values.ts';
import type { OptionName } from './options.ts';

export interface BackupConfig {
  /** URL of the backup destination. */
  readonly to: string;
  /** Empty if the backup is not encrypted. */
  readonly keyFile: string;
  /** As in RestoreFromConfig. */
  readonly earlierKeyFiles?: readonly string[];
  readonly keepLocalData?: boolean;
  readonly intervalMs: number;
  readonly snapshotMs: number;
  /** Infinity: nothing expires by age. */
  readonly keepMs: number;
  /** 0 means no limit. */
  readonly keepSnapshots: number;
  /** --ephemeral-storage-bytes. Default: only the volume limits the data directory. */
  readonly storageLimitBytes?: number | undefined;
}

/** The backup that a sole member restores when it starts without data. */
export interface RestoreFromConfig {
  readonly url: string;
  /** Empty if the backup is not encrypted. */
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
/** A year in milliseconds, read as nanoseconds, is still below this. */
const BARE_KEEP_MS_MIN = 60_000;

/** Returns undefined if --backup-to is not set. */
export function readBackupConfig(values: OptionValues): BackupConfig | undefined {
  const to = values.get('backup-to');
  if (to === '') return undefined;
  checkUrl(values, 'backup-to');
  const storageBytes = values.get('ephemeral-storage-bytes');
  if (storageBytes < 0) throw invalid(values, 'ephemeral-storage-bytes', 'it must not be negative');
  return {
    to,
    keyFile: values.get('backup-key-file'),
    earlierKeyFiles: values.get('restore-key-files'),
    keepLocalData: values.get('restore-keep-local-data'),
    intervalMs: atLeast(values, 'backup-interval', INTERVAL_MS_MIN, '100ms'),
    snapshotMs: atLeast(values, 'backup-snapshot-interval', SNAPSHOT_MS_MIN, '1m'),
    keepMs: lacksKeepUnit(values) ? Infinity : atLeast(values, 'backup-keep', 0, '0'),
    keepSnapshots: values.get('backup-keep-snapshots'),
    storageLimitBytes: storageBytes || undefined,
  };
}

export function backupWarnings(values: OptionValues): ConfigWarning[] {
  if (!lacksKeepUnit(values)) return [];
  const message = 'backup-keep without a unit counts nanoseconds; nothing expires by age until it has one, as in 30d';
  return [{ message, fields: { value: values.text('backup-keep') } }];
}

/** Such a retention would delete every earlier restore point. A refusal would keep an upgraded member from starting. */
function lacksKeepUnit(values: OptionValues): boolean {
  return /^[1-9]\d*$/.test(values.text('backup-keep')) && values.get('backup-keep') < BARE_KEEP_MS_MIN;
}

/** Returns undefined if --restore-from is not set. */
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
  throw invalidValue(`flag --${name}`, redactUrl(values.text(name)), 'it must be a URL, as file:///mnt/backup/quorate');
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
