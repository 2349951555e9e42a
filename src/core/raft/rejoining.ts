/**
 * Voting rules for a member that lost its log and returns under its old ID (docs/internals/raft.md, "Members without data").
 *
 * The member has forgotten its vote and the entries it acknowledged, but its peers may still count on both. Its vote
 * could elect a leader that lacks a committed entry. So until it has caught up:
 *
 * - It does not campaign, and grants no vote. The exception is the other of two voters; see mayVoteFor().
 * - It follows only a leader that was elected without its vote after its return. For every entry committed with this
 *   member's acknowledgement, one of that leader's voters holds the entry, so the leader does too. A new leader also
 *   starts with no record of this member's progress.
 * - It makes any other leader step down by responding with a higher term.
 *
 * It has caught up once it holds an entry of such a leader's term. A refused vote is recorded as a vote for itself, so
 * that the refusal survives a restart and no candidate gets the vote of that term. All messages are ones that etcd
 * members understand.
 *
 * Two kinds of loss show only when a leader counts on entries that the member lacks (acknowledged.ts). The rules above
 * apply from then on:
 *
 * - A joining member whose peers confirmed that it never served may still have acknowledged entries before it lost its
 *   disk.
 * - A member's disk was rolled back to an older copy. It keeps the older log, which is a valid earlier state.
 *
 * A member that discards an intact log, to get a snapshot from an etcd leader, keeps its term and vote. It votes as
 * if it had that log, or for the other of two voters, and follows any leader of a later term.
 */
import { MessageType, type Message } from '../gen/raftpb.ts';
import type { Logger } from '../ports/logger.ts';
import { expectsLostEntries, type AcknowledgedState } from './acknowledged.ts';
import { addsVoter } from './conf-change.ts';
import { newMessage } from './messages.ts';
import { isAtOrAfter } from './raft-log.ts';
import { NONE, type LogPosition, type RejoiningOptions, type RejoiningRole } from './types.ts';

/** The part of RaftState that these rules read and change. */
interface RejoiningState extends AcknowledgedState {
  readonly id: bigint;
  readonly term: number;
  vote: bigint;
  leader: bigint;
  readonly limits: { readonly electionTicks: number };
  readonly logger: Logger;
  becomeFollower(term: number, leader: bigint): void;
  send(message: Message): void;
}

interface LossState {
  rejoining: RejoiningRules | undefined;
  newcomer: RejoiningOptions | undefined;
  readonly onRollback: ((term: number) => void) | undefined;
}

export class RejoiningRules {
  #otherOfTwo: bigint | undefined;
  #isLearner = false;
  /** See RejoiningOptions.rollbackTerm; 0 for a member that started empty. */
  readonly #rollbackTerm: number;
  readonly #discardedEnd: LogPosition | undefined;
  /**
   * The first term whose leader a learner may follow. A learner sees no vote requests and was never counted in a
   * quorum, so any leader elected after the first one that it met is safe.
   */
  #termMin = Infinity;
  /** The first term in which the other of two voters gets the vote; undefined until that voter first requests it. */
  #voteTermMin: number | undefined;
  /** Ticks until another leader may be made to step down. The pause lets an election finish. */
  #cooldownTicks = 0;

  constructor(options: RejoiningRole & Pick<RejoiningOptions, 'rollbackTerm' | 'discardedEnd'>) {
    this.#discardedEnd = options.discardedEnd;
    this.#rollbackTerm = options.rollbackTerm ?? 0;
    this.setRole(options);
  }

  get otherOfTwo(): bigint | undefined {
    return this.#otherOfTwo;
  }

  setRole({ isLearner, otherOfTwo }: RejoiningRole): void {
    const other = isLearner ? undefined : otherOfTwo;
    if (other !== this.#otherOfTwo) this.#voteTermMin = undefined;
    this.#isLearner = isLearner;
    this.#otherOfTwo = other;
  }

  /**
   * Only the other of two voters gets the vote: it holds every committed entry and cannot be elected alone. It is
   * refused if its log has an uncommitted addition of a voter, because the larger cluster may have continued without
   * it. Any other candidate is refused, such as a member that has not learned of its removal: compared with an empty
   * log, every log is up to date.
   */
  mayVoteFor({ from, entries, index, logTerm }: Message): boolean {
    const end = this.#discardedEnd;
    if (end !== undefined && isAtOrAfter({ index, term: logTerm }, end)) return true;
    return from === this.#otherOfTwo && !entries.some(addsVoter);
  }

  /**
   * Whether a vote request from the other of two voters must be refused for its term. This member may have voted in the
   * term of the first request before it lost its log. If that term is T, it therefore responds with term T + 1, and
   * grants its vote from term T + 2 on.
   */
  isTooEarly({ type, from, term }: Message): boolean {
    if (type !== MessageType.MsgVote || from !== this.#otherOfTwo || this.#discardedEnd !== undefined) return false;
    this.#voteTermMin ??= term + 2;
    return term < this.#voteTermMin;
  }

  tick(): void {
    this.#cooldownTicks--;
  }

  /** Whether the leader of this term may be followed. */
  mayFollow(state: RejoiningState, term: number): boolean {
    if (term <= this.#rollbackTerm) return false;
    if (this.#discardedEnd !== undefined) return true;
    return (term === state.term && state.vote !== NONE) || (this.#isLearner && term >= this.#termMin);
  }

  /** Whether to process this message from a leader. A leader that may not be followed is made to step down. */
  admits(state: RejoiningState, message: Message): boolean {
    if (this.mayFollow(state, state.term) && !expectsLostEntries(state, message)) return true;
    state.leader = NONE;
    if (this.#cooldownTicks > 0) return false;
    this.#cooldownTicks = COOLDOWN_ELECTIONS * state.limits.electionTicks;
    state.logger.info('forcing an election: the leader may count on entries that this member lost', {
      leader: message.from,
    });
    state.becomeFollower(state.term + 1, NONE);
    this.#termMin = state.term;
    const response = newMessage(MessageType.MsgAppResp, message.from);
    response.index = message.index;
    response.reject = true;
    state.send(response);
    return false;
  }

  /** Records the refusal as a vote for itself, which is durable and final for this term. */
  refuse(state: RejoiningState): void {
    if (state.vote === NONE) state.vote = state.id;
  }
}

/** Whether the log holds an entry of the current leader's term, and therefore all entries before it. */
export function hasCaughtUp({ log, term }: Pick<RejoiningState, 'log' | 'term'>): boolean {
  return log.lastTerm === term;
}

/** Starts rejoining if the leader's message shows that this member has lost entries that it acknowledged. */
export function noticeLoss(state: RejoiningState & LossState, message: Message): void {
  if (state.rejoining !== undefined || !expectsLostEntries(state, message)) return;
  const { newcomer, term } = state;
  if (newcomer === undefined) state.onRollback?.(term);
  else newcomer.onCertain?.();
  // Until the peers report this member's role, assume the most restricted one: a voter among more than two voters.
  state.rejoining = new RejoiningRules(newcomer ?? { isLearner: false, otherOfTwo: undefined, rollbackTerm: term });
  state.newcomer = undefined;
}

const COOLDOWN_ELECTIONS = 3;
