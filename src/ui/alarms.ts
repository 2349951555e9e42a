/** The banner above every page, which names what makes the cluster reject writes. */
import type { ClusterView, LostQuorum } from './cluster-view.ts';
import { nameOf } from './readings.ts';
import type { Metrics } from '#core/base/metrics-text.ts';

export function quorumText({ reachable, voters, needed }: LostQuorum): string {
  return (
    `The quorum is lost: this member reaches ${reachable} of ${voters} voting members, and ${needed} are needed. ` +
    'Writes, linearizable reads and logins fail until enough members are back.'
  );
}

/** Empty if there is a quorum, no alarm and no full quota. */
export function alarmText({ alarms, members, lostQuorum }: ClusterView, metrics: Metrics | undefined): string {
  const names = new Map(members.map((member) => [member.id, nameOf(member)]));
  const raised = alarms.map(({ memberId, alarm }) => `${alarm} on ${names.get(memberId) ?? memberId}`);
  const quotas = metrics?.get('quorate_prefix_quota_used_ratio') ?? [];
  const full = quotas.filter(({ value }) => value >= 1).map(({ labels }) => labels['prefix']);
  return [
    ...(lostQuorum === undefined ? [] : [quorumText(lostQuorum)]),
    ...(raised.length > 0 ? [`Alarm: ${raised.join(', ')}. The cluster rejects writes.`] : []),
    ...(full.length > 0 ? [`Quota full: no new keys are accepted under ${full.join(', ')}`] : []),
  ].join(' ');
}
