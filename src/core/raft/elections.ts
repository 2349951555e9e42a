/** Elections (paper §5.2, §5.4.1; pre-vote: dissertation §9.6; leader stickiness: §4.2.3; check-quorum: §6.2). */
import { EMPTY, equalBytes } from '../base/bytes.ts';
import { utf8Encode } from '../base/utf8.ts';
import { EntryType, MessageType, type Message } from '../gen/raftpb.ts';
import { isConfChangeEntry } from './conf-change.ts';
import { ABSTENTION, isAbstention, newMessage } from './messages.ts';
import type { VoteResult } from './quorum.ts';
import { isAtOrAfter } from './raft-log.ts';
import type { RaftState } from './raft-state.ts';
import type { Vote } from './tracker.ts';
import { isInEveryQuorum, requiredVoters } from './two-voters.ts';
import { NONE } from './types.ts';

/** Marks a vote request that results from a leadership transfer. It bypasses leader stickiness. */
const CAMPAIGN_TRANSFER = utf8Encode('CampaignTransfer');

/** `suspicion`: the leader seems to have exited. That may be wrong, so this kind always starts with a pre-vote. */
export type CampaignKind = 'timeout' | 'suspicion' | 'transfer';

/** Starts an election, unless this member is the leader, is not promotable, or has an outdated configuration. */
export function campaign(state: RaftState, kind: CampaignKind): boolean {
  if (state.role === 'leader') return false;
  if (!state.promotable) {
    state.logger.warn(
      'cannot campaign: this member is not a voter, has an incomplete log or state, or its disk is stalled',
      {
        id: state.id,
      },
    );
    return false;
  }
  if (state.log.committedUnapplied().some(isConfChangeEntry)) {
    state.logger.warn('cannot campaign: a committed configuration change is not applied yet', {
      applied: state.log.applied,
      committed: state.log.committed,
    });
    return false;
  }
  // The leader itself requested a transfer, so a transfer skips the pre-vote.
  if (kind === 'suspicion' || (state.limits.preVote && kind === 'timeout')) startPreVote(state);
  else startVote(state, kind);
  return true;
}

function startPreVote(state: RaftState): void {
  state.becomePreCandidate();
  if (count(state, state.id, 'granted') === 'won') startVote(state, 'timeout');
  else requestVotes(state, MessageType.MsgPreVote, state.term + 1, EMPTY);
}

function startVote(state: RaftState, kind: CampaignKind): void {
  state.becomeCandidate();
  if (count(state, state.id, 'granted') === 'won') lead(state);
  else requestVotes(state, MessageType.MsgVote, state.term, kind === 'transfer' ? CAMPAIGN_TRANSFER : EMPTY);
}

function requestVotes(state: RaftState, type: number, term: number, context: Uint8Array): void {
  for (const id of state.tracker.progress.keys()) {
    // A learner's pre-vote does not count, but its refusal may carry a commit index that no running voter knows.
    const isAsked = state.tracker.isVoter(id) || type === MessageType.MsgPreVote;
    if (id === state.id || !isAsked) continue;
    const message = newMessage(type, id);
    message.term = term;
    message.index = state.log.lastIndex;
    message.logTerm = state.log.lastTerm;
    // See learnChange().
    message.commit = state.log.committed;
    message.rejectHint = state.log.termAt(message.commit) ?? 0;
    message.context = context;
    state.send(message);
  }
}

/** The empty entry lets the leader commit the entries of earlier terms and learn the commit index (paper §8). */
function lead(state: RaftState): void {
  state.becomeLeader();
  state.appendAsLeader([{ type: EntryType.EntryNormal, data: EMPTY }]);
}

