/** Interprets the member lists that peers report. */
import type { Member } from '#core/membership/member.ts';
import type { PeerMembers } from './peer-transport.ts';

export type KnownMembers = Pick<PeerMembers, 'members' | 'progress'>;

/**
 * The responses with the highest applied index. A lagging peer may list removed members or lack new ones. etcd members
 * do not report their progress, so their responses are always included.
 */
export function newest<T extends KnownMembers>(responses: readonly T[]): readonly T[] {
  const furthest = Math.max(...responses.map(({ progress }) => progress?.appliedIndex ?? 0));
  return responses.filter(({ progress }) => (progress?.appliedIndex ?? Infinity) >= furthest);
}

export function votersAmong(members: readonly Member[]): readonly Member[] {
  return members.filter(({ isLearner }) => !isLearner);
}
