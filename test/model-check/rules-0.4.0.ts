/** The rejoining rules of release 0.4.0, as a planted bug. They replace core/raft/rejoining.ts and onVoteRequest(). */
import { MessageType, type Entry, type Message } from '#core/gen/raftpb.ts';
import { expectsLostEntries } from '#core/raft/acknowledged.ts';
import { addsVoter } from '#core/raft/conf-change.ts';
import { onVoteRequest as onOrdinaryRequest } from '#core/raft/elections.ts';
import { newMessage } from '#core/raft/messages.ts';
import type { RaftState } from '#core/raft/raft-state.ts';
import { hasCaughtUp } from '#core/raft/rejoining.ts';
import { NONE } from '#core/raft/types.ts';
import type { PeerMembers } from '#server/peers/peer-transport.ts';

/**
 * Omits what the five interleavings do not reach: a rejoining learner, a discarded log, an older log's uncommitted end,
 * a later query for the role, and the pause between forced elections.
 */
export class RejoiningRules {
  readonly isPassive = false;
  readonly isComplete = hasCaughtUp;
  readonly rollbackTerm: number;
  otherOfTwo: bigint | undefined;
  voteTermMin: number | undefined;

  constructor({ rollbackTerm = 0 }: { readonly rollbackTerm?: number }) {
    this.rollbackTerm = rollbackTerm;
  }

  /** The role comes from the member list of whichever peer responds. */
  setRole(self: bigint, { members }: PeerMembers): void {
    const others = members.filter(({ id, isLearner }) => !isLearner && id !== self);
    this.otherOfTwo = others.length === 1 ? others[0]?.id : undefined;
  }

  mayVoteFor({ from, entries }: Message): boolean {
    return from === this.otherOfTwo && !entries.some(addsVoter);
  }

  isTooEarly({ type, from, term }: Message): boolean {
    if (type !== MessageType.MsgVote || from !== this.otherOfTwo) return false;
    this.voteTermMin ??= term + 2;
    return term < this.voteTermMin;
  }

  hasReplacedLog(): boolean {
    return false;
  }

  tick(): void {}

  noteLeaderMessage(): void {}
}

/** A vote request carries the candidate's uncommitted entries that add a voter, for mayVoteFor(). */
export function pendingVoters({ log }: RaftState): Entry[] {
  const { committed, lastIndex } = log;
  return lastIndex > committed ? log.slice(committed + 1, lastIndex, Infinity).filter(addsVoter) : [];
}

function rulesOf({ rejoining }: RaftState): RejoiningRules | undefined {
  return rejoining as unknown as RejoiningRules | undefined;
}

/** The member follows a leader of a term in which it has granted or refused a vote. */
export function admitsLeader(state: RaftState, message: Message): boolean {
  const rules = rulesOf(state);
  if (rules === undefined) return true;
  if (state.term > rules.rollbackTerm && state.vote !== NONE && !expectsLostEntries(state, message)) return true;
  state.becomeFollower(state.term + 1, NONE);
  state.send({ ...newMessage(MessageType.MsgAppResp, message.from), index: message.index, reject: true });
  return false;
}

export function onVoteRequest(state: RaftState, message: Message): void {
  const rules = rulesOf(state);
  if (rules?.isTooEarly(message) === true) {
    const { committed: commit } = state.log;
    state.becomeFollower(state.term + 1, NONE);
    state.send({
      ...newMessage(MessageType.MsgVoteResp, message.from),
      reject: true,
      commit,
      logTerm: state.log.termAt(commit) ?? 0,
    });
    return;
  }
  onOrdinaryRequest(state, message);
  if (message.type === MessageType.MsgVote && rules?.mayVoteFor(message) === false && state.vote === NONE)
    state.vote = state.id;
}
