import { assert, must } from '../base/assert.ts';
import {
  EntryType,
  MessageType,
  type ConfState,
  type Entry,
  type HardState,
  type Message,
  type SnapshotMetadata,
} from '../gen/raftpb.ts';
import { announce, commitAnnounced, commitBound } from './announcements.ts';
import { encodeAnyConfChange, type AnyConfChange } from './conf-change.ts';
import { confStateOf, configurationFrom, type Configuration } from './configuration.ts';
import { campaign, onVoteRequest, onVoteResponse, sticksToLeader } from './elections.ts';
import { onAppend, onHeartbeat, onSnapshot, onSnapshotInstalled } from './following.ts';
import { isForwardedRequest, isFromLeader, isLocalMessage, isPeerResponse, newMessage } from './messages.ts';
import { onForwardedProposal, propose, proposeConfChange, proposeRejoinEntry } from './proposals.ts';
import { RaftState } from './raft-state.ts';
import { onReadResponse, onReadRoundResponse, readIndexAlone, requestRead } from './reads.ts';
import { autoLeave, reconfigure } from './reconfiguration.ts';
import { admitsLeader, hasCaughtUp, isDeposed } from './rejoining.ts';
import {
  advanceCommit,
  countOwnAppend,
  onAppendResponse,
  onHeartbeatResponse,
  onSnapshotReport,
  onUnreachable,
  sendDueAppends,
  sendHeldCommit,
  sendDueReadRound,
  sendHeartbeats,
} from './replication.ts';
import { finishDeparture, startTransfer } from './transfer.ts';
import { isAtOrAfter } from './raft-log.ts';
import {
  NONE,
  type LogPosition,
  type DiskHealth,
  type ProgressStatus,
  type ProposalOutcome,
  type RaftOptions,
  type RaftStatus,
  type Ready,
  type Role,
  type SoftState,
  type StateFault,
} from './types.ts';

/**
 * One member of a Raft group, as a pure state machine without a clock, disk or network. The inputs are tick() for time,
 * step() for messages, and requests such as propose(). The only output is ready(); see Ready for the caller's
 * obligations. It follows the Raft dissertation and uses etcd's messages (etcd-behaviour §9.3), so etcd members can be
 * peers. docs/internals/raft.md lists the departures from the textbook.
 *
 * A sole voter becomes leader as soon as it calls campaign(), and commits each proposal once it is durable locally.
 */
export class Raft {
  readonly #state: RaftState;
  #offeredHardState: HardState;
  #offeredSoftState: SoftState;
  #sequence = 0;
  /** The index with which this member caught up. It counts as catching up until that index is durable. */
  #rejoinedIndex = 0;

  constructor(options: RaftOptions) {
    this.#state = new RaftState(options);
    this.#offeredHardState = options.initial.hardState;
    this.#offeredSoftState = { leader: NONE, role: 'follower' };
  }

  get id(): bigint {
    return this.#state.id;
  }

  get term(): number {
    return this.#state.term;
  }

  /** NONE when no leader is known. */
  get leader(): bigint {
    return this.#state.leader;
  }

  get role(): Role {
    return this.#state.role;
  }

  /** Stops this member from ever campaigning, because its state machine cannot be trusted. */
  neverLead(reason: StateFault): void {
    this.#state.stateFaults.add(reason);
  }

  /** The reasons that neverLead() was given. */
  get stateFaults(): ReadonlySet<StateFault> {
    return this.#state.stateFaults;
  }

  /** Whether the log holds a membership change that has not been applied. */
  get hasUnappliedChange(): boolean {
    return this.#state.log.unappliedChanges().length > 0;
  }

  setDiskHealth(health: DiskHealth): void {
    this.#state.diskHealth = health;
  }

  /** Whether this member has or may have lost its log, and has not yet durably caught up with a leader. */
  get isCatchingUp(): boolean {
    const { rejoining, newcomer, log } = this.#state;
    return rejoining !== undefined || newcomer !== undefined || log.durable < this.#rejoinedIndex;
  }

