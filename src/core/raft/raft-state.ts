import { assert, must } from '../base/assert.ts';
import type { Random } from '../base/random.ts';
import {
  MessageType,
  type ConfState,
  type Entry,
  type Message,
  type Snapshot,
  type SnapshotMetadata,
} from '../gen/raftpb.ts';
import { silentLogger, type Logger } from '../ports/logger.ts';
import type { Acknowledged } from './acknowledged.ts';
import { confStateOf, configurationFrom, type Configuration } from './configuration.ts';
import { Durability } from './durability.ts';
import { hexIdLogger } from './hex-id-logger.ts';
import { isAbstention, isForwardedRequest } from './messages.ts';
import { isAtOrAfter, RaftLog, payloadBytes } from './raft-log.ts';
import { ReadOnly, type PendingRead } from './read-only.ts';
import { RejoiningRules } from './rejoining.ts';
import { Tracker } from './tracker.ts';
import {
  NONE,
  type DiskHealth,
  type RaftOptions,
  type ReadState,
  type RejoiningOptions,
  type LogPosition,
  type Role,
  type StateFault,
} from './types.ts';

/** The options with their defaults filled in. */
export interface RaftLimits {
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  readonly maxSizePerMessageBytes: number;
  /** Infinity for no limit. */
  readonly uncommittedBytesMax: number;
  readonly committedBytesPerReadyMax: number;
  readonly applyingBytesMax: number;
  readonly pendingReadsMax: number;
}

/**
 * The state shared by all parts of the algorithm, with role transitions and message queuing. The rules are in
 * elections.ts, replication.ts, following.ts, proposals.ts, reads.ts, transfer.ts and reconfiguration.ts.
 */
export class RaftState {
  readonly id: bigint;
  readonly limits: RaftLimits;
  readonly logger: Logger;
  readonly log: RaftLog;
  readonly durability: Durability;
  readonly tracker: Tracker;
  readonly #random: Random;

  /** Never decreases. */
  term: number;
  /** Whom this member voted for in `term`. Changes only together with the term, or from NONE. */
  vote: bigint;
  leader: bigint = NONE;
  role: Role = 'follower';

  /** Ticks since the last message from the leader or the last granted vote. On a leader: since the last quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** In [electionTicks, 2 * electionTicks), drawn anew at each change of role or term. */
  randomizedElectionTicks = 0;

  /** Leader: the target of the leadership transfer in progress, or NONE. */
  leadTransferee: bigint = NONE;
  /** Leader: it is no longer a voter, accepts no proposals, and is about to transfer leadership. */
  departing = false;
  /** Leader: see Raft.awaitsRejoin. */
  awaitsRejoin = false;
  /** Leader: no configuration change is proposed until this index is applied. May be higher than that of any change. */
  pendingConfIndex = 0;
  /** Leader: payload of its entries after the commit index. */
  uncommittedBytes = 0;
  /** Leader: there may be entries or a commit index that followers were not sent; ready() sends them. */
  appendsDue = false;

  /** A member with any of these never campaigns. */
  readonly stateFaults = new Set<StateFault>();
  diskHealth: DiskHealth = 'healthy';
  /** Set while this member is known to have lost data and has not caught up (rejoining.ts). */
  rejoining: RejoiningRules | undefined;
  /** Set while a member that joined as new has not caught up. It may still turn out to have lost data. */
  newcomer: RejoiningOptions | undefined;
  readonly newRejoinEntry: RaftOptions['newRejoinEntry'];
  readonly onRollback: RaftOptions['onRollback'];
  acknowledged: Acknowledged = { mayHaveSent: true, index: 0 };

  /** The highest index that the leader of this term has announced, as far as this member knows (announcements.ts). */
  announced = 0;

  /** Leader: see Raft.holdsCommits. */
  holdsCommits = false;
  /** Leader: the commit index that `holdsCommits` is withholding from some followers; 0 if none. */
  commitHeld = 0;

  /** Leader: reads that wait for a quorum to confirm the leadership. */
  readonly readOnly = new ReadOnly();
  /** Leader: reads that came before an entry of this term was committed. */
  earlyReads: PendingRead[] = [];

  /** A leader's snapshot that no Ready has offered yet. */
  unofferedSnapshot: Snapshot | undefined;
  /** The index and configuration of each snapshot awaiting installation. A second can arrive before the first is done. */
  awaitedConfigurations: { readonly index: number; readonly configuration: Configuration }[] = [];
  readStates: ReadState[] = [];
  messages: Message[] = [];
  messagesAfterAppend: Message[] = [];

