/** Metrics of the continuous backup. Registered only if a backup is configured. */
import type { MetricRegistry } from './metric-registry.ts';

const GAPS_MAX = 10;

export interface BackupState {
  readonly isWriting: boolean;
  readonly behindSeconds: number;
  readonly snapshotTimeSeconds: number;
  readonly isListingIncomplete: boolean;
  readonly totals: Readonly<
    Record<'failures' | 'bytes' | 'snapshots' | 'clockJumps' | 'damagedObjects' | 'losses', number>
  >;
}

/** Members whose keys or generations differ cannot continue each other's backup. */
export function registerBackupIdentity(
  registry: MetricRegistry,
  keyId: string,
  seen: {
    readonly latestGeneration: string | undefined;
    readonly gaps: readonly { readonly first: number; readonly last: number }[];
  },
): void {
  const info = registry.gauges(
    'quorate_backup_info',
    "The ID of this member's backup key, and the generation that a restore from its destination would choose.",
    ['key', 'generation'],
  );
  const gaps = registry.gauges(
    'quorate_backup_gap_revisions',
    'The number of revisions that cannot be restored, for each of the newest gaps in the backup.',
    ['first', 'last'],
  );
  registry.onExpose(() => {
    gaps.clear();
    for (const { first, last } of seen.gaps.slice(-GAPS_MAX))
      gaps.with(String(first), String(last)).set(last - first + 1);
    info.clear();
    info.with(keyId, seen.latestGeneration ?? '').set(1);
  });
}

export function registerBackupMetrics(registry: MetricRegistry, state: BackupState, intervalMs: number): void {
  registry.gauge('quorate_backup_interval_seconds', 'The value of --backup-interval.').set(intervalMs / 1000);
  registry
    .gauge('quorate_backup_is_writer', 'Whether this member writes the backup. One of a cluster does.')
    .collect(() => (state.isWriting ? 1 : 0));
  registry
    .gauge('quorate_backup_behind_seconds', 'For how long something is committed that is not in the backup.')
    .collect(() => state.behindSeconds);
  registry
    .gauge('quorate_backup_snapshot_timestamp_seconds', 'When the newest complete snapshot in the backup was taken.')
    .collect(() => state.snapshotTimeSeconds);
  registry
    .counter('quorate_backup_failures_total', 'Attempts to write the backup that failed.')
    .collect(() => state.totals.failures);
  registry
    .counter('quorate_backup_written_bytes_total', 'What was written into the backup, compressed.')
    .collect(() => state.totals.bytes);
  registry
    .gauge(
      'quorate_backup_listing_incomplete',
      "Whether the store's listing omits an object that exists in the backup.",
    )
    .collect(() => (state.isListingIncomplete ? 1 : 0));
  registry
    .counter('quorate_backup_clock_jumps_total', 'Wall-clock jumps that the writer recorded in the backup.')
    .collect(() => state.totals.clockJumps);
  registry
    .counter('quorate_backup_losses_total', 'Times that the writer found objects of the newest state missing.')
    .collect(() => state.totals.losses);
  registry
    .counter('quorate_backup_damaged_objects_total', 'Objects in the backup that the writer found damaged.')
    .collect(() => state.totals.damagedObjects);
}