/** Raft.step() has already dropped requests from earlier terms, and adopted the later term of a MsgVote. */
export function onVoteRequest(state: RaftState, message: Message): void {
  const preVote = message.type === MessageType.MsgPreVote;
  const free =
    state.vote === message.from ||
    (state.vote === NONE && state.leader === NONE) ||
    (preVote && message.term > state.term);
  const mayVote = state.rejoining?.mayVoteFor(message) !== false;
  const { voteFloor } = state;
  const reachesFloor =
    voteFloor === undefined || isAtOrAfter({ index: message.index, term: message.logTerm }, voteFloor);
  const granted = free && state.log.isUpToDate(message.index, message.logTerm) && mayVote && reachesFloor;
  if (!granted) learnChange(state, message);
  const response = newMessage(preVote ? MessageType.MsgPreVoteResp : MessageType.MsgVoteResp, message.from);
  // A granted pre-vote carries the requested term. A refusal carries this member's term, for the candidate to adopt,
  // but at least the pre-candidate's own. It would drop an earlier one, and a member that never campaigns may stay there.
  response.term = granted ? message.term : Math.max(state.term, message.term - 1);
  response.reject = !granted;
  if (!granted) sendCommit(state, response);
  if (!granted && state.rejoining !== undefined) abstain(state, message, response);
  state.send(response);
  if (granted && !preVote) {
    state.electionElapsed = 0;
    state.vote = message.from;
  }
}

/** Marks a refusal as an abstention (two-voters.ts), unless the candidate evidently lacks a committed entry. */
function abstain({ log }: RaftState, request: Message, response: Message): void {
  if (request.index >= log.committed) response.context = ABSTENTION;
}

/** Whether a vote request must be ignored because this member hears from a live leader. */
export function sticksToLeader(state: RaftState, message: Message): boolean {
  if (message.type !== MessageType.MsgVote && message.type !== MessageType.MsgPreVote) return false;
  if (equalBytes(message.context, CAMPAIGN_TRANSFER)) return false;
  return state.limits.checkQuorum && state.leader !== NONE && state.electionElapsed < state.limits.electionTicks;
}

/**
 * Adds the commit index and its term to a vote refusal. A candidate with an outdated configuration may need votes from
 * members that are ahead of it and will never elect it. The commit index lets it apply the change that it is missing.
 * etcd members neither set nor read these fields.
 */
function sendCommit({ log }: RaftState, response: Message): void {
  response.commit = log.committed;
  response.logTerm = log.termAt(log.committed) ?? 0;
}

/** Adopts a peer's commit index if this log holds that entry. By log matching, all earlier entries are the same. */
function learnCommit({ log }: RaftState, { commit, logTerm }: Message): void {
  if (logTerm > 0 && log.holds(commit, logTerm)) log.commitTo(commit);
}

/**
 * A member that has missed the commit of a membership change may have the longest log. No refusal then brings
 * it the commit index. A vote request therefore carries that index too, with its term in `rejectHint`.
 */
function learnChange(state: RaftState, { commit, rejectHint: commitTerm, term }: Message): void {
  const { log, role } = state;
  if (role === 'leader' || commit <= log.committed || !log.holds(commit, commitTerm)) return;
  if (!log.slice(log.committed + 1, commit, Infinity).some(isConfChangeEntry)) return;
  // A pre-vote has not raised this member's term, and a leader from before the candidate's term may lack the entry.
  if (state.term < term - 1) state.becomeFollower(term - 1, NONE);
  log.commitTo(commit);
}

export function onVoteResponse(state: RaftState, message: Message): void {
  if (message.reject) learnCommit(state, message);
  if (state.role === 'follower') return;
  const awaited = state.role === 'pre-candidate' ? MessageType.MsgPreVoteResp : MessageType.MsgVoteResp;
  if (message.type !== awaited) return;
  const result = count(state, message.from, voteIn(state, message));
  if (result === 'lost') state.becomeFollower(state.term, NONE);
  else if (result === 'won' && state.role === 'pre-candidate') startVote(state, 'timeout');
  else if (result === 'won') lead(state);
}

function voteIn(state: RaftState, response: Message): Vote {
  if (isAbstention(response)) return isInEveryQuorum(state) ? 'granted' : 'abstained';
  return response.reject ? 'refused' : 'granted';
}

function count(state: RaftState, voter: bigint, vote: Vote): VoteResult {
  return state.tracker.recordVote(voter, vote, requiredVoters(state));
}
