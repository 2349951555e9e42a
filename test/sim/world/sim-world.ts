/** The machines, network, checkers and virtual time of one run. */
import { must } from '#core/base/assert.ts';
import { SeededRandom } from '#core/base/random.ts';
import type { Entry, Message } from '#core/gen/raftpb.ts';
import type { ResponseHeader } from '#core/gen/rpc.ts';
import type { AnnouncerMode } from '#server/raft/announcer.ts';
import { PowerLoss, StaleFile } from '../../support/memory-file-system.ts';
import { checkAbandonedWrites } from '../checks/abandoned-writes.ts';
import { Announcements } from '../checks/announcements.ts';
import { CommittedLog } from '../checks/committed-log.ts';
import { LeaseBook } from '../checks/lease-book.ts';
import { LockBook } from '../checks/lock-book.ts';
import { checkState, Leaders, Monotonic } from '../checks/process-state.ts';
import { RaftLogs } from '../checks/raft-logs.ts';
import type { Member } from '#core/membership/member.ts';
import type { MembershipChange, ReferenceMembership } from '../model/reference-cluster.ts';
import { describeEntry } from '../model/reference-member.ts';
import type { Mutation } from '../mutations.ts';
import type { Fault, Plan } from '../plan.ts';
import { isDamage } from '#core/base/damage.ts';
import { Damage } from './damage.ts';
import { Incidents } from './incidents.ts';
import { Links } from './links.ts';
import { Marks } from './marks.ts';
import { followProposals } from './proposal-paths.ts';
import { Roster } from './roster.ts';
import { Scheduler } from './scheduler.ts';
import { SimNetwork } from './sim-network.ts';
import { type NodeHost, SimNode, type SimProcess } from './sim-node.ts';
import { TimedLoss } from './timed-loss.ts';
import { Trace } from './trace.ts';
import { require, Violation } from './violation.ts';

export interface WorldOptions {
  readonly withText: boolean;
  readonly mutation?: Mutation | undefined;
}

export class SimWorld implements NodeHost {
  readonly plan: Plan;
  readonly scheduler = new Scheduler();
  readonly marks = new Marks();
  readonly trace: Trace;
  readonly mutation: Mutation | undefined;
  readonly network: SimNetwork;
  readonly links: Links;
  /** Every machine that has existed in the run. */
  readonly nodes: SimNode[] = [];
  readonly roster: Roster;
  readonly log: CommittedLog;
  readonly leases: LeaseBook;
  readonly locks = new LockBook();
  readonly raftLogs: RaftLogs;
  readonly announcements = new Announcements(this);
  readonly incidents = new Incidents(this);
  readonly timedLoss = new TimedLoss(this);
  readonly damage = new Damage(this);
  violation: Violation | undefined;
  /** The faults for the next member that receives a snapshot. */
  readonly snapshotFaults: Extract<Fault, { kind: 'powerLossInSnapshot' }>[] = [];
  /** The faults for the next member that starts without data. */
  readonly joinFaults: Extract<Fault, { kind: 'powerLossInJoin' }>[] = [];
  #additions = 0;
  #removals = 0;
  /** The newest revision that any client has seen. */
  seenRevision = 0;
  /** The requests whose outcome their clients never learned. */
  readonly unknownTags: number[] = [];
  #memberIds = new Set<bigint>();
  readonly #monotonic = new Map<SimNode, Monotonic>();
  readonly #random: SeededRandom;
  readonly #leaders = new Leaders();
  /** Entries that a process applied again after a restart. */
  #replayed = 0;

