/**
 * Drives the Raft core: feeds it proposals, messages and ticks, and processes each Ready. Log writes are asynchronous,
 * so the entries that arrive during one sync share the next (group commit).
 */
import { WriteAdmission, type ClientWrite } from './write-admission.ts';
import { assert, must } from '#core/base/assert.ts';
import { etcdError, type EtcdError } from '#core/base/etcd-error.ts';
import {
  MessageType,
  type ConfChange,
  type ConfState,
  type HardState,
  type Message,
  type Snapshot,
  type SnapshotMetadata,
} from '#core/gen/raftpb.ts';
import type { Clock } from '#core/ports/clock.ts';
import { isSoleVoter } from '#core/raft/configuration.ts';
import type { Raft } from '#core/raft/raft.ts';
import { NONE, type RaftStatus, type Ready, type SoftState } from '#core/raft/types.ts';
import type { ApplyLoop } from '../state/apply-loop.ts';
import { Acknowledgements } from './acknowledgements.ts';
import { Announcer, type AnnouncerDeps } from './announcer.ts';
import { CommitCoalescer } from './commit-coalescer.ts';
import type { DurableLog } from './durable-log.ts';
import { MissedElections } from './missed-elections.ts';
import { Outbox } from './outbox.ts';
import { ProposalQueue } from './proposal-queue.ts';
import type { Proposals } from './proposals.ts';
import { ReadIndexBatcher } from './read-index-batcher.ts';
import type { RequestIds } from './request-ids.ts';
import { FastFailover } from './fast-failover.ts';

export interface RaftNodeDeps extends Pick<AnnouncerDeps, 'announcerMode' | 'hasPublished'> {
  readonly raft: Raft;
  readonly log: DurableLog;
  readonly clock: Clock;
  readonly proposals: Proposals;
  readonly requestIds: RequestIds;
  /** How long one tick lasts (heartbeat-interval). */
  readonly tickMs: number;
  /** How long a linearizable read may take. */
  readonly readTimeoutMs: number;
  /** The log cannot be written any more: nothing may be acknowledged from here on. */
  readonly onLogError: (error: Error) => void;
  /** Receives an exception of Raft, after which the node has stopped. Default: it is thrown. */
  readonly onUncaught?: ((error: unknown) => void) | undefined;
  /** Entries may have been appended, committed or synced. Writes that complete after stop() are reported too. */
  readonly onLogProgress?: (() => void) | undefined;
  /** Limit on the in-memory log while a snapshot is being installed. Entries beyond it are later replayed from disk. */
  readonly waitingBytesMax: number;
  /** See WriteAdmissionDeps. */
  readonly windowBytes?: number | undefined;
  readonly pendingBytesMax?: (() => number) | undefined;
  /** Above this size of the in-memory log, new entries wait until earlier ones are applied. Default: no limit. */
  readonly logBytesMax?: number | undefined;
}

/** Collaborators that depend on the node. They are constructed after it, and passed to start() or replay(). */
export interface RaftNodePartners {
  readonly applyLoop: ApplyLoop;
  /** Sends messages to peers. Never receives a MsgSnap. */
  readonly send: (messages: readonly Message[]) => void;
  /** Completes and sends a MsgSnap: its recipient lacks entries that have been compacted. */
  readonly sendSnapshot: (message: Message) => void;
  readonly onSoftState: (state: SoftState) => void;
  /** The error for a timed-out proposal that was made at `startMs`. Default: Timeout. */
  readonly timeoutError?: ((startMs: number) => EtcdError) | undefined;
}

export class RaftNode {
  readonly admission: WriteAdmission;
  readonly announcer: Announcer;
  readonly #deps: RaftNodeDeps;
  readonly #outbox: Outbox;
  readonly #queue: ProposalQueue;
  readonly #leaderListeners = new Set<() => void>();
  readonly #acknowledgements = new Acknowledgements();
  readonly #missedElections = new MissedElections();
  readonly #reads: ReadIndexBatcher;
  readonly #fastFailover: FastFailover;
  readonly #commitCoalescer: CommitCoalescer;
  /** Undefined before the start. */
  #partners: RaftNodePartners | undefined;
  #scheduled = false;
  #pumping = false;
  #stopped = false;
  #hasWithdrawn = false;
  #cancelTick: (() => void) | undefined;
  /** The leader in the previous SoftState. */
  #lastLeader = NONE;
  /** The term in the previous HardState. */
  #lastTerm = 0;
  #leaderChanges = 0;
  #lateHeartbeats = 0;
  #lastTickMs = 0;
  #leaderSinceMs = 0;
  /** Called once the WAL has durably marked the snapshot that was passed to installSnapshot(). */
  #onSnapshotMarked: (() => void) | undefined;
  #isMarkingSnapshot = false;

