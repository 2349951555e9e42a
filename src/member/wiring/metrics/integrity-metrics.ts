/** Metrics of the detection and repair of damaged data. A repair restarts the member, so its counters are stored on disk. */
import { REPAIR_SOURCES, type RepairRecord } from '../../bootstrap/repair/repair-record.ts';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { Integrity } from '#server/integrity/integrity.ts';

export function collectIntegrityMetrics(
  registry: MetricRegistry,
  integrity: Integrity,
  record: RepairRecord,
  raft: Pick<Raft, 'hasLostLog'>,
): void {
  const { scrubber, divergence, agreement } = integrity;
  registry
    .counter(
      'quorate_damage_detected_total',
      'Detections of damaged or lastingly unreadable data in this data directory.',
    )
    .collect(() => record.history.detections);
  registry
    .gauge('quorate_repair_pending', 'Whether damaged data awaits its repair.')
    .collect(() => ((record.pending ?? record.rejoining) === undefined ? 0 : 1));
  registry
    .gauge('quorate_data_unreadable', 'Whether the last scrub failed to read the database or the WAL.')
    .collect(() => (integrity.isUnreadable ? 1 : 0));
  registry
    .gauge('quorate_rejoining', 'Whether this member has lost its log and has not caught up.')
    .collect(() => (raft.hasLostLog ? 1 : 0));
  const repairs = registry.counters('quorate_repairs_total', 'Completed repairs of this data directory.', ['source']);
  for (const source of REPAIR_SOURCES) repairs.with(source).collect(() => record.history.repairs[source] ?? 0);
  registry.counter('quorate_scrub_passes_total', 'Scrubs that found no damage.').collect(() => scrubber.passes);
  registry
    .gauge(
      'quorate_scrub_incomplete_attempts',
      'Scrubs that were skipped, cancelled or failed since the last complete one.',
    )
    .collect(() => scrubber.incompleteAttempts);
  registry
    .gauge(
      'quorate_scrub_last_success_timestamp_seconds',
      'When the last scrub of this process ended; 0 before the first.',
    )
    .collect(() => Math.floor((scrubber.lastPassMs ?? 0) / 1000));
  registry
    .counter('quorate_digest_mismatches_total', "Mismatches between this member's results and a peer's.")
    .collect(() => divergence.mismatches);
  registry
    .gauge('quorate_agreed_peers', "Peers whose data is known to have been equal to this member's.")
    .collect(() => agreement.agreed.length);
  registry
    .gauge(
      'quorate_inherited_differences',
      "Peers whose data differs from this member's, and is not known to have been equal.",
    )
    .collect(() => agreement.differing.length);
}
