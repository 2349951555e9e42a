/** The dashboard's tile about this member's scrubs and repairs. */
import { count, duration, NONE } from './format.ts';
import { total, type Metrics } from '#core/base/metrics-text.ts';

/** `now`: Unix time. */
export function integrityTile(metrics: Metrics | undefined, now: number): { value: string; note: string } {
  const detections = metrics && total(metrics, 'quorate_damage_detected_total');
  if (metrics === undefined || detections === undefined) return { value: NONE, note: '' };
  const scrubbed = total(metrics, 'quorate_scrub_last_success_timestamp_seconds') ?? 0;
  const note = scrubbed === 0 ? 'no scrub since the start' : `scrubbed ${duration(Math.max(0, now - scrubbed))} ago`;
  if (total(metrics, 'quorate_repair_pending') === 1) return { value: 'repairing', note };
  return { value: detections === 0 ? 'none found' : `repaired ${count(detections)} ×`, note };
}