  constructor(options: RaftOptions) {
    const { initial, inflightMessagesMax, inflightBytesMax } = options;
    checkOptions(options);
    this.id = options.id;
    this.limits = limitsOf(options);
    this.logger = options.logger === undefined ? silentLogger : hexIdLogger(options.logger);
    this.#random = options.random;
    this.log = new RaftLog(initial);
    // A crash can keep the first entries of a term and lose the hard state written after them.
    const { term, vote } = initial.hardState;
    this.term = Math.max(term, this.log.lastTerm);
    this.vote = term === this.term ? vote : NONE;
    this.durability = new Durability(this.log, term, initial.hardState.commit);
    this.tracker = new Tracker(configurationFrom(initial.confState), this.log.lastIndex, {
      inflightMessagesMax,
      inflightBytesMax,
    });
    const { rejoining } = options;
    if (rejoining?.isCertain === true) this.rejoining = new RejoiningRules(rejoining);
    else this.newcomer = rejoining;
    if (this.rejoining?.hasReplacedLog(this) === true) this.rejoining = undefined;
    this.newRejoinEntry = options.newRejoinEntry;
    this.onRollback = options.onRollback;
    this.drawElectionTimeout();
  }

  /** Whether this member may campaign: it is a voter with a complete log, a trusted state machine and a working disk. */
  get promotable(): boolean {
    const hasFullLog = !this.log.awaitsSnapshot && this.rejoining === undefined && this.voteFloor === undefined;
    return this.tracker.isVoter(this.id) && hasFullLog && this.stateFaults.size === 0 && this.diskHealth !== 'stalled';
  }

  /** See RejoiningOptions.voteFloor. undefined once this log reaches it, and on a sole voter, which has no peer to wait for. */
  get voteFloor(): LogPosition | undefined {
    const { log, tracker, id } = this;
    const floor = this.newcomer?.voteFloor;
    if (floor === undefined || isAtOrAfter({ index: log.lastIndex, term: log.lastTerm }, floor)) return undefined;
    return tracker.configuration.voters.size === 1 && tracker.isVoter(id) ? undefined : floor;
  }

  /** See RejoiningRules.isPassive. */
  get isPassive(): boolean {
    return this.rejoining?.isPassive === true;
  }

  /** An entry of this term is committed, so the commit index covers everything earlier leaders committed (paper §8). */
  get committedInTerm(): boolean {
    return this.log.termAt(this.log.committed) === this.term;
  }

  /** Describes a snapshot of the state machine as it is now. */
  snapshotMetadata(): SnapshotMetadata & { confState: ConfState } {
    const index = this.log.applied;
    const term = must(this.log.termAt(index), 'term at the applied index');
    return { index, term, confState: confStateOf(this.tracker.configuration) };
  }

  becomeFollower(term: number, leader: bigint): void {
    const before = this.role;
    const entered = term > this.term;
    this.#startRole('follower', term);
    this.leader = leader;
    if (before !== 'follower' || entered) {
      this.logger.info('became follower', { id: this.id, term, leader, before });
    }
  }

  /** Asks for pre-votes: neither the term nor the vote changes. */
  becomePreCandidate(): void {
    assert(this.role !== 'leader', 'a leader cannot ask for pre-votes', { term: this.term });
    this.role = 'pre-candidate';
    this.leader = NONE;
    this.tracker.clearVotes();
    this.logger.info('became pre-candidate', { id: this.id, term: this.term });
  }

  becomeCandidate(): void {
    assert(this.role !== 'leader', 'a leader cannot become candidate', { term: this.term });
    this.#startRole('candidate', this.term + 1);
    this.vote = this.id;
    this.logger.info('became candidate', { id: this.id, term: this.term });
  }

  /** The caller goes on to append the entry that starts the term. */
  becomeLeader(): void {
    assert(this.role !== 'follower', 'a follower cannot become leader', { term: this.term });
    this.#startRole('leader', this.term);
    this.leader = this.id;
    // A leader has caught up by definition.
    this.newcomer = undefined;
    const self = this.tracker.progress.get(this.id);
    if (self !== undefined) {
      self.update(this.log.durable);
      self.becomeReplicate();
      self.recentActive = true;
    }
    // The log may end in an earlier leader's configuration change. Waiting for all of it is simpler than scanning.
    this.pendingConfIndex = this.log.lastIndex;
    const { committed, lastIndex } = this.log;
    this.uncommittedBytes =
      lastIndex > committed ? payloadBytes(this.log.slice(committed + 1, lastIndex, Infinity)) : 0;
    this.logger.info('became leader', { id: this.id, term: this.term });
  }