  /** Whether the loss is certain, so that the rules of rejoining.ts apply. Implies `isCatchingUp`. */
  get hasLostLog(): boolean {
    return this.#state.rejoining !== undefined;
  }

  /** Whether this leader's last quorum check needed a rejoining member. It can neither commit nor read meanwhile. */
  get awaitsRejoin(): boolean {
    return this.#state.awaitsRejoin;
  }

  /** The entry that a candidate's log must reach to get this member's vote, if its own log does not (rejoining.ts). */
  get voteFloor(): LogPosition | undefined {
    return this.#state.voteFloor;
  }

  /** Takes the result of a repeated data-loss check. undefined means that any log suffices. */
  lowerVoteFloor(voteFloor: LogPosition | undefined): void {
    const state = this.#state;
    const { newcomer } = state;
    if (newcomer?.voteFloor === undefined || (voteFloor && isAtOrAfter(voteFloor, newcomer.voteFloor))) return;
    state.newcomer = { ...newcomer, voteFloor };
  }

  /** Unlike `leader`, this also turns false on a member that cannot campaign and so never forgets its last leader. */
  get hearsLeader(): boolean {
    const { leader, electionElapsed, limits } = this.#state;
    return leader !== NONE && electionElapsed < 2 * limits.electionTicks;
  }

  /** The index of the last durable entry. */
  get durableIndex(): number {
    return this.#state.log.durable;
  }

  /** Whether this member would currently accept messages from the leader of `term`. */
  mayFollow(term: number): boolean {
    const state = this.#state;
    return term >= state.term && !isDeposed(state, term) && state.rejoining?.mayFollow(term) !== false;
  }

  /** Whether a leadership transfer is in progress. Proposals are dropped until it completes or times out. */
  get isTransferring(): boolean {
    return this.#state.leadTransferee !== NONE;
  }

  get committed(): number {
    return this.#state.log.committed;
  }

