/** Members with a real Raft node, on a clock, log and network that the test controls. */
import type { ApplyResult } from '#core/apply/applier.ts';
import type { Command } from '#core/apply/command.ts';
import { EtcdError } from '#core/base/etcd-error.ts';
import { SeededRandom } from '#core/base/random.ts';
import { EntryType, decodeConfChange, type Entry, type Message } from '#core/gen/raftpb.ts';
import { Lessor } from '#core/lease/lessor.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { Raft } from '#core/raft/raft.ts';
import { AuthStore } from '#core/auth/auth-store.ts';
import { Authenticator } from '#server/callers/authenticator.ts';
import { ApplyLoop } from '#server/state/apply-loop.ts';
import { ServerCore, type CoreDeps, type Server } from '#server/core.ts';
import type { DurableLog, LogDone } from '#server/raft/durable-log.ts';
import { LeaseApi } from '#server/api/lease-api.ts';
import type { PeerCalls } from '#server/peers/peer-transport.ts';
import type { AnnouncerMode } from '#server/raft/announcer.ts';
import { Proposals } from '#server/raft/proposals.ts';
import { RaftNode } from '#server/raft/raft-node.ts';
import { RequestIds } from '#server/raft/request-ids.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

export const TICK_MS = 100;
export const ELECTION_TICKS = 10;
export const ELECTION_MS = TICK_MS * ELECTION_TICKS;
export const REQUEST_MS = 5000 + 2 * ELECTION_MS;

/** Mimics the event loop's order: timers, then network input, then deferred callbacks. */
class LoopClock extends ManualClock {
  #soon: (() => void)[] = [];

  override soon(run: () => void): void {
    this.#soon.push(run);
  }

  /** Runs the callbacks deferred so far. Callbacks that they defer wait for the next iteration. */
  runSoon(): void {
    const due = this.#soon;
    this.#soon = [];
    for (const run of due) run();
  }
}

/** A log whose writes complete automatically, or on sync() if it is slow. */
export class HeldLog implements DurableLog {
  hold(): void {}

  holdBacklog(): void {}

  read(): never {
    throw new Error('nothing is read from this log');
  }

  /** Whether writes wait for sync(). */
  isSlow = false;
  readonly #clock: ManualClock;
  readonly #waiting: LogDone[] = [];

  constructor(clock: ManualClock) {
    this.#clock = clock;
  }

  append(_hardState: unknown, _entries: unknown, _mode: unknown, done: LogDone): void {
    if (this.isSlow) this.#waiting.push(done);
    else this.#clock.soon(() => done());
  }

  markSnapshot(_mark: unknown, done: LogDone): void {
    this.#clock.soon(() => done());
  }

  release(): void {}

  trim(): void {}

  limitSegments(): void {}

  wantsMark(): boolean {
    return false;
  }

  usage(): never {
    throw new Error('this log has no files');
  }

  close(done: LogDone): void {
    done();
  }

  sync(): void {
    for (const done of this.#waiting.splice(0)) done();
  }
}

interface RigOptions {
  readonly preVote?: boolean;
  readonly logBytesMax?: number;
  readonly announcerMode?: AnnouncerMode;
}

export class NodeRig {
  readonly id: bigint;
  /** Nothing is applied as long as it is set. */
  isBlocked = false;
  /** Writes are applied, and their responses wait for an alarm that never commits. */
  isRaisingNoSpace = false;
  /** Defaults to the feature gates' defaults. */
  readonly gates = { hasFastKeepAlive: true, hasPriorities: false };
  /** Each member has its own clock, which jumps when a paused process resumes. */
  readonly clock = new LoopClock();
  readonly log: HeldLog;
  readonly raft: Raft;
  readonly node: RaftNode;
  readonly proposals = new Proposals(REQUEST_MS);
  readonly applyLoop: ApplyLoop;
  readonly lessor: Lessor;
  readonly core: ServerCore;
  readonly server: Server;
  readonly leases: LeaseApi;
  /** What was applied, by kind. */
  readonly applied: Command[] = [];
  /** Since when each peer has been connected, as the transport reports it. */
  readonly activeSince = new Map<bigint, number>();
  /** The calls to peers, which a test supplies. */
  readonly calls: Partial<PeerCalls> = {};
  outbox: Message[] = [];

