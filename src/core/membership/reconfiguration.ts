/**
 * --strict-reconfig-check: refuses membership changes after which the running members would lack a quorum
 * (etcd-behaviour §2.9). A member counts as started once it has a name, and as active while this member hears from it.
 * A rejoining member is in no quorum, so the caller reports it as neither active nor connected.
 */
import { etcdError } from '../base/etcd-error.ts';
import { quorumSize } from '../raft/quorum.ts';
import type { Cluster } from './cluster.ts';
import type { Member } from './member.ts';

/** Whether a voter has been connected for long enough. The local member always counts as active. */
export type IsActive = (id: bigint) => boolean;

function started(members: readonly Member[]): number {
  return members.filter(({ name }) => name !== '').length;
}

/** Throws MemberNotEnoughStarted or Unhealthy. */
export function checkAddition(cluster: Cluster, isLearner: boolean, isActive: IsActive): void {
  const voters = cluster.voters();
  const running = started(voters);
  const isSole = running === 1 && voters.length === 1;
  if (isSole) return;
  if (!isLearner && running < quorumSize(voters.length + 1)) throw etcdError('MemberNotEnoughStarted');
  // The new member does not count: it is not running yet, and may never start.
  const active = voters.filter(({ id }) => isActive(id)).length;
  if (active < quorumSize(voters.length + 1)) throw etcdError('Unhealthy');
}

/** `isConnected`: the member is connected, however briefly. Throws MemberNotEnoughStarted or Unhealthy. */
export function checkRemoval(
  cluster: Cluster,
  id: bigint,
  { isActive, isConnected }: { readonly isActive: IsActive; readonly isConnected: IsActive },
): void {
  if (cluster.member(id)?.isLearner === true) return;
  const voters = cluster.voters();
  const rest = voters.filter((member) => member.id !== id);
  if (started(rest) < quorumSize(rest.length)) throw etcdError('MemberNotEnoughStarted');
  // Removing a member that is down cannot cost the quorum.
  if (!isConnected(id)) return;
  const active = voters.filter((member) => isActive(member.id)).length;
  if (active - 1 < quorumSize(voters.length - 1)) throw etcdError('Unhealthy');
}

/** Throws MemberNotEnoughStarted or Unhealthy. */
export function checkPromotion(cluster: Cluster, rejoining: ReadonlySet<bigint>): void {
  const voters = cluster.voters();
  if (started(voters) + 1 < quorumSize(voters.length + 1)) throw etcdError('MemberNotEnoughStarted');
  const withLog = voters.filter(({ id }) => !rejoining.has(id));
  if (started(withLog) + 1 < quorumSize(voters.length + 1)) throw etcdError('Unhealthy');
}
