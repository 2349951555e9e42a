/**
 * A running member without its clients' listeners: the state on disk, the Raft node over it, and what keeps both going. It is made
 * in steps, each in a file of its own: consensus, services, database, peer-exchange, entry-handler. A step uses what those before it
 * have made. Raft's node and the apply loop come first and are told of the rest when they start.
 */
import type { BackupWriter } from '../backup/writer.ts';
import type { Entry } from '../gen/raftpb.ts';
import type { Raft } from '../raft/raft.ts';
import type { AuthApi } from '../server/api/auth-api.ts';
import type { EntryHandler } from '../server/state/apply-loop.ts';
import type { ClusterApi } from '../server/api/cluster-api.ts';
import type { Compactor } from '../server/state/compactor.ts';
import type { Server, ServerCore } from '../server/core.ts';
import { StallFailover } from '../server/disk/stall-failover.ts';
import type { Flusher } from '../server/state/flusher.ts';
import type { JobRunner } from '../server/job-runner.ts';
import { handOver } from '../server/api/leadership.ts';
import type { LeaseApi } from '../server/api/lease-api.ts';
import { NO_PEERS } from '../server/peers/no-peers.ts';
import type { DatabaseSnapshots } from '../storage/bbolt/database-snapshots.ts';
import type { WatchHub } from '../watch/watch-hub.ts';
import { nodeAuthPlatform, type AuthPlatform } from './auth.ts';
import { backedUpMember } from './backed-up-member.ts';
import { compareOnce, comparedBefore, joinedByLog } from '../bootstrap/compared-data.ts';
import { makeConsensus, type Consensus } from './consensus.ts';
import { makeDatabase, type Database } from './database.ts';
import { makeEntryHandler } from './entry-handler.ts';
import { FollowedVersion } from './followed-version.ts';
import type { MemberDeps } from './member-deps.ts';
import { openMemberState, type MemberState } from '../bootstrap/member-state.ts';
import { makePeerExchange, type PeerExchange } from './peer-exchange.ts';
import { publish } from './publish.ts';
import { electionTicks } from './raft-settings.ts';
import { makeServices, type Services } from './services.ts';

/** Tells that the log waits for room on its disk. Nobody listens while the member is being opened, because it cannot lead yet. */
class FullDisk {
  onFull: (() => void) | undefined;
}

export class LocalMember {
  readonly state: MemberState;
  readonly backup: BackupWriter | undefined;
  readonly #deps: MemberDeps;
  readonly #auth: AuthPlatform;
  readonly #consensus: Consensus;
  readonly #services: Services;
  readonly #database: Database;
  readonly #exchange: PeerExchange;
  readonly #entryHandler: EntryHandler;
  readonly #failover: StallFailover;
  readonly #stopping = new AbortController();

  static async open(deps: MemberDeps): Promise<LocalMember> {
    const { disk } = deps.metrics;
    const auth = deps.auth ?? (await nodeAuthPlatform(deps.config.auth, deps.clock));
    const logDisk = new FullDisk();
    const state = await openMemberState({
      ...deps,
      network: deps.network ?? NO_PEERS,
      logger: deps.logger.child('bootstrap'),
      walMetrics: {
        fsyncSeconds: disk.walFsyncDuration,
        writeSeconds: disk.walWriteDuration,
        writtenBytes: { inc: (by) => disk.walWriteBytes.add(by ?? 1) },
      },
      onDiskFull: () => logDisk.onFull?.(),
    });
    const member = new LocalMember(deps, auth, state);
    // This disk is full, so a member that has room should lead.
    logDisk.onFull = () => void member.handOver();
    try {
      await member.#consensus.transport.listen();
    } catch (error) {
      state.unlock();
      throw error;
    }
    return member;
  }

