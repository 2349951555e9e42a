/** What other members say of who belongs to the cluster. */
import type { Member } from '../../membership/member.ts';
import type { RejoiningRole } from '../../raft/types.ts';
import type { PeerMembers } from './peer-transport.ts';

export type KnownMembers = Pick<PeerMembers, 'members' | 'progress'>;

/** Without those that lag behind another one: they may know members that were removed, or not know new ones. An etcd does not tell. */
export function newest<T extends KnownMembers>(answers: readonly T[]): readonly T[] {
  const furthest = Math.max(...answers.map(({ progress }) => progress?.appliedIndex ?? 0));
  return answers.filter(({ progress }) => (progress?.appliedIndex ?? Infinity) >= furthest);
}

export function votersAmong(members: readonly Member[]): readonly Member[] {
  return members.filter(({ isLearner }) => !isLearner);
}

/** The one that votes besides `self`, where all say so that are not outdated. */
function otherOfTwo(self: bigint, answers: readonly KnownMembers[]): bigint | undefined {
  const voters = newest(answers).flatMap(({ members }) => votersAmong(members));
  const [other, ...more] = new Set(voters.map(({ id }) => id).filter((id) => id !== self));
  return more.length === 0 ? other : undefined;
}

/** A member is a learner only if no list has it as a voter: a promotion is never undone. */
export function roleOf(self: Member, answers: readonly KnownMembers[]): RejoiningRole {
  const isPromoted = answers.some(({ members }) => votersAmong(members).some(({ id }) => id === self.id));
  return { isLearner: self.isLearner && !isPromoted, otherOfTwo: otherOfTwo(self.id, answers) };
}
