/**
 * Lets one of two voters bring back the other after that one has lost its log (docs/internals/raft.md, "Two voters").
 *
 * A member that is in every quorum holds every committed entry, and no leader is elected without it. Nothing that the
 * other voter has forgotten can then matter. So the survivor counts the rejoining member's abstention as a vote, and
 * the entries that it has stored as acknowledged. The survivor decides that from its own log whenever it counts, so the
 * decision cannot be outdated.
 *
 * Invariant: once a change that leaves two voters has committed, both are in every quorum. A change takes effect only
 * when it is applied, so commitLimit() and requiredVoters() enforce that on members that have not applied it yet.
 */
import type { Entry } from '../gen/raftpb.ts';
import { addsVoter, isConfChangeEntry, removesVoter } from './conf-change.ts';
import { isJoint } from './configuration.ts';
import type { RaftState } from './raft-state.ts';

/** Whether no entry can have committed, and no leader can have been elected, without this member. */
export function isInEveryQuorum({ id, log, role, term, tracker }: RaftState): boolean {
  const { configuration } = tracker;
  if (configuration.voters.size !== 2 || !configuration.voters.has(id) || isJoint(configuration)) return false;
  // Only this leader can commit an entry of its term. Any other change may have taken effect elsewhere.
  const mayHaveCommitted = (entry: Entry): boolean =>
    role !== 'leader' || entry.term < term || entry.index <= log.committed;
  return !log
    .unappliedChanges()
    .some((entry) => mayHaveCommitted(entry) && (addsVoter(entry) || removesVoter(entry, id)));
}

/** How far a leader may commit, given a quorum for `index`. Entries after a change need a quorum of the new voters. */
export function commitLimit({ log, pendingConfIndex }: RaftState, index: number): number {
  if (pendingConfIndex <= log.applied) return index;
  if (log.committedChange > log.applied) return log.committed;
  return log.slice(log.committed + 1, index, Infinity).find(isConfChangeEntry)?.index ?? index;
}

/**
 * The voters whose support a candidate needs in addition to a quorum: the remaining two, if its log removes one of
 * three. That costs no availability, because as the leader it would commit the removal and need both anyway.
 */
export function requiredVoters({ log, tracker }: RaftState): readonly bigint[] {
  const { voters } = tracker.configuration;
  const changes = log.unappliedChanges();
  const remaining = [...voters].filter((id) => !changes.some((entry) => removesVoter(entry, id)));
  return remaining.length === 2 ? remaining : [];
}
