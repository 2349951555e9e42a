/** Leadership transfer, on a client's request or before this member stops. */
import { etcdError } from '#core/base/etcd-error.ts';
import type { Server } from '../core.ts';

const POLL_MS = 10;

export type LeadershipDeps = Pick<
  Server,
  'core' | 'node' | 'cluster' | 'clock' | 'limits' | 'transport' | 'memberId' | 'logger'
>;

/**
 * Resolves when `target` leads. Rejects with NotLeader, BadLeaderTransferee or Stopped, and with TimeoutLeaderTransfer once
 * Raft has given up, after an election timeout.
 */
export async function moveLeader(deps: LeadershipDeps, target: bigint): Promise<void> {
  const { core, node, cluster, clock, limits } = deps;
  if (!node.isLeader) throw etcdError('NotLeader');
  if (cluster.member(target)?.isLearner !== false) throw etcdError('BadLeaderTransferee');
  const deadlineMs = clock.monotonicMs() + limits.electionMs;
  node.transferLeader(target);
  while (node.leader !== target) {
    if (clock.monotonicMs() >= deadlineMs) throw etcdError('TimeoutLeaderTransfer');
    await core.pause(POLL_MS, deadlineMs);
  }
}

/**
 * Transfers leadership to the voter that has been connected longest. Voters that have stored every committed entry are
 * preferred, because a voter with a stalled disk is connected too. A failure is only logged, so that this member can
 * still stop.
 */
export async function handOver(deps: LeadershipDeps): Promise<void> {
  const { node, cluster, transport, memberId, logger } = deps;
  if (!node.isLeader) return;
  const active = cluster
    .voters()
    .map(({ id }) => ({ id, sinceMs: id === memberId ? undefined : transport.activeSince(id) }))
    .filter((voter): voter is { id: bigint; sinceMs: number } => voter.sinceMs !== undefined)
    .sort((a, b) => a.sinceMs - b.sinceMs);
  const { progress, committed } = node.status();
  const target = (active.find(({ id }) => (progress.get(id)?.match ?? 0) >= committed) ?? active[0])?.id;
  if (target === undefined) return;
  try {
    await moveLeader(deps, target);
    logger.info('handed the leadership over', { to: target.toString(16) });
  } catch (error) {
    logger.warn('failed to hand the leadership over', { to: target.toString(16), error: String(error) });
  }
}