  constructor(plan: Plan, options: WorldOptions) {
    this.plan = plan;
    this.trace = new Trace(options.withText);
    this.mutation = options.mutation;
    const { knobs } = plan;
    const seed = plan.seed + this.scheduleOffset;
    const { networkMs, backlogWeight } = knobs;
    this.network = new SimNetwork(this.scheduler, new SeededRandom(seed + 1), this.marks, networkMs, backlogWeight);
    this.links = new Links(this.scheduler, new SeededRandom(seed + 2), this.marks, networkMs);
    this.log = new CommittedLog(Math.ceil((3 * knobs.electionMs) / 2000));
    this.leases = new LeaseBook(this.log.reference);
    const { cluster } = this.log.reference;
    this.raftLogs = new RaftLogs(cluster);
    this.#random = new SeededRandom(seed + 3);
    this.roster = new Roster(knobs, cluster, (name) => this.#addNode(name));
    for (const name of this.roster.initialMembers()) this.#addNode(name);
  }

  #addNode(name: string): void {
    const { seed, knobs } = this.plan;
    const node = new SimNode(this, name, seed + SEEDS_PER_NODE * (this.nodes.length + 1), knobs);
    this.nodes.push(node);
    this.#monotonic.set(node, new Monotonic());
  }

  get scheduleOffset(): number {
    return (this.plan.schedule ?? 0) * SEEDS_PER_SCHEDULE;
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  line(text: string): void {
    this.trace.line(this.scheduler.nowMs, text);
  }

  sleep(delayMs: number, label: string): Promise<void> {
    return this.scheduler.sleep(delayMs, label);
  }

  /** Checks the header of a response. */
  observe(header: ResponseHeader | undefined): void {
    require(header !== undefined, 'header', () => 'a response without a header');
    const { memberId, revision, raftTerm } = header;
    this.#memberIds.add(memberId);
    require(this.#memberIds.size <= this.nodes.length, 'header', () =>
      `a response from the unknown member ${memberId}`);
    require(raftTerm > 0, 'header', () => 'no term');
    const { reference } = this.log;
    require(revision <= reference.store.revision, 'header', () => `revision ${revision} is in the future`);
    this.seenRevision = Math.max(this.seenRevision, revision);
  }

  /** Call after each event, to detect crashes and check the invariants. */
  afterEvent(): void {
    for (const node of this.nodes) {
      node.afterEvent();
      const { process } = node;
      if (process === undefined || node.divergence !== undefined) continue;
      (this.#monotonic.get(node) as Monotonic).check(process);
      this.#leaders.check(process, this.marks);
      this.raftLogs.afterEvent(process);
      if ((process.member?.jobs.running ?? 0) > 0) this.marks.hit('sliced');
    }
    this.incidents.afterEvent();
  }

  /** An uncaught exception ends the process that was running. It is ignored if that process is already dead. */
  crashed(error: unknown): void {
    // A power loss is handled after the event.
    if (error instanceof PowerLoss) return;
    const machine = this.scheduler.current?.machine;
    const node = this.nodes.find((one) => one.machine === machine);
    // The pending promises of a killed process can settle outside its machine's events.
    if (node === undefined && error instanceof StaleFile) return;
    if (node === undefined) this.failed(Violation.of(error));
    else if (node.process?.alive === true) node.process.crashed(error);
  }

  // ---- NodeHost

  entry(process: SimProcess, entry: Entry): void {
    if (process.node.divergence !== undefined) return;
    try {
      const applied = this.log.add(entry);
      if (applied === undefined) {
        this.#replayed++;
        return;
      }
      const { error } = applied;
      this.line(`${process.name} applies ${describeEntry(entry)}: ${error?.message ?? applied.responseText ?? 'done'}`);
      if (applied.command.kind === 'compaction' && error === undefined) this.marks.hit('compacted');
      if (applied.command.kind === 'leaseCheckpoint') this.marks.hit('leaseCheckpointed');
      if (this.leases.applied(applied, process.node.machine.nowMs)) this.marks.hit('leaseExpired');
      this.roster.applied(applied);
      if (applied.change !== undefined) this.#carryOut(applied.change);
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      this.failed(error);
    }
  }

  snapshotInstalled(process: SimProcess, index: number): void {
    this.line(`${process.name} holds a snapshot up to index ${index}`);
    try {
      checkState(process, this.log.reference);
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      this.failed(error);
    }
  }

  /** A machine starts when it is added to the cluster. A removed one learns of its removal from its peers. */
  #carryOut({ kind, id, peerURLs }: MembershipChange): void {
    if (kind === 'add') {
      const node = this.nodes.find(({ name }) => peerURLs.some((url) => this.roster.nameAt(url) === name));
      const delayMs = this.#random.below(SWITCHED_ON_MS);
      if (node !== undefined) this.scheduler.after(delayMs, `${node.name} is switched on`, () => node.start());
    }
    if (kind !== 'remove') return;
    const node = this.nodes.find(({ process }) => process?.member?.state.memberId === id);
    node?.process?.peers.awaitRemovalNotice();
  }

  opened(process: SimProcess): void {
    const { divergence } = process.node;
    if (divergence === 'recorded') this.failed(new Violation('diverged member starts', process.name));
    if (divergence !== undefined) return;
    this.raftLogs.opened(process);
    this.incidents.opened(process);
    const member = must(process.member, 'opened member');
    checkAbandonedWrites(member, process.clock, this);
    followProposals(member, this.plan, this.#random, this.marks);
  }

  closed(process: SimProcess): void {
    this.raftLogs.closed(process);
    this.leases.processDied(this.nowMs);
  }

  /** The operator asks the member that has applied the most. If none serves, the refusal of the join has its list. */
  reportedMembers(): readonly Member[] {
    const served = this.nodes.flatMap(({ serving }) => serving?.member ?? []);
    const running = this.nodes.flatMap(({ process }) => (process?.alive === true ? (process.member ?? []) : []));
    const [newest] = (served.length > 0 ? served : running)
      // A removed member may not have exited yet.
      .filter(({ state }) => state.cluster.member(state.memberId) !== undefined)
      .sort((a, b) => b.server.applyLoop.appliedIndex - a.server.applyLoop.appliedIndex);
    return newest?.state.cluster.members() ?? [];
  }

  joining(node: SimNode): void {
    const fault = this.joinFaults.shift();
    if (fault === undefined) return;
    this.marks.hit('powerLossInJoin');
    node.powerLossDownMs = fault.downMs;
    node.powerLossAtStart = fault.steps;
  }

  lostLog(node: SimNode): void {
    this.raftLogs.lost(node);
  }

  /**
   * Whether the cluster must survive the loss of this machine's data. With `asFounder`, it returns with its bootstrap
   * flags.
   */
  survivesLossOf(node: SimNode, asFounder = false): boolean {
    const self = this.#losable(node);
    if (self === undefined) return false;
    if (this.#mayAddToUnguardedPair(this.#additions)) return false;
    if (asFounder && !this.raftLogs.allHaveBeenLed(self.id)) return false;
    return this.raftLogs.survivesLossOf(self, this.log.reference.index);
  }

  /** Whether the cluster must stay safe after the loss of this machine's data, although it may need an operator. */
  isSafeToLose(node: SimNode): boolean {
    const self = this.#losable(node);
    return self !== undefined && this.raftLogs.isCommittedWithout(self.id);
  }

  /** Whether a cluster that does not serve is within the documented limits. */
  get mayAwaitOperator(): boolean {
    return this.timedLoss.mayAwaitOperator || this.#isSurvivorBeingRemoved;
  }

  /**
   * One of two voters lacks its data, and the other's log removes the other. survivesLossOf() cannot foresee that: a
   * forwarded removal may reach the leader long after the call and its member have ended.
   */
  get #isSurvivorBeingRemoved(): boolean {
    const voters = this.log.reference.cluster.votersAt(Infinity);
    const impaired = this.nodes.filter(({ isImpaired }) => isImpaired).map((node) => this.#memberOn(node)?.id);
    const survivors = voters.filter((id) => !impaired.includes(id));
    return voters.length === 2 && survivors.length === 1 && survivors.every((id) => this.raftLogs.holdsOwnRemoval(id));
  }

  #memberOn({ name }: SimNode): ReferenceMembership | undefined {
    const { members } = this.log.reference.cluster;
    return members.find(({ peerURLs }) => peerURLs.some((url) => this.roster.nameAt(url) === name));
  }

  /** The machine's member, if its loss would be detectable and the only one. */
  #losable(node: SimNode): ReferenceMembership | undefined {
    if (this.nodes.some(({ isImpaired }) => isImpaired)) return undefined;
    const self = this.#memberOn(node);
    // To its peers, an initial member without client URLs has never run.
    return self?.clientURLs.length === 0 && this.roster.isInitialMember(node.name) ? undefined : self;
  }

  /**
   * With two members, one might log a member addition while the other lacks its data. The emptied member cannot
   * distinguish that from an addition that was committed earlier. The server refuses it by default
   * (strict-reconfig-check), and without that check an operator should not request it.
   */
  get isUnsafeToAdd(): boolean {
    return this.nodes.some((node) => node.isImpaired) && this.#mayAddToUnguardedPair(this.#additions + 1);
  }

  /** Awaits a request that may add a voter. It may enter the log at any time until it ends. */
  async whileAdding<T>(request: Promise<T>): Promise<T> {
    this.#additions++;
    try {
      return await request;
    } finally {
      this.#additions--;
    }
  }

  /** Awaits a request that may remove a voter, and so leave a pair. */
  async whileRemoving<T>(request: Promise<T>): Promise<T> {
    this.#removals++;
    try {
      return await request;
    } finally {
      this.#removals--;
    }
  }

  /** The pending removals, or the first of the pending `additions`, may form that pair. */
  #mayAddToUnguardedPair(additions: number): boolean {
    if (additions === 0 || this.plan.knobs.strictReconfig === true) return false;
    const voters = this.log.reference.cluster.votersAt(Infinity).length;
    return voters + additions > 2 && voters - this.#removals <= 2;
  }

