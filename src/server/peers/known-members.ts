/** Interprets the member lists that peers report. */
import type { Member } from '#core/membership/member.ts';
import type { RejoiningRole } from '#core/raft/types.ts';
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

/** The only voter other than `self` in the newest lists; undefined unless there is exactly one. */
function otherOfTwo(self: bigint, responses: readonly KnownMembers[]): bigint | undefined {
  const voters = newest(responses).flatMap(({ members }) => votersAmong(members));
  const [other, ...more] = new Set(voters.map(({ id }) => id).filter((id) => id !== self));
  return more.length === 0 ? other : undefined;
}

/** A member is a learner only if no list has it as a voter: a promotion is never undone. */
export function roleOf(self: Member, responses: readonly KnownMembers[]): RejoiningRole {
  const isPromoted = responses.some(({ members }) => votersAmong(members).some(({ id }) => id === self.id));
  return { isLearner: self.isLearner && !isPromoted, otherOfTwo: otherOfTwo(self.id, responses) };
}
