/** Whether a member has to look at the others before it listens to them, and what that takes. */
import { FOUNDING_TERM } from '../server/raft/bootstrap.ts';
import { FirstContact, type FirstContactParts } from '../server/peers/first-contact.ts';
import { membersIn } from '../server/raft/members-in-log.ts';
import type { MemberState } from '../bootstrap/member-state.ts';

/** Undefined where this member has gone on from what it began with, or joined a cluster that there was. */
export function firstContact(
  state: MemberState,
  parts: Omit<FirstContactParts, 'memberId' | 'others' | 'isRestored' | 'isUnheard' | 'isOver'>,
): FirstContact | undefined {
  const { memberId, logStart, applied, hardState, awaited, entries } = state;
  const isUnheard = hardState.term === FOUNDING_TERM;
  const isRestored = state.isRestored && applied.index === logStart.index && awaited === undefined;
  const isFounding = isUnheard && applied.index === 0 && entries.length > 0;
  if (!isRestored && !isFounding) return undefined;
  const others = isRestored ? membersInDatabase(state) : membersInLog(state);
  others.delete(memberId);
  if (others.size === 0) return undefined;
  const isOver = (): boolean => isRestored && parts.appliedIndex() > logStart.index;
  return new FirstContact({ ...parts, memberId, others, isRestored, isUnheard, isOver });
}

function membersInDatabase({ cluster }: MemberState): Map<bigint, readonly string[]> {
  return new Map(cluster.members().map(({ id, peerURLs }) => [id, peerURLs]));
}

function membersInLog({ entries }: MemberState): Map<bigint, readonly string[]> {
  const founding = membersIn(entries.filter(({ term }) => term === FOUNDING_TERM));
  return new Map(founding.map(({ id, peerURLs }) => [id, peerURLs]));
}
