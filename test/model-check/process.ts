/** One run of a member: the real Raft core and proposal queue, driven by the contract of Ready. */
import { assert, must } from '#core/base/assert.ts';
import { SeededRandom } from '#core/base/random.ts';
import type { Command } from '#core/apply/command.ts';
import { MessageType } from '#core/gen/raftpb.ts';
import type { Clock } from '#core/ports/clock.ts';
import { decodeAnyConfChange } from '#core/raft/conf-change.ts';
import type { RaftState } from '#core/raft/raft-state.ts';
import { Raft } from '#core/raft/raft.ts';
import { NONE, type Entry, type HardState, type Message, type Ready } from '#core/raft/types.ts';
import { MissedElections } from '#server/raft/missed-elections.ts';
import { ProposalQueue } from '#server/raft/proposal-queue.ts';
import { Proposals } from '#server/raft/proposals.ts';
import { databaseIn, endOf, labelOf, snapshotOf, withDatabase, type Database, type Disk } from './disk.ts';
import type { Scope } from './scopes.ts';

export const ELECTION_TICKS = 3;
/** A transfer outlasts two quorum checks. */
const SNAPSHOT_TICKS = 3 * ELECTION_TICKS;
const STOPPED_CLOCK = { monotonicMs: () => 0 } as Clock;
const WRITE_ID = 1n;

/** What outlives a process. */
export interface Host {
  readonly id: bigint;
  readonly scope: Scope;
  disk: Disk;
  nonces: number;
  readonly isProduction: boolean;
  readonly sent: Message[];
}

interface Write extends Pick<Ready, 'sequence' | 'snapshot' | 'entries' | 'messagesAfterAppend'> {
  /** undefined if the Ready needs no sync. Its commit index is then stored with the next write that does. */
  readonly hardState: HardState | undefined;
}

/** Only the public fields are hashed. */
export class Process {
  readonly #host: Host;
  readonly raft: Raft;
  applied: string[];
  /** The state at which the log in memory begins. */
  base: Database;
  unapplied: Entry[] = [];
  readonly writes: Write[] = [];
  /** Writes wait for sync(). */
  isStalled = false;
  /** Committed entries and stored snapshots wait. */
  isPaused = false;
  /** Whether it ignores vote requests because it hears a leader. */
  isSticky = false;
  /** The snapshots that it is sending. */
  readonly transfers: { readonly message: Message; ticks: number }[] = [];
  /** The text of its latest rejoin entry. */
  rejoinText: string | undefined;
  #reads = 0;
  client: { readonly proposals: Proposals; readonly queue: ProposalQueue } | undefined;

  constructor(host: Host) {
    const { hardState, database, isDamaged, entries, marker } = host.disk;
    const markLoss = (): void => void (host.disk = { ...host.disk, marker: { isCertain: true } });
    this.#host = host;
    this.base = database;
    this.applied = isDamaged ? [] : [...database.applied];
    this.raft = new Raft({
      id: host.id,
      electionTicks: ELECTION_TICKS,
      heartbeatTicks: 1,
      random: new SeededRandom(Number(host.id)),
      preVote: host.scope.preVote === true || host.isProduction,
      checkQuorum: host.isProduction,
      maxSizePerMessageBytes: host.scope.splitsAppends === true ? 1 : 2 ** 20,
      committedBytesPerReadyMax: 2 ** 20,
      inflightMessagesMax: 2 ** 20,
      inflightBytesMax: 0,
      uncommittedBytesMax: 0,
      initial: {
        hardState,
        confState: database.confState,
        snapshot: endOf(database.applied),
        entries,
        applied: this.applied.length,
        awaitsSnapshot: isDamaged,
      },
      rejoining: marker && { ...marker, onCertain: markLoss },
      onRollback: markLoss,
      newRejoinEntry: () => Buffer.from((this.rejoinText = `rejoin ${host.id}.${++host.nonces}`)),
    });
  }

  /** Readable because of loader.ts. */
  get state(): RaftState {
    return (this.raft as unknown as { $state: RaftState }).$state;
  }

  get database(): Database {
    return { applied: [...this.applied], confState: this.raft.confState() };
  }

  /** The labels of all entries, including the compacted ones. */
  get log(): string[] {
    return [...this.base.applied, ...this.raft.entriesAfter(this.base.applied.length).map(labelOf)];
  }

  /** How many of its reads have completed. */
  get reads(): number {
    return this.#reads;
  }

  /** Turns on pre-vote and check-quorum, and restarts the election timer. */
  runAsProduction(): void {
    Object.assign(this.state.limits, { preVote: true, checkQuorum: true });
    this.state.electionElapsed = 0;
  }

  tick(): void {
    this.raft.tick();
    this.sendSnapshots(1);
  }

  /** Advances the transfers, by default to their end. */
  sendSnapshots(ticks = SNAPSHOT_TICKS): void {
    for (const transfer of this.transfers.splice(0)) {
      transfer.ticks -= ticks;
      if (transfer.ticks > 0) this.transfers.push(transfer);
      else {
        this.#host.sent.push(transfer.message);
        this.raft.reportSnapshot(transfer.message.to, true);
      }
    }
  }

