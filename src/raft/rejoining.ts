/**
 * A member that lost its log and comes back under its old id. What it voted for and acknowledged before is forgotten, and others
 * may still count it: with its help a leader could be elected that lacks an acknowledged entry. Until it has the log again, it
 *
 * - votes for nobody and does not stand for election;
 * - follows only a leader that was elected without it since it is back. Among those who elected that one is somebody who holds
 *   each entry that was committed with the help of this member, and the new leader counts from nothing what this one has;
 * - makes any other leader step down, by a later term in its answer.
 *
 * It has the log again with the first entry of such a leader's term. A term in which it has refused its vote is kept as one in
 * which it voted for itself: so it survives a restart, and nobody else gets that vote.
 *
 * All of this is done with messages that etcd's members understand.
 *
 * Two kinds of loss show only when a leader counts on entries that the member lacks (acknowledged.ts). The rules above apply from then on:
 *
 * - A joining member whose peers confirmed that it never served may still have acknowledged entries before it lost its disk.
 * - A member's disk was rolled back to an older copy. It keeps the older log, which is a valid earlier state.
 */
import { MessageType, type Message } from '../gen/raftpb.ts';
import type { Logger } from '../ports/logger.ts';
import { expectsLostEntries, type AcknowledgedState } from './acknowledged.ts';
import { addsVoter } from './conf-change.ts';
import { newMessage } from './messages.ts';
import { NONE, type RejoiningOptions, type RejoiningRole } from './types.ts';

/** What it reads and changes of Raft's state. */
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

interface Suspicion {
  rejoining: Rejoining | undefined;
  newcomer: RejoiningOptions | undefined;
  readonly onRollback: ((term: number) => void) | undefined;
}

export class Rejoining {
  #otherOfTwo: bigint | undefined;
  #isLearner = false;
  /** See RejoiningOptions.rollbackTerm; 0 for a member that started empty. */
  readonly #rollbackTerm: number;
  /** A learner is not asked for votes, and counted for nothing: any leader will do that came after the first one it met. */
  #termMin = Infinity;
  /** The first one in which it may vote; undefined until somebody has asked. */
  #voteTermMin: number | undefined;
  /** Ticks in which no other leader is sent away, for an election to end. */
  #patienceTicks = 0;

  constructor(options: RejoiningRole & Pick<RejoiningOptions, 'rollbackTerm'>) {
    this.#rollbackTerm = options.rollbackTerm ?? 0;
    this.setRole(options);
  }

  setRole({ isLearner, otherOfTwo }: RejoiningRole): void {
    this.#isLearner = isLearner;
    this.#otherOfTwo = isLearner ? undefined : otherOfTwo;
  }

  /**
   * The other one of two voters holds all that was ever committed, and cannot be elected without this one. Unless its log has a
   * change after which more than two vote, and it does not know whether that is committed: they may have gone on without it.
   * Somebody else may ask, too: one that was removed and does not know that yet. With an empty log, any log would do.
   */
  mayVoteFor({ from, entries }: Message): boolean {
    return from === this.#otherOfTwo && !entries.some(addsVoter);
  }

  /**
   * It may have voted in this very term before its log was lost. So the other one of two is told of a later term when it first asks, and gets the
   * vote in the one after that.
   */
  isTooEarly({ type, from, term }: Message): boolean {
    if (type !== MessageType.MsgVote || from !== this.#otherOfTwo) return false;
    this.#voteTermMin ??= term + 2;
    return term < this.#voteTermMin;
  }

  tick(): void {
    this.#patienceTicks--;
  }

  /** Whether the leader of this term may be followed. */
  mayFollow(state: RejoiningState, term: number): boolean {
    if (term <= this.#rollbackTerm) return false;
    return (term === state.term && state.vote !== NONE) || (this.#isLearner && term >= this.#termMin);
  }

  /** Likewise, of the one that sent this message; another one is told to step down. */
  admits(state: RejoiningState, message: Message): boolean {
    if (this.mayFollow(state, state.term) && !expectsLostEntries(state, message)) return true;
    state.leader = NONE;
    if (this.#patienceTicks > 0) return false;
    this.#patienceTicks = PATIENCE_ELECTIONS * state.limits.electionTicks;
    state.logger.info('makes a leader step down that counts on a log that was lost', { leader: message.from });
    state.becomeFollower(state.term + 1, NONE);
    this.#termMin = state.term;
    const response = newMessage(MessageType.MsgAppResp, message.from);
    response.index = message.index;
    response.reject = true;
    state.send(response);
    return false;
  }

  /** Refuses a vote for good. */
  refuse(state: RejoiningState): void {
    if (state.vote === NONE) state.vote = state.id;
  }
}

/** Whether an entry of the leader's own term has come in, and with it all before. */
export function hasCaughtUp({ log, term }: Pick<RejoiningState, 'log' | 'term'>): boolean {
  return log.lastTerm === term;
}

/** Starts rejoining if the leader's message shows that this member has lost entries that it acknowledged. */
export function noticeLoss(state: RejoiningState & Suspicion, message: Message): void {
  if (state.rejoining !== undefined || !expectsLostEntries(state, message)) return;
  const { newcomer, term } = state;
  if (newcomer === undefined) state.onRollback?.(term);
  else newcomer.onCertain?.();
  // A voter among more than two is the role that permits least, so it is safe until the peers have reported the real one.
  state.rejoining = new Rejoining(newcomer ?? { isLearner: false, otherOfTwo: undefined, rollbackTerm: term });
  state.newcomer = undefined;
}

const PATIENCE_ELECTIONS = 3;
