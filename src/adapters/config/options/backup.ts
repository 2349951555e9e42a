import type { OptionSpec } from '../option-spec.ts';

/** Continuous backup and restore at startup (docs/backup.md). */
export const BACKUP_OPTIONS = [
  {
    name: 'backup-to',
    type: 'string',
    default: '',
    support: 'supported',
    help: 'Destination of the continuous backup: a directory (file:///mnt/backup/quorate) or a bucket (s3://bucket/prod). Empty disables backups.',
  },
  {
    name: 'backup-interval',
    type: 'duration',
    default: '1s',
    support: 'supported',
    help: 'Interval between uploads of newly committed log entries.',
  },
  {
    name: 'backup-snapshot-interval',
    type: 'duration',
    default: '24h',
    support: 'supported',
    help: 'Interval between full snapshots in the backup. One is taken earlier if the log since the last snapshot outgrows it.',
  },
  {
    name: 'backup-keep',
    type: 'duration',
    default: '168h',
    support: 'supported',
    help: 'Retention period: how far back a point-in-time restore can go.',
  },
  {
    name: 'backup-keep-snapshots',
    type: 'uint32',
    default: '0',
    support: 'supported',
    help: 'Maximum number of full snapshots of this cluster to keep, regardless of their age. 0 means no limit.',
  },
  {
    name: 'ephemeral-storage-bytes',
    type: 'int',
    default: '0',
    support: 'supported',
    help: "A limit on the data directory that its file system does not report, such as a pod's ephemeral-storage limit. The WAL that waits for an absent backup stays below it. 0 means none.",
  },
  {
    name: 'backup-key-file',
    type: 'string',
    default: '',
    support: 'supported',
    help: 'File with at least 32 random bytes that the backup is encrypted with.',
  },
  {
    name: 'restore-from',
    type: 'string',
    default: '',
    support: 'supported',
    help: 'Backup that a sole member restores when it has no data. With data, the member refuses to start if the backup is newer.',
  },
  {
    name: 'restore-key-files',
    type: 'list',
    default: '',
    support: 'supported',
    help: 'Earlier backup keys, comma-separated: --restore-from may decrypt with them, and a member without a key may continue their backup unencrypted. "none" accepts an unencrypted backup.',
  },
  {
    name: 'restore-keep-local-data',
    type: 'bool',
    default: 'false',
    support: 'supported',
    help: 'Start with the data directory although its backup is newer. Needed for one start only.',
  },
  {
    name: 'restore-other-voters-gone',
    type: 'bool',
    default: 'false',
    support: 'supported',
    help: 'Let --restore-from restore the backup of a cluster with several voters. Confirms that the others will not run again.',
  },
  {
    name: 'restore-allow-incomplete',
    type: 'bool',
    default: 'false',
    support: 'supported',
    help: 'Let --restore-from restore an older state when objects of the newest one are missing or damaged.',
  },
] as const satisfies readonly OptionSpec[];