  snapshotArrives(node: SimNode): void {
    const fault = this.snapshotFaults.shift();
    if (fault === undefined) return;
    const { files } = node.disk;
    this.marks.hit('powerLossInSnapshot');
    node.powerLossDownMs = fault.downMs;
    if (fault.atStart) node.powerLossAtStart = fault.steps;
    else files.faults.powerLossAtStep = files.steps + fault.steps;
  }

  sent(process: SimProcess, message: Message): void {
    if (process.node.divergence === undefined) this.raftLogs.sent(process, message);
    else this.incidents.sentByDiverged(process, message);
    this.timedLoss.sent(process.node, message);
    if (process.node.divergence === undefined) this.announcements.sent(process, message);
  }

  announcerModeOf(node: SimNode): AnnouncerMode {
    const { announcerMode = 'never', earlierRelease } = this.plan.knobs;
    return this.nodes.indexOf(node) === earlierRelease ? 'never' : announcerMode;
  }

  mayReach(node: SimNode, message: Message): boolean {
    return this.incidents.mayReach(node, message);
  }

  started(process: SimProcess): void {
    if (process.node.divergence !== undefined) return;
    this.line(`${process.name} serves`);
    if (this.#replayed > 0) this.marks.hit('replayed');
    this.#replayed = 0;
    const { reference } = this.log;
    if (!process.name.endsWith('.1') && reference.leasesAt(reference.index).length > 0) {
      this.marks.hit('leaseKeptOverRestart');
    }
    try {
      if (this.nodes.length === 1) this.#checkOnlyMember(process);
      checkState(process, reference);
    } catch (error) {
      if (process.node.wasDamaged && isDamage(error)) return;
      if (!(error instanceof Violation)) throw error;
      this.failed(error);
    }
  }

  /** A sole member must be the leader, and must have applied every entry that was ever applied. */
  #checkOnlyMember({ name, member }: SimProcess): void {
    const { applyLoop, node } = (member as NonNullable<typeof member>).server;
    const { appliedIndex, appliedTerm } = applyLoop;
    const { index } = this.log.reference;
    require(appliedIndex === index, 'acknowledged entries lost', () => {
      return `${name} serves at index ${appliedIndex}, the log ended at ${index}`;
    });
    // The commit index of the log's tail is known only after an entry of the current term is applied.
    require(appliedTerm === node.term, 'serves too soon', () => `${name} is at term ${appliedTerm} of ${node.term}`);
  }

  failed(violation: Violation): void {
    if (this.violation !== undefined) return;
    this.violation = violation;
    this.line(`VIOLATION ${violation.message}`);
  }
}

/** Far enough apart that no two nodes share a sequence. */
const SEEDS_PER_NODE = 1000;
const SEEDS_PER_SCHEDULE = 1_000_003;
/** A new machine starts within this time after it is added as a member. */
const SWITCHED_ON_MS = 300;