  constructor(deps: RaftNodeDeps) {
    this.#deps = deps;
    this.#outbox = new Outbox((messages) => this.#send(messages));
    const isLogFull = (): boolean => this.#isLogFull();
    this.#queue = new ProposalQueue({ ...deps, missedElections: this.#missedElections, isLogFull });
    this.admission = new WriteAdmission({
      ...deps,
      isLogFull,
      forwardedBytes: () => this.#queue.heldBytes,
      propose: (write) => this.#queue.add(write),
      unappliedEntries: () => this.commitIndex - (this.#partners?.applyLoop.appliedIndex ?? 0),
    });
    this.announcer = new Announcer(deps);
    this.#fastFailover = new FastFailover({ raft: deps.raft, clock: deps.clock, onChange: () => this.#pump() });
    this.#commitCoalescer = new CommitCoalescer({ raft: deps.raft, clock: deps.clock, onChange: () => this.#pump() });
    this.#reads = new ReadIndexBatcher({
      clock: deps.clock,
      requestIds: deps.requestIds,
      ask: (context) => void deps.raft.readIndex(context),
      whenApplied: (index, done) => this.#running().applyLoop.whenApplied(index, done),
      timeoutMs: deps.readTimeoutMs,
    });
  }

  get term(): number {
    return this.#deps.raft.term;
  }

  /** The last entry that is on disk. */
  get logEnd(): { readonly logTerm: number; readonly lastIndex: number } {
    const { raft } = this.#deps;
    const { durableIndex: lastIndex } = raft;
    return { logTerm: raft.termAt(lastIndex) ?? 0, lastIndex };
  }

  get leadership(): { readonly term: number; readonly leader: bigint; readonly appendedIndex: number } {
    const { term, leader, lastIndex } = this.#deps.raft;
    return { term, leader, appendedIndex: lastIndex };
  }

  get leader(): bigint {
    return this.#deps.raft.leader;
  }

  get isLeader(): boolean {
    return this.#deps.raft.role === 'leader';
  }

  get isSoleVoter(): boolean {
    const { raft } = this.#deps;
    return isSoleVoter(raft.configuration, raft.id);
  }

  get commitIndex(): number {
    return this.#deps.raft.committed;
  }

  /** See Raft.commitBound. */
  get commitBound(): number {
    return this.#deps.raft.commitBound;
  }

  /** The monotonic time of the last leader change. */
  get leaderSinceMs(): number {
    return this.#leaderSinceMs;
  }

  /** The number of leader changes seen. Regaining a lost leader counts as one. */
  get leaderChanges(): number {
    return this.#leaderChanges;
  }

  /** How often this leader sent heartbeats more than one interval late. */
  get lateHeartbeats(): number {
    return this.#lateHeartbeats;
  }

  /** Rounds of linearizable reads, see ReadIndexBatcher. */
  get readTotals(): { readonly slow: number; readonly failed: number } {
    return this.#reads.totals;
  }

  get pendingReads(): number {
    return this.#reads.size;
  }

  /** See Raft.mayFollow(). */
  mayFollow(term: number): boolean {
    return this.#deps.raft.mayFollow(term);
  }

  /** Whether the log holds this entry, or is already committed up to its index. */
  holds(index: number, term: number): boolean {
    const { raft } = this.#deps;
    return index <= raft.committed || raft.termAt(index) === term;
  }

  /** The log begins with a snapshot from the leader, and this member does not have its state yet. */
  get awaitsSnapshot(): boolean {
    return this.#deps.raft.awaitsSnapshot;
  }

  /** See Raft.hasLostLog. */
  get hasLostLog(): boolean {
    return this.#deps.raft.hasLostLog;
  }

  /** See Raft.awaitsRejoin. */
  get awaitsRejoin(): boolean {
    return this.#deps.raft.awaitsRejoin;
  }

  /** Whether a new snapshot is being marked in the WAL. Earlier entries have left memory and may not be on disk. */
  get isMarkingSnapshot(): boolean {
    return this.#isMarkingSnapshot;
  }

  /** The term of an entry in memory, or of the entry just before `firstIndex`. */
  termAt(index: number): number | undefined {
    return this.#deps.raft.termAt(index);
  }

  get lastIndex(): number {
    return this.#deps.raft.lastIndex;
  }

  /** The first entry that the log has in memory. */
  get firstIndex(): number {
    return this.#deps.raft.firstIndex;
  }

  status(): RaftStatus {
    return this.#deps.raft.status();
  }

  /**
   * Passes a MsgSnap to Raft. Its database must already be stored durably. Resolves with true once the log durably
   * begins at the snapshot. From then on later entries are stored and acknowledged, but none is applied until applied()
   * is called with the snapshot's index or a later one. Resolves with false if Raft ignores the snapshot.
   */
  async installSnapshot(message: Message): Promise<boolean> {
    if (this.#isSilent() || this.#partners === undefined) throw new Error('not running');
    const marked = new Promise<void>((resolve) => {
      this.#onSnapshotMarked = resolve;
    });
    this.#deps.raft.step(message);
    this.#pump();
    // #mark() clears the callback if a Ready contained the snapshot.
    if (this.#onSnapshotMarked !== undefined) {
      this.#onSnapshotMarked = undefined;
      return false;
    }
    this.#isMarkingSnapshot = true;
    await marked;
    this.#isMarkingSnapshot = false;
    return true;
  }

  /** See Raft.canAdoptSnapshot(). */
  canAdoptSnapshot(metadata: SnapshotMetadata): boolean {
    return !this.#stopped && this.#deps.raft.canAdoptSnapshot(metadata);
  }

  /** See Raft.adoptSnapshot(). The snapshot's database must already be stored durably. */
  adoptSnapshot(metadata: SnapshotMetadata): void {
    this.#deps.raft.adoptSnapshot(metadata);
    this.#pump();
  }

  start(partners: RaftNodePartners): void {
    this.#partners = partners;
    this.#lastTickMs = this.#deps.clock.monotonicMs();
    this.#armTick();
    this.#pump();
  }

  /** Only applies what is committed already: without ticks there is no election. */
  replay(partners: RaftNodePartners): void {
    this.#partners = partners;
    this.#pump();
  }

  /** Stands for election at once. */
  campaign(): void {
    this.#deps.raft.campaign();
    this.#pump();
  }

  /** Fast-forwards the first election timeout by `count` ticks. */
  skipTicks(count: number): void {
    for (let i = 0; i < count; i++) this.#deps.raft.tick();
    this.#pump();
  }

  transferLeader(target: bigint): void {
    this.#deps.raft.transferLeader(target);
    this.#pump();
  }

  /** Processes a peer's message, or drops it before start(). Messages of one event-loop iteration share a Ready. */
  step(message: Message): void {
    if (this.#isSilent() || this.#partners === undefined) return;
    this.#missedElections.noteMessage(message);
    this.announcer.incoming(message);
    // The leader cannot know that this member applies slowly. It sends the entries again, as after a loss.
    if (message.type === MessageType.MsgApp && message.entries.length > 0 && this.#isLogFull()) return;
    try {
      if (!this.#queue.hold(message)) this.#deps.raft.step(message);
    } catch (error) {
      this.#fail(error);
    }
    this.#schedule();
  }

  reportUnreachable(id: bigint): void {
    this.announcer.disconnected(id);
    this.#deps.raft.reportUnreachable(id);
  }

  /** Reports that the process of member `id` has exited. */
  reportGone(id: bigint): void {
    if (!this.#stopped) this.#fastFailover.gone(id);
  }

  reportSnapshot(id: bigint, ok: boolean): void {
    this.#deps.raft.reportSnapshot(id, ok);
    this.#schedule();
  }

  /**
   * Queues a proposal. All proposals of one event-loop iteration are appended together. One that a leader change has
   * lost is proposed again, unless its client may have given up.
   *
   * With `ownTerm`, the proposal is appended only while this member is the leader of that term, and otherwise fails
   * with NotLeader. It is never forwarded or repeated. If it commits, it precedes every entry of a later term, so what the
   * leader knew in its own term still holds for it.
   */
  propose(id: bigint, data: Uint8Array, ownTerm?: number): void {
    this.#queue.add({ id, data, ownTerm });
    this.#schedule();
  }

  /** As propose(), for a write that shares the capacity with those of other connections. */
  proposeFairly(write: ClientWrite): void {
    this.admission.add(write);
    this.#schedule();
  }

  /** Queues a configuration change. `change.id` is the proposal's ID. */
  proposeConfChange(change: ConfChange): void {
    this.#queue.add({ id: change.id, change });
    this.#schedule();
  }

  applyConfChange(change: ConfChange): ConfState {
    return this.#deps.raft.applyConfChange(change);
  }

  /** Called by the apply loop. Raft may then offer more committed entries. */
  applied(index: number): void {
    const { raft } = this.#deps;
    if (raft.awaitsSnapshot) raft.snapshotInstalled(index);
    else raft.applied(index);
    const hasRetries = this.#queue.retryLost(this.#running().applyLoop.appliedTerm);
    this.admission.noteProgress();
    if (hasRetries || this.admission.queued > 0 || !this.#pumping) this.#schedule();
  }

  /**
   * Resolves once this member has applied everything that was committed at the time of the call. Returns undefined if
   * it is the sole voter and has already done so. Rejects with Timeout, Stopped or TooManyRequests.
   */
  linearizable(): Promise<void> | undefined {
    const index = this.#deps.raft.readIndexNow();
    if (index !== undefined && this.#running().applyLoop.appliedIndex >= index) return undefined;
    if (this.#stopped) return Promise.reject(etcdError('Stopped'));
    const read = this.#reads.add();
    this.#schedule();
    return read;
  }

  /** Resolves once a quorum has confirmed the leader after this call. Unlike linearizable(), does not wait for apply. */
  confirmLeader(): Promise<void> | undefined {
    if (this.#deps.raft.readIndexNow() !== undefined) return undefined;
    if (this.#stopped) return Promise.reject(etcdError('Stopped'));
    const confirmed = this.#reads.addProbe();
    this.#schedule();
    return confirmed;
  }

  /** Settles as `request` does, or rejects with LeaderChanged as soon as a new leader is known. */
  unlessLeaderChanges<T>(request: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const abandon = (): void => reject(etcdError('LeaderChanged'));
      this.#leaderListeners.add(abandon);
      void request.then(resolve, reject).finally(() => this.#leaderListeners.delete(abandon));
    });
  }

  /** Fails every pending linearizable read with Timeout. */
  expireReads(): void {
    this.#reads.tick(Infinity);
  }

  /** Drops all messages from now on, unless it is the sole voter. A leader then steps down for lack of a quorum. */
  withdraw(): void {
    this.#hasWithdrawn = true;
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelTick?.();
    this.#reads.stop();
    this.#fastFailover.stop();
    this.#commitCoalescer.stop();
  }

  #isSilent(): boolean {
    return this.#stopped || (this.#hasWithdrawn && !this.isSoleVoter);
  }

  /** Only entries that will be applied without further ones can fill the log, so that waiting cannot deadlock. */
  #isLogFull(): boolean {
    const { raft, logBytesMax = Infinity } = this.#deps;
    if (raft.logBytes <= logBytesMax || raft.awaitsSnapshot) return false;
    return raft.appliedIndex < (this.isLeader ? raft.lastIndex : raft.committed);
  }

  #running(): RaftNodePartners {
    assert(this.#partners !== undefined, 'raft node not started');
    return this.#partners;
  }

  #armTick(): void {
    const { clock, raft, proposals, tickMs } = this.#deps;
    this.#cancelTick = clock.after(tickMs, () => {
      if (this.#stopped) return;
      raft.tick();
      const nowMs = clock.monotonicMs();
      if (this.isLeader && !this.isSoleVoter && nowMs - this.#lastTickMs > 2 * tickMs) this.#lateHeartbeats++;
      this.#lastTickMs = nowMs;
      proposals.expire(nowMs, this.#running().timeoutError);
      this.#queue.dropAbandoned(nowMs);
      this.admission.tick(nowMs);
      this.#reads.tick(nowMs);
      this.#armTick();
      this.#pump();
    });
  }

  #schedule(): void {
    if (this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    this.#deps.clock.soon(() => {
      this.#scheduled = false;
      this.#pump();
    });
  }

  /** Processes Readys until none is left. Does nothing before start(), or if called reentrantly. */
  #pump(): void {
    if (this.#pumping || this.#stopped || this.#partners === undefined) return;
    this.#pumping = true;
    try {
      this.#reads.begin();
      this.admission.fillWindow(this.#partners.applyLoop.backlog);
      this.#queue.submit();
      while (this.#deps.raft.hasReady()) this.#process(this.#deps.raft.ready());
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#pumping = false;
    }
  }

  #fail(error: unknown): void {
    const { onUncaught } = this.#deps;
    if (onUncaught === undefined) throw error;
    this.stop();
    onUncaught(error);
  }

  #process(ready: Ready): void {
    if (ready.softState !== undefined) this.#noteSoftState(ready.softState);
    this.#missedElections.noteReady(ready);
    this.#send(ready.messages);
    this.#write(ready);
    this.#deps.onLogProgress?.();
    for (const { index, context } of ready.readStates) this.#reads.answered(index, context);
    if (ready.hardState !== undefined) this.#noteTerm(ready.hardState);
    if (this.isLeader) this.#commitCoalescer.note(ready.entries.length > 0, ready.committedEntries.length > 0);
    if (ready.committedEntries.length > 0) this.#running().applyLoop.push(ready.committedEntries);
  }

  #write(ready: Ready): void {
    const { log, raft } = this.#deps;
    const { hardState, entries, mustSync, sequence } = ready;
    const messagesAfterAppend = this.#acknowledgements.worthSending(ready);
    if (ready.snapshot !== undefined) this.#mark(ready.snapshot);
    if (!mustSync) {
      if (hardState !== undefined) log.append(hardState, entries, 'lazy', (error) => this.#wrote(error));
      this.#outbox.follow(messagesAfterAppend);
      return;
    }
    const release = this.#outbox.hold(messagesAfterAppend);
    this.announcer.writing(raft.lastIndex);
    log.append(hardState, entries, 'sync', (error) => {
      if (error === undefined) {
        raft.appended(sequence);
        this.announcer.synced();
        release();
      }
      this.#wrote(error);
    });
  }

  #wrote(error: Error | undefined): void {
    if (error !== undefined) {
      this.#deps.onLogError(error);
      return;
    }
    const { raft, waitingBytesMax, onLogProgress } = this.#deps;
    onLogProgress?.();
    if (raft.awaitsSnapshot && raft.logBytes > waitingBytesMax) raft.compactLog(raft.compactableIndex);
    this.#pump();
  }

  /** Marks a leader's snapshot as the new start of the log. The other writes of the same Ready follow it. */
  #mark({ metadata }: Snapshot): void {
    const mark = must(metadata, 'metadata of a snapshot');
    const marked = this.#onSnapshotMarked;
    assert(marked !== undefined, 'a snapshot was let through without its database', { index: mark.index });
    this.#onSnapshotMarked = undefined;
    this.#deps.log.markSnapshot(mark, (error) => {
      if (error === undefined) marked();
      else this.#deps.onLogError(error);
    });
  }

  #send(due: readonly Message[]): void {
    if (due.length === 0 || this.#isSilent()) return;
    const messages = this.announcer.outgoing(due);
    const { send, sendSnapshot } = this.#running();
    const snapshots = messages.filter(({ type }) => type === MessageType.MsgSnap);
    send(snapshots.length === 0 ? messages : messages.filter(({ type }) => type !== MessageType.MsgSnap));
    for (const message of snapshots) sendSnapshot(message);
  }

  /** Runs after the Ready's read states, which may be of the previous term. */
  #noteTerm({ term, commit }: HardState): void {
    if (term === this.#lastTerm) return;
    this.#lastTerm = term;
    this.#reads.termChanged(commit);
    this.#reads.begin();
  }

  #noteSoftState(state: SoftState): void {
    if (state.leader !== NONE && state.leader !== this.#lastLeader) {
      this.#leaderSinceMs = this.#deps.clock.monotonicMs();
      this.#leaderChanges++;
      this.#reads.leaderChanged();
      for (const listener of this.#leaderListeners) listener();
    }
    // A leader that was lost and comes back is a new one.
    this.#lastLeader = state.leader;
    this.#running().onSoftState(state);
  }
}