  /** On a leader: the highest index that any member may have committed, and acknowledged to a client. */
  get commitBound(): number {
    return commitBound(this.#state);
  }

  /**
   * Whether the leader may withhold a new commit index until the next entries or heartbeat carry it, which saves a
   * message and its response. The caller bounds the delay with sendCommit(). The index is never withheld from a
   * follower that forwarded one of the entries, because its client is waiting.
   */
  get holdsCommits(): boolean {
    return this.#state.holdsCommits;
  }

  set holdsCommits(value: boolean) {
    this.#state.holdsCommits = value;
  }

  /** The commit index that `holdsCommits` is withholding from some followers; 0 if none. */
  get commitHeld(): number {
    return this.#state.commitHeld;
  }

  /** Sends the withheld commit index now. */
  sendCommit(): void {
    if (this.#state.role === 'leader') sendHeldCommit(this.#state);
  }

  get appliedIndex(): number {
    return this.#state.log.applied;
  }

  get firstIndex(): number {
    return this.#state.log.firstIndex;
  }

  get lastIndex(): number {
    return this.#state.log.lastIndex;
  }

  /** The approximate memory use of the log, which compactLog() can free. */
  get logBytes(): number {
    return this.#state.log.memoryBytes;
  }

  get configuration(): Configuration {
    return this.#state.tracker.configuration;
  }

  /** The term of the entry at `index`; undefined if it is compacted away or not there yet. */
  termAt(index: number): number | undefined {
    return this.#state.log.termAt(index);
  }

  /** All later entries, durable or not. termAt(index) must be defined. */
  entriesAfter(index: number): Entry[] {
    const { log } = this.#state;
    return log.slice(index + 1, log.lastIndex, Infinity);
  }

  /** One unit of time: electionTicks and heartbeatTicks count these. */
  tick(): void {
    if (this.#state.role === 'leader') this.#tickLeader();
    else this.#tickFollower();
  }

  /**
   * Starts an election now. Returns false if this member is the leader, is not promotable (RaftState.promotable), or
   * has a committed configuration change still to apply.
   */
  campaign(kind: 'timeout' | 'suspicion' = 'timeout'): boolean {
    return campaign(this.#state, kind);
  }

  /** Processes a message from another member. Messages that do not apply to the current state are ignored. */
  step(message: Message): void {
    const state = this.#state;
    if (isLocalMessage(message.type)) return;
    if (isPeerResponse(message.type) && !state.tracker.isMember(message.from)) return;
    if (isFromLeader(message.type) && isDeposed(state, message.term)) return;
    if (!this.#admitTerm(message)) return;
    if (isFromLeader(message.type) && !admitsLeader(state, message)) return;
    if (message.type === MessageType.MsgVote || message.type === MessageType.MsgPreVote) onVoteRequest(state, message);
    else if (state.role === 'leader') this.#stepLeader(message);
    else this.#stepFollower(message);
  }

  /** Proposes entries, all or none of them. They enter the log in the current term or never, even if forwarded. */
  propose(datas: readonly Uint8Array[]): ProposalOutcome {
    assert(datas.length > 0, 'an empty proposal');
    return propose(
      this.#state,
      datas.map((data) => ({ type: EntryType.EntryNormal, data })),
    );
  }

  proposeConfChange(change: AnyConfChange): ProposalOutcome {
    return proposeConfChange(this.#state, change, encodeAnyConfChange(change));
  }

  /**
   * Applies a committed configuration change. Call it while applying its entry, before applied(). A change with nodeId
   * 0 was rejected at apply time and has no effect. Throws ConfChangeError if the change is invalid for the current
   * configuration.
   */
  applyConfChange(change: AnyConfChange): ConfState {
    return reconfigure(this.#state, change);
  }

  /**
   * Starts a linearizable read. The result appears in Ready.readStates with the same `context`, which is not copied. If
   * the leader or a message is lost there is no result, and the caller must retry with a new context. Returns false if
   * the request was dropped immediately.
   */
  readIndex(context: Uint8Array): boolean {
    return requestRead(this.#state, this.#state.id, context);
  }

  /**
   * The read index, if this member can determine it alone: it is the leader and sole voter, and has committed an entry
   * in its term. Otherwise undefined, and the caller must use readIndex().
   */
  readIndexNow(): number | undefined {
    return readIndexAlone(this.#state);
  }

  /** Transfers leadership to `target`. A follower forwards the request. The transfer expires after an election timeout. */
  transferLeader(target: bigint): void {
    const state = this.#state;
    if (state.role === 'leader') startTransfer(state, target);
    else if (state.leader !== NONE) {
      const message = newMessage(MessageType.MsgTransferLeader, state.leader);
      message.from = target;
      state.send(message);
    }
  }

  /** Ends a follower's leader stickiness, so that it can grant a vote immediately. Nothing else changes. */
  forgetLeader(): void {
    if (this.#state.role === 'follower') this.#state.leader = NONE;
  }

  /** The transport lost messages to `id`, or its connection. */
  reportUnreachable(id: bigint): void {
    if (this.#state.role === 'leader') onUnreachable(this.#state, id);
  }

  /** Reports the outcome of a MsgSnap. Replication to that member stays paused until this is called. */
  reportSnapshot(id: bigint, ok: boolean): void {
    if (this.#state.role === 'leader') onSnapshotReport(this.#state, id, ok);
  }

  hasReady(): boolean {
    const state = this.#state;
    this.#flush();
    return (
      state.messages.length > 0 ||
      state.messagesAfterAppend.length > 0 ||
      state.log.hasUnpersisted ||
      state.unofferedSnapshot !== undefined ||
      state.log.hasCommitted(state.limits.applyingBytesMax) ||
      state.readStates.length > 0 ||
      this.#hardStateChanged() ||
      this.#softStateChanged()
    );
  }

  /** Returns the pending work; see Ready. Each item is returned only once. */
  ready(): Ready {
    const state = this.#state;
    this.#flush();
    const sequence = ++this.#sequence;
    const snapshot = state.unofferedSnapshot;
    const entries = state.log.takeUnpersisted();
    const bindingChanged = state.term !== this.#offeredHardState.term || state.vote !== this.#offeredHardState.vote;
    const changeCommitted = state.log.committedChange > state.durability.commitStarted;
    const mustSync = entries.length > 0 || snapshot !== undefined || bindingChanged || changeCommitted;
    if (mustSync) {
      const firstIndex = snapshot?.metadata?.index ?? entries[0]?.index ?? 0;
      state.durability.started(sequence, firstIndex, { term: state.term, commit: state.log.committed });
    }
    const ready: Ready = {
      sequence,
      softState: this.#takeSoftState(),
      hardState: this.#takeHardState(),
      snapshot,
      entries,
      mustSync,
      messages: state.messages,
      messagesAfterAppend: state.messagesAfterAppend,
      committedEntries: state.log.takeCommitted(state.limits.committedBytesPerReadyMax, state.limits.applyingBytesMax),
      readStates: state.readStates,
    };
    state.unofferedSnapshot = undefined;
    state.messages = [];
    state.messagesAfterAppend = [];
    state.readStates = [];
    return ready;
  }

  /** Reports that the writes of all Readys up to `sequence` are durable. Calls may lag and may skip sequences. */
  appended(sequence: number): void {
    assert(sequence <= this.#sequence, 'no such Ready', { sequence, last: this.#sequence });
    this.#state.durability.acknowledged(sequence);
    if (this.#state.role === 'leader') countOwnAppend(this.#state);
    else commitAnnounced(this.#state);
  }

  /** On a leader: lets the followers commit what it has synced (announcements.ts). Returns whether it sent anything. */
  announce(): boolean {
    return this.#state.role === 'leader' && announce(this.#state);
  }

  /** The state machine holds the effect of everything up to `index`. */
  applied(index: number): void {
    const state = this.#state;
    const wasLimited = state.log.committedChange > state.log.applied;
    state.log.setApplied(index);
    // The entries after a configuration change have waited for the new quorum (commitLimit).
    if (wasLimited && state.role === 'leader') advanceCommit(state);
    autoLeave(state);
  }

  /** The log begins with a leader's snapshot that the state machine does not hold yet: see snapshotInstalled(). */
  get awaitsSnapshot(): boolean {
    return this.#state.log.awaitsSnapshot;
  }

  /**
   * Reports that the state machine holds Ready.snapshot at `index`. The snapshot must already be durable and reported
   * with appended(). If compactLog() has dropped later entries meanwhile, the caller replays them from disk and calls
   * this again with each index it reaches, until `awaitsSnapshot` is false.
   */
  snapshotInstalled(index: number): void {
    onSnapshotInstalled(this.#state, index);
  }

  /** Whether adoptSnapshot() is possible now. The caller's own copy of the log must reach back to the snapshot. */
  canAdoptSnapshot({ index, term }: SnapshotMetadata): boolean {
    const { log } = this.#state;
    return log.awaitsSnapshot && (index <= log.snapshot.index || (index <= log.durable && log.holds(index, term)));
  }

  /**
   * For a member that has its log and no state machine: the state at a committed index, from any member, becomes the awaited
   * snapshot. The log keeps its later entries. The caller continues as for Ready.snapshot.
   */
  adoptSnapshot(metadata: SnapshotMetadata): void {
    assert(this.canAdoptSnapshot(metadata), 'the log does not hold the snapshot', { index: metadata.index });
    const { log, awaitedConfigurations } = this.#state;
    const { index, confState } = metadata;
    log.commitTo(index);
    log.compactTo(index);
    awaitedConfigurations.push({
      index,
      configuration: configurationFrom(must(confState, 'conf state of a snapshot')),
    });
  }

  /** The limit for compactLog(): the last durable entry that is applied or, while a snapshot is awaited, committed. */
  get compactableIndex(): number {
    return this.#state.log.compactable;
  }

  /** Forgets the entries up to `index`. A follower that lacks them will need a snapshot. */
  compactLog(index: number): void {
    this.#state.log.compactTo(index);
  }

  /**
   * The metadata for a snapshot of the current state machine, to store or to send in a MsgSnap. Do not call it between
   * applyConfChange() and the matching applied(): the index and the configuration disagree then.
   */
  snapshotMetadata(): SnapshotMetadata & { confState: ConfState } {
    return this.#state.snapshotMetadata();
  }

  confState(): ConfState {
    return confStateOf(this.#state.tracker.configuration);
  }

  status(): RaftStatus {
    const { log, tracker, id, term, vote, leader, role, leadTransferee } = this.#state;
    const progress = new Map<bigint, ProgressStatus>();
    for (const [member, p] of role === 'leader' ? tracker.progress : []) {
      progress.set(member, {
        match: p.match,
        next: p.next,
        state: p.state,
        isLearner: !tracker.isVoter(member),
        recentActive: p.recentActive,
        paused: p.paused,
        inflightMessages: p.inflights.count,
        pendingSnapshot: p.pendingSnapshot,
      });
    }
    return {
      id,
      term,
      vote,
      leader,
      role,
      leadTransferee,
      committed: log.committed,
      applied: log.applied,
      durable: log.durable,
      firstIndex: log.firstIndex,
      lastIndex: log.lastIndex,
      confState: this.confState(),
      progress,
    };
  }

  #tickLeader(): void {
    const state = this.#state;
    state.heartbeatElapsed++;
    state.electionElapsed++;
    if (state.electionElapsed >= state.limits.electionTicks) {
      state.electionElapsed = 0;
      const { limits, tracker, log } = state;
      const activity = limits.checkQuorum ? tracker.takeQuorumActivity(state.id, log.committed) : 'active';
      if (activity === 'rejoining' && !state.awaitsRejoin)
        state.logger.warn('no quorum until a rejoining member has caught up: keep both members running');
      state.awaitsRejoin = activity === 'rejoining';
      if (activity === 'lost') {
        state.logger.warn('stepped down: no quorum was heard from', { id: state.id, term: state.term });
        state.becomeFollower(state.term, NONE);
        return;
      }
      state.leadTransferee = NONE;
    }
    if (state.heartbeatElapsed >= state.limits.heartbeatTicks) {
      state.heartbeatElapsed = 0;
      sendHeartbeats(state);
    }
  }

  #tickFollower(): void {
    const state = this.#state;
    state.electionElapsed++;
    state.rejoining?.tick();
    if (state.promotable && state.electionElapsed >= state.randomizedElectionTicks) {
      state.electionElapsed = 0;
      campaign(state, 'timeout');
    }
  }

  /** Adopts a later term, and rejects or drops a message of an earlier one (paper §5.1). False ends its processing. */
  #admitTerm(message: Message): boolean {
    const state = this.#state;
    const { type, term, from } = message;
    if (term === state.term) return true;
    if (term === 0) return isForwardedRequest(type) || type === MessageType.MsgTransferLeader;
    if (term < state.term) {
      this.#respondToOldTerm(message);
      return false;
    }
    if (sticksToLeader(state, message)) {
      state.logger.debug('ignored a vote request: the leader is alive', { from, term, leader: state.leader });
      return false;
    }
    const keepsTerm = type === MessageType.MsgPreVote || (type === MessageType.MsgPreVoteResp && !message.reject);
    if (keepsTerm) return true;
    state.becomeFollower(term, isFromLeader(type) ? from : NONE);
    return true;
  }

  /**
   * Reports the current term to a stale sender. With pre-vote or check-quorum, no vote request would reveal the later
   * term to a leader that was partitioned. A pre-candidate with a stale term would otherwise wait forever.
   */
  #respondToOldTerm(message: Message): void {
    const state = this.#state;
    const { type, from } = message;
    if (type === MessageType.MsgApp || type === MessageType.MsgHeartbeat) {
      if (state.limits.checkQuorum || state.limits.preVote) state.send(newMessage(MessageType.MsgAppResp, from));
    } else if (type === MessageType.MsgPreVote) {
      const response = newMessage(MessageType.MsgPreVoteResp, from);
      response.reject = true;
      state.send(response);
    }
  }

  #stepLeader(message: Message): void {
    const state = this.#state;
    switch (message.type) {
      case MessageType.MsgAppResp:
        return onAppendResponse(state, message);
      case MessageType.MsgHeartbeatResp:
        onHeartbeatResponse(state, message);
        onReadRoundResponse(state, message);
        return finishDeparture(state, message.from);
      case MessageType.MsgProp:
        return onForwardedProposal(state, message);
      case MessageType.MsgReadIndex:
        return this.#onReadRequest(message);
      case MessageType.MsgTransferLeader:
        return startTransfer(state, message.from);
      default:
        // Election safety rules out a second leader in this term. Any other message is stale.
        return;
    }
  }

  #stepFollower(message: Message): void {
    const state = this.#state;
    switch (message.type) {
      case MessageType.MsgApp:
        this.#follow(message);
        onAppend(state, message);
        return this.#continueRejoining(message);
      case MessageType.MsgHeartbeat:
        this.#follow(message);
        onHeartbeat(state, message);
        return this.#continueRejoining(message);
      case MessageType.MsgSnap:
        this.#follow(message);
        onSnapshot(state, message);
        return this.#continueRejoining(message);
      case MessageType.MsgVoteResp:
      case MessageType.MsgPreVoteResp:
        return onVoteResponse(state, message);
      case MessageType.MsgProp:
        return onForwardedProposal(state, message);
      case MessageType.MsgReadIndex:
        return this.#onReadRequest(message);
      case MessageType.MsgReadIndexResp:
        return onReadResponse(state, message);
      case MessageType.MsgTransferLeader:
        return this.transferLeader(message.from);
      case MessageType.MsgTimeoutNow:
        if (state.diskHealth !== 'healthy')
          state.logger.warn('declined a leadership transfer: the disk is slow or stalled');
        else if (state.role === 'follower') campaign(state, 'transfer');
        return;
      default:
        return;
    }
  }

  #continueRejoining(message: Message): void {
    const state = this.#state;
    const { rejoining, newcomer, log } = state;
    if (rejoining === undefined && newcomer === undefined) return;
    const rejoinEntry = rejoining?.noteLeaderMessage(state, message);
    if (rejoinEntry !== undefined) proposeRejoinEntry(state, rejoinEntry);
    if (!(rejoining?.isComplete(state) ?? hasCaughtUp(state)) || state.voteFloor !== undefined) return;
    state.rejoining = undefined;
    state.newcomer = undefined;
    this.#rejoinedIndex = rejoining?.isPassive === true ? log.committed : log.lastIndex;
    // The caller checks `isCatchingUp` when it applies entries.
    log.syncBeforeApply();
    if (rejoining !== undefined) {
      state.logger.info('caught up after losing its log: this member votes again', { lastIndex: log.lastIndex });
    }
  }

  #onReadRequest(message: Message): void {
    const entry = message.entries[0];
    if (entry !== undefined) requestRead(this.#state, message.from, entry.data);
  }

  /** `message.from` leads this term. */
  #follow(message: Message): void {
    const state = this.#state;
    if (state.role !== 'follower') state.becomeFollower(state.term, message.from);
    state.electionElapsed = 0;
    state.leader = message.from;
  }

  #flush(): void {
    if (this.#state.role !== 'leader') return;
    sendDueAppends(this.#state);
    sendDueReadRound(this.#state);
  }

  #hardStateChanged(): boolean {
    const { term, vote, commit } = this.#offeredHardState;
    const state = this.#state;
    return state.term !== term || state.vote !== vote || state.log.committed !== commit;
  }

  #takeHardState(): HardState | undefined {
    if (!this.#hardStateChanged()) return undefined;
    const { term, vote, log } = this.#state;
    this.#offeredHardState = { term, vote, commit: log.committed };
    return this.#offeredHardState;
  }

  #softStateChanged(): boolean {
    return this.#state.leader !== this.#offeredSoftState.leader || this.#state.role !== this.#offeredSoftState.role;
  }

  #takeSoftState(): SoftState | undefined {
    if (!this.#softStateChanged()) return undefined;
    this.#offeredSoftState = { leader: this.#state.leader, role: this.#state.role };
    return this.#offeredSoftState;
  }
}