  /**
   * Queues `message`. A message that makes a promise about this member's storage (a vote, an accepted entry, a leader's
   * own term) waits until that state is durable. All others are sent at once.
   */
  send(message: Message): void {
    if (message.from === NONE) message.from = this.id;
    if (message.term === 0 && !isForwardedRequest(message.type)) message.term = this.term;
    if (this.#promisesStorage(message)) this.messagesAfterAppend.push(message);
    else this.messages.push(message);
  }

  /** Adds entries to a leader's log; index and term are set here. False if that would exceed uncommittedBytesMax. */
  appendAsLeader(payloads: readonly { type: number; data: Uint8Array }[]): boolean {
    let bytes = 0;
    for (const { data } of payloads) bytes += data.length;
    const { uncommittedBytesMax } = this.limits;
    // An empty pipeline accepts one proposal of any size. Empty entries are always accepted, because Raft needs them.
    if (bytes > 0 && this.uncommittedBytes > 0 && this.uncommittedBytes + bytes > uncommittedBytesMax) return false;
    this.uncommittedBytes += bytes;
    let index = this.log.lastIndex;
    const entries: Entry[] = payloads.map(({ type, data }) => ({ type, term: this.term, index: ++index, data }));
    this.log.append(entries);
    this.appendsDue = true;
    return true;
  }

  drawElectionTimeout(): void {
    this.randomizedElectionTicks = this.limits.electionTicks + this.#random.below(this.limits.electionTicks);
  }

  #startRole(role: Role, term: number): void {
    assert(term >= this.term, 'the term would go back', { from: this.term, to: term });
    if (term !== this.term) {
      this.term = term;
      this.vote = NONE;
      this.acknowledged = { mayHaveSent: false, index: 0 };
    }
    this.role = role;
    this.leader = NONE;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.drawElectionTimeout();
    this.leadTransferee = NONE;
    this.departing = false;
    this.awaitsRejoin = false;
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.appendsDue = false;
    this.commitHeld = 0;
    this.announced = 0;
    this.readOnly.clear();
    this.earlyReads = [];
    this.tracker.reset(this.log.lastIndex);
  }

  /**
   * Whether `message` must wait until the pending writes are durable.
   *
   * - A granted vote, the term of an abstention and an accepted entry must survive a crash. A refusal promises nothing.
   * - A vote request states where the log ends, and follows the candidate's vote for itself. If a crash undid either,
   *   the responses could elect a member that lacks committed entries.
   * - A leader's messages wait for its term, so that the term cannot be used twice.
   * - Every message waits while a committed configuration change is hidden (RaftLog.hidesChange).
   */
  #promisesStorage(message: Message): boolean {
    if (this.log.hidesChange) return true;
    switch (message.type) {
      case MessageType.MsgAppResp:
      case MessageType.MsgVoteResp:
        return !message.reject || isAbstention(message);
      case MessageType.MsgVote:
        return true;
      // A member whose proposal takes effect has followed a leader, and must remember that after a crash. A member with
      // a stalled disk would hold the proposal long past its timeout. It need not wait if its durable log already has
      // an entry of an elected leader (term > 1), which records the same fact.
      case MessageType.MsgProp:
        if (this.diskHealth === 'stalled' && (this.log.termAt(this.log.durable) ?? 0) > 1) return false;
        return this.durability.term < this.term;
      default:
        return this.role === 'leader' && this.durability.term < this.term;
    }
  }
}

function limitsOf(options: RaftOptions): RaftLimits {
  const committedBytesPerReadyMax = options.committedBytesPerReadyMax ?? options.maxSizePerMessageBytes;
  return {
    electionTicks: options.electionTicks,
    heartbeatTicks: options.heartbeatTicks,
    preVote: options.preVote,
    checkQuorum: options.checkQuorum,
    maxSizePerMessageBytes: options.maxSizePerMessageBytes,
    uncommittedBytesMax: options.uncommittedBytesMax > 0 ? options.uncommittedBytesMax : Infinity,
    committedBytesPerReadyMax,
    applyingBytesMax: options.applyingBytesMax ?? 16 * committedBytesPerReadyMax,
    pendingReadsMax: options.pendingReadsMax ?? 65_536,
  };
}

function checkOptions(options: RaftOptions): void {
  const { id, electionTicks, heartbeatTicks, inflightMessagesMax } = options;
  assert(id !== NONE, 'a member needs an id other than 0');
  assert(heartbeatTicks > 0 && electionTicks > heartbeatTicks, 'electionTicks must exceed heartbeatTicks', {
    electionTicks,
    heartbeatTicks,
  });
  assert(inflightMessagesMax > 0, 'inflightMessagesMax must be positive', { inflightMessagesMax });
}
