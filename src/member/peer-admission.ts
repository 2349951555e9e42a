/** Decides whether a starting member must check its peers before it accepts their Raft messages (see PeerAdmission). */
import { BOOTSTRAP_TERM } from '../server/raft/bootstrap.ts';
import { PeerAdmission, type PeerAdmissionDeps } from '../server/peers/peer-admission.ts';
import { membersIn } from '../server/raft/members-in-log.ts';
import type { MemberState } from '../bootstrap/member-state.ts';

/**
 * Only a bootstrapping or freshly restored member with peers needs the check. Returns undefined for a member that has
 * moved past its initial state, or that joined an existing cluster.
 */
export function peerAdmission(
  state: MemberState,
  deps: Omit<PeerAdmissionDeps, 'memberId' | 'others' | 'isRestored' | 'isUnheard' | 'isOver'>,
): PeerAdmission | undefined {
  const { memberId, logStart, applied, hardState, awaited, entries } = state;
  const isUnheard = hardState.term === BOOTSTRAP_TERM;
  const isRestored = state.isRestored && applied.index === logStart.index && awaited === undefined;
  const isFounding = isUnheard && applied.index === 0 && entries.length > 0;
  if (!isRestored && !isFounding) return undefined;
  const others = isRestored ? membersInDatabase(state) : membersInLog(state);
  others.delete(memberId);
  if (others.size === 0) return undefined;
  const isOver = (): boolean => isRestored && deps.appliedIndex() > logStart.index;
  return new PeerAdmission({ ...deps, memberId, others, isRestored, isUnheard, isOver });
}

function membersInDatabase({ cluster }: MemberState): Map<bigint, readonly string[]> {
  return new Map(cluster.members().map(({ id, peerURLs }) => [id, peerURLs]));
}

function membersInLog({ entries }: MemberState): Map<bigint, readonly string[]> {
  const initialMembers = membersIn(entries.filter(({ term }) => term === BOOTSTRAP_TERM));
  return new Map(initialMembers.map(({ id, peerURLs }) => [id, peerURLs]));
}