  /** An election timeout passes without a message. A leader fails its quorum check. */
  timeOut(): void {
    const { raft, state } = this;
    if (raft.role === 'leader') state.becomeFollower(state.term, NONE);
    else if (state.promotable) raft.campaign();
    else for (let tick = 0; tick < ELECTION_TICKS; tick++) raft.tick();
  }

  /** A client's write, which the member repeats if a leader change loses it. A scope may have only one. */
  write(): void {
    const proposals = new Proposals(Infinity);
    const queue = new ProposalQueue({
      raft: this.raft,
      clock: STOPPED_CLOCK,
      proposals,
      missedElections: new MissedElections(),
    });
    const data = Buffer.from('write');
    proposals.add(WRITE_ID, { kind: 'put' } as Command, 0, data).catch(() => {});
    queue.add({ id: WRITE_ID, data });
    this.client = { proposals, queue };
  }

  compact(): void {
    const { raft } = this;
    if (raft.awaitsSnapshot || raft.appliedIndex > raft.durableIndex) return;
    raft.compactLog(raft.appliedIndex);
    this.#rebase(this.database);
  }

  adopt(database: Database): void {
    const metadata = { ...endOf(database.applied), confState: database.confState };
    // A member stores one snapshot at a time.
    if (this.writes.some(({ snapshot }) => snapshot !== undefined)) return;
    if (metadata.index < this.base.applied.length || !this.raft.canAdoptSnapshot(metadata)) return;
    this.raft.adoptSnapshot(metadata);
    this.#rebase(database);
  }

  /** Completes the oldest pending write. */
  sync(): void {
    const { sequence, snapshot, entries, hardState, messagesAfterAppend } = must(this.writes.shift(), 'pending write');
    if (hardState !== undefined) {
      const { disk: before } = this.#host;
      const disk = snapshot === undefined ? before : withDatabase({ ...before, entries: [] }, databaseIn(snapshot));
      const kept = disk.entries.filter(({ index }) => index < (entries[0]?.index ?? Infinity));
      this.#host.disk = { ...disk, hardState, entries: [...kept, ...entries] };
      this.raft.appended(sequence);
      // A joiner may not have published its client URLs, for which the server waits.
      if (this.#host.scope.announces === true && this.#host.id <= this.#host.scope.voters) this.raft.announce();
    }
    this.#send(messagesAfterAppend);
  }

  /** Does all work that is not held back. */
  settle(): void {
    const { raft, writes } = this;
    do {
      while (raft.hasReady()) this.#take(raft.ready());
      while (writes.length > 0 && !(this.isStalled && writes[0]?.hardState !== undefined)) this.sync();
      if (!this.isPaused) this.#apply();
      this.client?.queue.submit();
    } while (raft.hasReady());
    this.isSticky = this.#host.isProduction && raft.leader !== NONE && this.state.electionElapsed < ELECTION_TICKS;
  }

  #take({
    sequence,
    snapshot,
    entries,
    mustSync,
    messages,
    messagesAfterAppend,
    committedEntries,
    readStates,
  }: Ready): void {
    const { term, vote, log } = this.state;
    if (snapshot !== undefined) this.base = databaseIn(snapshot);
    this.#send(messages);
    const hardState = mustSync ? { term, vote, commit: log.committed } : undefined;
    if (mustSync || messagesAfterAppend.length > 0)
      this.writes.push({ sequence, snapshot, entries, hardState, messagesAfterAppend });
    this.unapplied.push(...committedEntries);
    this.#reads += readStates.length;
    // The context of a read is the highest index that was committed when it began.
    for (const { index, context } of readStates)
      assert(index >= (context[0] as number), 'stale read', { index, committed: context[0] });
  }

  #apply(): void {
    const { raft, client, base } = this;
    const host = this.#host;
    const before = this.applied.length;
    for (const entry of this.unapplied.splice(0)) {
      const label = labelOf(entry);
      const change = decodeAnyConfChange(entry);
      if (change !== undefined) raft.applyConfChange(change);
      if (label.endsWith(':write')) client?.proposals.markApplied(WRITE_ID);
      this.applied.push(label);
      raft.applied(entry.index);
    }
    if (raft.awaitsSnapshot && !host.disk.isDamaged && raft.durableIndex >= base.applied.length) {
      this.applied = [...base.applied];
      client?.proposals.forgetAttempts();
      raft.snapshotInstalled(base.applied.length);
    }
    if (this.applied.length === before) return;
    client?.queue.retryLost(endOf(this.applied).term);
    if (host.disk.marker !== undefined && !raft.isCatchingUp) host.disk = { ...host.disk, marker: undefined };
  }

  #rebase(database: Database): void {
    this.base = database;
    this.#host.disk = withDatabase(this.#host.disk, database);
  }

  #send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.type !== MessageType.MsgSnap) this.#host.sent.push(message);
      else this.transfers.push({ message: { ...message, snapshot: snapshotOf(this.database) }, ticks: SNAPSHOT_TICKS });
      if (!this.#host.isProduction) this.sendSnapshots();
    }
  }
}
