/** The banner above every page, which names what makes the cluster reject writes. */
import type { ClusterView } from './cluster-view.ts';
import { nameOf } from './members-table.ts';
import type { Metrics } from '#core/base/metrics-text.ts';

/** Empty if there is no alarm and no full quota. */
export function alarmText({ alarms, members }: ClusterView, metrics: Metrics | undefined): string {
  const names = new Map(members.map((member) => [member.id, nameOf(member)]));
  const raised = alarms.map(({ memberId, alarm }) => `${alarm} on ${names.get(memberId) ?? memberId}`);
  const quotas = metrics?.get('quorate_prefix_quota_used_ratio') ?? [];
  const full = quotas.filter(({ value }) => value >= 1).map(({ labels }) => labels['prefix']);
  return [
    ...(raised.length > 0 ? [`Alarm: ${raised.join(', ')}. The cluster rejects writes.`] : []),
    ...(full.length > 0 ? [`Quota full: no new keys are accepted under ${full.join(', ')}`] : []),
  ].join(' ');
}