  constructor(
    id: bigint,
    voters: readonly bigint[],
    { preVote = true, logBytesMax = Infinity, announcerMode = 'never' }: RigOptions = {},
  ) {
    this.id = id;
    this.log = new HeldLog(this.clock);
    this.raft = new Raft({
      id,
      electionTicks: ELECTION_TICKS,
      heartbeatTicks: 1,
      newRejoinEntry: () => Uint8Array.of(1),
      random: new SeededRandom(Number(id)),
      preVote,
      checkQuorum: true,
      maxSizePerMessageBytes: 1 << 20,
      inflightMessagesMax: 64,
      inflightBytesMax: 0,
      uncommittedBytesMax: 0,
      initial: {
        hardState: { term: 0, vote: 0n, commit: 0 },
        confState: { voters: [...voters], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
        snapshot: { index: 0, term: 0 },
        entries: [],
        applied: 0,
      },
    });
    const requestIds = new RequestIds(id, 1_700_000_000_000);
    this.lessor = new Lessor(
      { ttlSecondsMin: 2, revokeRetryMs: 7000, checkpointIntervalMs: 0, checkpointPersist: () => false },
      { put: () => {}, delete: () => {} },
      { keysOf: () => [] },
    );
    this.node = new RaftNode({
      raft: this.raft,
      log: this.log,
      clock: this.clock,
      proposals: this.proposals,
      requestIds,
      tickMs: TICK_MS,
      readTimeoutMs: REQUEST_MS,
      waitingBytesMax: 1 << 20,
      logBytesMax,
      announcerMode,
      hasPublished: () => true,
      onLogError: (error) => {
        throw error;
      },
    });
    this.applyLoop = new ApplyLoop({ clock: this.clock, proposals: this.proposals }, 0, 0);
    this.applyLoop.start({
      apply: (command, nowMs) => this.#apply(command, nowMs),
      applyConfChange: (entry) => this.#applyConfChange(entry),
      onTermBegun: (term) => {
        if (this.node.isLeader && term === this.node.term) this.lessor.promote(ELECTION_MS, this.clock.monotonicMs());
      },
      onApplied: (index) => this.node.applied(index),
      isBlocked: () => this.isBlocked,
      raiseNoSpace: () => new Promise(() => {}),
      applySeconds: () => {},
    });
    const auth = new AuthStore({ put: () => {}, delete: () => {}, rows: () => [] });
    const tokens = { newPrefix: () => '', issue: () => '', identify: () => undefined };
    const parts = {
      auth,
      authenticator: new Authenticator({ store: auth, tokens, certificateNames: false }),
      memberId: id,
      clusterId: 1n,
      limits: Object.assign(this.gates, {
        requestBytesMax: 1 << 20,
        quotaBytes: Infinity,
        leasesMax: Infinity,
        requestMs: REQUEST_MS,
        electionMs: ELECTION_MS,
      }),
      backend: { dataBytes: () => 0 },
      store: { currentRev: 1, keysOf: () => [] },
      lessor: this.lessor,
      alarms: { isActive: () => false, list: () => [] },
      cluster: clusterOf(voters),
      transport: { activeSince: (other: bigint) => this.activeSince.get(other) },
      calls: this.calls,
      node: this.node,
      applyLoop: this.applyLoop,
      proposals: this.proposals,
      requestIds,
      clock: this.clock,
      logger: silentLogger,
      pendingDataBytes: () => 0,
      disk: { isStalled: false },
    };
    this.core = new ServerCore(parts as unknown as CoreDeps);
    this.server = { ...(parts as unknown as CoreDeps), core: this.core };
    this.leases = new LeaseApi(this.server);
    this.node.start({
      applyLoop: this.applyLoop,
      send: (messages) => void this.outbox.push(...messages),
      sendSnapshot: () => {},
      onSoftState: ({ role }) => {
        if (role !== 'leader') this.lessor.demote();
      },
    });
  }

  kinds(): string[] {
    return this.applied.map(({ kind }) => kind);
  }

  #apply(command: Command, nowMs: number): ApplyResult {
    this.applied.push(command);
    const header = { revision: 1 };
    try {
      if (command.kind === 'leaseGrant') {
        const { ID } = command.request;
        const TTL = this.lessor.grant(ID, command.request.TTL, nowMs);
        return { response: { header, ID, TTL }, error: undefined, raisesNoSpace: false };
      }
      if (command.kind === 'leaseRevoke') this.lessor.revoke(command.request.ID);
      return { response: { header }, error: undefined, raisesNoSpace: this.isRaisingNoSpace };
    } catch (error) {
      if (error instanceof EtcdError) return { response: undefined, error, raisesNoSpace: false };
      throw error;
    }
  }