  private constructor(deps: MemberDeps, auth: AuthPlatform, state: MemberState) {
    const consensus = makeConsensus(deps, state);
    const services = makeServices(deps, auth, state, consensus);
    const database = makeDatabase(deps, state, consensus, services);
    const version = new FollowedVersion(state.cluster, deps, consensus.logCompactor);
    const made = { deps, state, consensus, services, database, version };
    this.#exchange = makePeerExchange(made);
    this.#entryHandler = makeEntryHandler({ ...made, stopping: this.#stopping.signal });
    this.#failover = new StallFailover({
      ...services.server,
      raft: consensus.raft,
      logger: deps.logger.child('disk'),
      isApplyBlocked: () => database.flusher.isFull,
    });
    this.#deps = deps;
    this.#auth = auth;
    this.state = state;
    this.#consensus = consensus;
    this.#services = services;
    this.#database = database;
    const { node, applyLoop } = consensus;
    this.backup = deps.backup?.(backedUpMember(this, node, applyLoop));
    version.changed();
  }

  get server(): Server {
    return this.#services.server;
  }

  get core(): ServerCore {
    return this.server.core;
  }

  get jobs(): JobRunner {
    return this.#services.jobs;
  }

  get hub(): WatchHub {
    return this.#services.hub;
  }

  get clusterApi(): ClusterApi {
    return this.#services.clusterApi;
  }

  get leaseApi(): LeaseApi {
    return this.#services.leaseApi;
  }

  get authApi(): AuthApi {
    return this.#services.authApi;
  }

  get flusher(): Flusher {
    return this.#database.flusher;
  }

  get compactor(): Compactor {
    return this.#database.compactor;
  }

  get snapshots(): DatabaseSnapshots {
    return this.#database.snapshots;
  }

  /** Changed by this member's own parts alone; others only look. */
  get raft(): Raft {
    return this.#consensus.raft;
  }

  /** Replays the log, finds or becomes the leader, publishes itself; resolves when requests can be served. */
  async start(): Promise<void> {
    const { applied, awaited, contacts } = this.state;
    const { config } = this.#deps;
    const { transport, membership, node, applyLoop } = this.#consensus;
    const { background, watchDriver, hub } = this.#services;
    const { service, partners, installer } = this.#exchange;
    applyLoop.start({ ...this.#entryHandler, onEntry: this.#entryObserver() });
    if (awaited !== undefined) membership.meet(contacts);
    transport.start(service);
    // A new member holds nothing yet that could be compared. Others that start just now are answered meanwhile.
    if (config.featureGates.InitialCorruptCheck && applied.index > 0 && awaited === undefined)
      await background.corruption.initialCheck();
    node.start({ ...partners, send: (messages) => partners.send(this.#failover.sendable(messages)) });
    this.server.disk.start();
    this.#consensus.leaderless.start();
    if (awaited !== undefined) installer.begin(awaited);
    // Committed entries of the last run come first: among them, on the first start, who the voters are.
    await new Promise<void>((resolve) => applyLoop.whenApplied(this.state.hardState.commit, resolve));
    this.#beginElection();
    await publish(this.server, config);
    await this.#setFirstVersion();
    this.#compareData();
    background.start();
    this.backup?.start();
    watchDriver.start(hub);
    this.compactor.kick();
  }

  /**
   * In the place of start(), to look at the data: applies what is committed, and takes part in nothing. The entry that brings
   * `throughRevision` is the last one.
   */
  async replay(throughRevision = Infinity): Promise<void> {
    const { node, applyLoop } = this.#consensus;
    const { store, hardState } = this.state;
    const observe = this.#entryObserver();
    const reached = Promise.withResolvers<void>();
    const onEntry = (entry: Entry): void => {
      observe?.(entry);
      if (store.currentRev < throughRevision) return;
      applyLoop.stop();
      reached.resolve();
    };
    applyLoop.start({ ...this.#entryHandler, onEntry });
    node.replay(this.#exchange.partners);
    const isApplied = new Promise<void>((resolve) => {
      applyLoop.whenApplied(hardState.commit, resolve);
    });
    await Promise.race([isApplied, reached.promise]);
  }

  /** Before stopping: another member leads from here on, where one can. */
  handOver(): Promise<void> {
    return handOver(this.server);
  }

  /** Flushes, and closes what was opened. Requests under way must be over. */
  async stop(): Promise<void> {
    const { transport, calls, membership, node, applyLoop, logCompactor } = this.#consensus;
    const { jobs, background, watchDriver, workerHistory } = this.#services;
    const { snapshotDispatch, logFeed, installer } = this.#exchange;
    this.#stopping.abort();
    // First: a lease that nobody can renew any more must not expire while the backup is finished.
    background.stop();
    this.server.disk.stop();
    this.#failover.stop();
    await this.backup?.stop();
    membership.stop();
    this.#consensus.leaderless.stop();
    snapshotDispatch.stop();
    logFeed.stop();
    watchDriver.stop();
    workerHistory?.stop();
    this.core.stop();
    jobs.stop();
    node.stop();
    applyLoop.stop();
    await this.server.readers?.stop();
    await installer.stop();
    calls.close();
    await transport.stop();
    await this.#auth.hasher.stop();
    await new Promise<void>((resolve) => this.flusher.finish(resolve));
    this.flusher.stop();
    logCompactor.stop();
    await new Promise<void>((resolve) => this.state.log.close(() => resolve()));
    this.state.buffer.close();
    this.state.backend.close();
    this.state.unlock();
  }

  #entryObserver(): ((entry: Entry) => void) | undefined {
    const { onEntry } = this.#deps;
    const { backup } = this;
    if (backup === undefined) return onEntry;
    return (entry) => {
      backup.applied(entry);
      onEntry?.(entry);
    };
  }

  /** The only voter need not wait for anybody. */
  #beginElection(): void {
    const { config } = this.#deps;
    const { node } = this.#consensus;
    if (node.isSoleVoter) node.campaign();
    else if (config.initialElectionTickAdvance) node.skipTicks(electionTicks(config) - 2);
  }

  /** Before clients ask. Where others have to be asked, it may take longer and goes on by itself. */
  async #setFirstVersion(): Promise<void> {
    const { background } = this.#services;
    if (this.state.cluster.version === undefined || this.#consensus.node.isSoleVoter) await background.version.decide();
  }

  #compareData(): void {
    const { node, raft } = this.#consensus;
    const { config, platform } = this.#deps;
    const place = { ...config, files: platform.files };
    if (node.isSoleVoter || comparedBefore(place) !== undefined || !joinedByLog(place, this.state.memberId)) return;
    const { signal } = this.#stopping;
    void compareOnce(
      this.server,
      place,
      () => signal.aborted,
      () => raft.neverLead(),
    );
  }
}