  #applyConfChange(entry: Entry): { id: bigint; error: undefined } {
    if (entry.type !== EntryType.EntryConfChange) throw new Error('an unexpected conf change');
    const change = decodeConfChange(entry.data);
    this.node.applyConfChange(change);
    return { id: change.id, error: undefined };
  }
}

function clusterOf(voters: readonly bigint[]): Pick<Cluster, 'member' | 'members' | 'voters' | 'version'> {
  const members = voters.map((id) => ({ id, name: `m${id}`, peerURLs: [`${id}`], clientURLs: [], isLearner: false }));
  return {
    member: (id) => members.find((member) => member.id === id),
    members: () => members,
    voters: () => members,
    version: undefined,
  };
}

/** Members that exchange messages without delay, unless they are paused or partitioned. */
export class ClusterRig {
  readonly members: readonly NodeRig[];
  /** Paused members do not run, and messages to them are queued. */
  readonly paused = new Set<bigint>();
  /** Messages from and to these members are dropped. */
  readonly cutOff = new Set<bigint>();
  readonly #inboxes = new Map<bigint, Message[]>();

  constructor(count: number, options: RigOptions = {}) {
    const ids = Array.from({ length: count }, (_, at) => BigInt(at + 1));
    this.members = ids.map((id) => new NodeRig(id, ids, options));
  }

  member(id: number): NodeRig {
    const found = this.members[id - 1];
    if (found === undefined) throw new Error(`no member ${id}`);
    return found;
  }

  /** Advances time in small steps, delivering messages and running promise callbacks. */
  async advance(byMs: number): Promise<void> {
    for (let passed = 0; passed < byMs; passed += 10) {
      const awake = this.members.filter(({ id }) => !this.paused.has(id));
      for (const member of awake) member.clock.advance(10);
      this.#deliver();
      for (const member of awake) member.clock.runSoon();
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Makes member `id` the leader, known to all members. */
  async elect(id: number): Promise<void> {
    this.member(id).node.campaign();
    await this.advance(300);
    if (!this.member(id).node.isLeader) throw new Error(`member ${id} does not lead`);
  }

  /** Resumes a paused member. Its clock jumps by `stoodMs`, and `messages` decides the fate of its queued messages. */
  wake(id: number, stoodMs: number, messages: 'kept' | 'lost'): void {
    const member = this.member(id);
    member.clock.nowMs += stoodMs;
    this.paused.delete(member.id);
    if (messages === 'lost') this.#inboxes.delete(member.id);
  }

  #deliver(): void {
    for (const from of this.members) {
      for (const message of from.outbox.splice(0)) {
        if (this.cutOff.has(from.id) || this.cutOff.has(message.to)) continue;
        const inbox = this.#inboxes.get(message.to) ?? [];
        this.#inboxes.set(message.to, inbox);
        // A socket buffers only a limited number of messages.
        if (inbox.length < 1000) inbox.push(message);
      }
    }
    for (const member of this.members) {
      if (this.paused.has(member.id)) continue;
      for (const message of this.#inboxes.get(member.id)?.splice(0) ?? []) member.node.step(message);
    }
  }
}
