/**
 * A running member without its client listeners: its state on disk, its Raft node and its background work.
 *
 * It is built in five steps, each in its own file: consensus, services, database, peer-exchange and entry-handler. Each
 * step uses the results of the earlier ones. The Raft node and the apply loop are built first, and receive their later
 * dependencies when they start.
 *
 * Building starts nothing. The member's scope owns all components, and closes them after a failed start as after a stop.
 */
import { ifReadable } from '#core/base/read-failure.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { retryReads } from '../bootstrap/repair/read-retry.ts';
import type { BackupWriter } from '#adapters/backup/writer.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { TimeBudget } from '#core/ports/time-budget.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { AuthApi } from '#server/api/auth-api.ts';
import type { EntryHandler } from '#server/state/apply-loop.ts';
import type { ClusterApi } from '#server/api/cluster-api.ts';
import type { Compactor } from '#server/state/compactor.ts';
import type { Server, ServerCore } from '#server/core.ts';
import type { SlowDiskDetector } from '#server/disk/slow-disk-detector.ts';
import { withdrawOnDeletedWal } from '#server/disk/deleted-wal.ts';
import { StallFailover } from '#server/disk/stall-failover.ts';
import type { BacklogHold } from '#server/state/backlog-hold.ts';
import type { Flusher } from '#server/state/flusher.ts';
import type { WalTrimmer } from '#server/state/wal-trimmer.ts';
import type { Integrity } from '#server/integrity/integrity.ts';
import { statusOf, type MemberStatus } from '#server/status.ts';
import type { JobRunner } from '#server/job-runner.ts';
import { handOver } from '#server/api/leadership.ts';
import type { LeaseApi } from '#server/api/lease-api.ts';
import type { MaintenanceApi } from '#server/api/maintenance-api.ts';
import { Scope } from '#server/scope.ts';
import { abortable } from '#server/sleep.ts';
import type { DatabaseSnapshots } from '#adapters/storage/bbolt/database-snapshots.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import { nodeAuthPlatform, type AuthPlatform } from './auth.ts';
import { backedUpMember } from './backed-up-member.ts';
import { compareOnce, isKnownWhole, joinedByLog } from '../bootstrap/compared-data.ts';
import { makeConsensus, type Consensus } from './consensus.ts';
import { autoDefragment, makeBacklogHold, makeDatabase, makeWalTrimmer, type Database } from './database.ts';
import { makeEntryHandler } from './entry-handler.ts';
import { FollowedVersion } from './followed-version.ts';
import { makeIntegrity } from './integrity.ts';
import type { MemberDeps } from './member-deps.ts';
import { memoryOf, type MemberState, type StateDeps } from '../bootstrap/member-state.ts';
import { openMemberState } from '../bootstrap/start.ts';
import { makePeerExchange, type PeerExchange } from './peer-exchange.ts';
import { publish } from './publish.ts';
import { electionTicks } from './raft-settings.ts';
import { enableAuthentication, hasOpenPeerPort } from './root-password.ts';
import { makeServices, type Services } from './services.ts';
import { stateDepsOf } from './state-deps.ts';

/**
 * Signals that the WAL is waiting for disk space. It has no listener while the member is opening, because the member
 * cannot lead yet.
 */
class FullDisk {
  onFull: (() => void) | undefined;
}

export class LocalMember {
  readonly state: MemberState;
  readonly backup: BackupWriter | undefined;
  readonly integrity: Integrity;
  readonly #deps: MemberDeps;
  readonly #auth: AuthPlatform;
  readonly #consensus: Consensus;
  readonly #services: Services;
  readonly #database: Database;
  readonly #exchange: PeerExchange;
  readonly #entryHandler: EntryHandler;
  readonly #failover: StallFailover;
  readonly #walTrimmer: WalTrimmer | undefined;
  readonly #backlogHold: BacklogHold | undefined;
  readonly #scope: Scope;
  /** Only stop() sets it. A failed start must not erase the record of earlier abnormal exits. */
  #isStopRequested = false;

  /** If it rejects, nothing is left open. */
  static open(deps: MemberDeps): Promise<LocalMember> {
    const scope = deps.scope?.child() ?? new Scope();
    return scope.closeOnFailure(async () => {
      const auth = deps.auth ?? (await nodeAuthPlatform(deps.config.auth, deps.clock));
      const logDisk = new FullDisk();
      const state = await openState(stateDepsOf(deps, scope, () => logDisk.onFull?.()));
      const member = new LocalMember(deps, auth, state, scope);
      // This disk is full, so a member with free space should lead.
      logDisk.onFull = () => void member.handOver();
      await member.#consensus.transport.listen();
      return member;
    });
  }

  private constructor(deps: MemberDeps, auth: AuthPlatform, state: MemberState, scope: Scope) {
    const consensus = makeConsensus(deps, state);
    const services = makeServices(deps, auth, state, consensus);
    const integrity = makeIntegrity({ deps, state, consensus, services }, () => this.status());
    const database = makeDatabase({ deps, state, consensus, services }, integrity);
    const version = new FollowedVersion(state.cluster, deps, consensus.logCompactor);
    const made = { deps, state, consensus, services, database, version, integrity };
    this.integrity = integrity;
    this.#exchange = makePeerExchange(made, () => this.status());
    this.#entryHandler = makeEntryHandler(made, scope.signal);
    withdrawOnDeletedWal(services.server);
    this.#failover = makeFailover(deps, services.server, consensus.raft, database.flusher);
    this.#scope = scope;
    this.#deps = deps;
    this.#auth = auth;
    this.state = state;
    this.#consensus = consensus;
    this.#services = services;
    this.#database = database;
    this.backup = deps.backup?.(backedUpMember(this, consensus, memoryOf(deps.platform).backupBufferBytes));
    this.#walTrimmer = makeWalTrimmer(made, database.flusher, this.backup);
    this.#backlogHold = makeBacklogHold(made, this.backup);
    this.#ownComponents();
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

  get time(): TimeBudget {
    return this.#consensus.time;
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

  get maintenance(): MaintenanceApi {
    return this.#database.maintenance;
  }

  get slowDisk(): SlowDiskDetector {
    return this.#consensus.slowDisk;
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

  /** For inspection only. Only the member's own components may change it. */
  get raft(): Raft {
    return this.#consensus.raft;
  }

  status(): MemberStatus {
    const { node, disk } = this.server;
    return statusOf({ raft: this.raft, node, disk, admission: this.#exchange.admission, integrity: this.integrity });
  }

  /**
   * Replays the log, waits for a leader and publishes this member. Resolves when requests can be served. Rejects if the
   * scope is aborted before then.
   */
  async start(): Promise<void> {
    const { applied, awaited, contacts } = this.state;
    const { config } = this.#deps;
    const { transport, membership, node, applyLoop } = this.#consensus;
    const { background, watchDriver, hub } = this.#services;
    const { service, partners, installer } = this.#exchange;
    const { signal } = this.#scope;
    signal.throwIfAborted();
    this.#backlogHold?.start();
    applyLoop.start({ ...this.#entryHandler, onEntry: this.#entryObserver() });
    if (awaited !== undefined) membership.meet(contacts);
    transport.start(service);
    // A new member has no data to compare. The transport is already up, so peers that are starting too get their
    // responses.
    if (config.featureGates.InitialCorruptCheck && applied.index > 0 && awaited === undefined)
      await abortable(background.corruption.initialCheck(), signal);
    node.start({ ...partners, send: (messages) => partners.send(this.#failover.sendable(messages)) });
    this.server.disk.start();
    this.#walTrimmer?.start();
    this.#consensus.leaderless.start();
    this.#consensus.voteFloorCheck.start();
    this.integrity.start();
    if (awaited !== undefined) installer.begin(awaited);
    // Apply the committed entries first. On the first start, they define the voters.
    await this.#whenLogApplied();
    this.#beginElection();
    await abortable(publish(this.server, config, signal), signal);
    await abortable(this.#setFirstVersion(), signal);
    this.#compareData();
    this.integrity.agreement.start();
    background.start(autoDefragment(this.#deps, this.maintenance));
    this.backup?.start();
    watchDriver.start(hub);
    this.compactor.start();
  }

  /** Call after start(), and before clients are served. */
  requireAuthentication(rootPasswordFile: string): Promise<void> {
    const { signal } = this.#scope;
    if (hasOpenPeerPort(this.#deps.config))
      this.server.logger.warn('the peer port bypasses authentication: require peer certificates, or firewall it');
    return abortable(enableAuthentication(this.server, this.#auth.hasher, rootPasswordFile, signal), signal);
  }

  /**
   * An alternative to start() for offline inspection: applies the committed entries without joining the cluster. Stops
   * after the entry that reaches `throughRevision`.
   */
  async replay(throughRevision = Infinity): Promise<void> {
    const { node, applyLoop } = this.#consensus;
    const { store } = this.state;
    const observe = this.#entryObserver();
    const reached = Promise.withResolvers<void>();
    const onEntry = (entry: Entry): void => {
      observe(entry);
      if (store.currentRev < throughRevision) return;
      applyLoop.stop();
      reached.resolve();
    };
    applyLoop.start({ ...this.#entryHandler, onEntry });
    node.replay(this.#exchange.partners);
    await Promise.race([this.#whenLogApplied(), reached.promise]);
  }

  /** Transfers leadership to another member if possible. Call before stop(). */
  handOver(): Promise<void> {
    return handOver(this.server);
  }

  /** Flushes and closes everything, and records a clean stop. All requests must have finished. */
  stop(): Promise<void> {
    this.#isStopRequested = true;
    return this.#scope.close();
  }

  /** Lists the components from the disk upwards. The scope closes them in reverse order, so read this from the end. */
  #ownComponents(): void {
    const scope = this.#scope;
    const { server, backup, flusher, integrity } = this;
    const { transport, calls, membership, node, applyLoop, logCompactor, leaderless, voteFloorCheck } = this.#consensus;
    const { jobs, background, watchDriver, workerHistory } = this.#services;
    const { snapshotDispatch, logFeed, installer } = this.#exchange;
    let verified: Promise<void> | undefined;

    // The start has registered the lock, the database and the WAL, so they close last.
    const { onClose, runMark } = this.state;
    onClose({
      afterWal: () => integrity.beforeClose(),
      afterDatabase: () => (this.#isStopRequested ? runMark.end() : runMark.undo()),
    });

    // The final flush needs the WAL. It comes after everything that writes to the buffer, or holds the flusher.
    scope.own(logCompactor, flusher);
    scope.defer(() => new Promise<void>((resolve) => flusher.finish(resolve)));

    // Connections and threads. They end before the files that they use are closed.
    scope.own(this.#auth.hasher, transport, calls, installer);
    scope.defer(() => verified);
    scope.own(server.storage, server.readers, server.rangeGate);

    // These stop within one synchronous step.
    scope.own(applyLoop, node, jobs, server.core);
    scope.own(workerHistory, watchDriver, logFeed, snapshotDispatch, leaderless, voteFloorCheck, membership);

    // The backup's last upload needs Raft and the WAL. It may take 20 seconds, which a failed start does not wait for.
    scope.defer(() => (this.#isStopRequested ? backup?.stop() : backup?.abort()));

    // These stop first. Leases, which clients can no longer renew, must not expire while the backup finishes.
    scope.defer(() => void (verified = integrity.stop()));
    scope.own(
      this.#failover,
      server.disk,
      background,
      this.#walTrimmer,
      this.#backlogHold,
      this.#database.snapshotSpace,
    );
  }

  /** Resolves when the entries that were committed before the start are applied. */
  #whenLogApplied(): Promise<void> {
    const { applyLoop } = this.#consensus;
    const applied = new Promise<void>((resolve) => applyLoop.whenApplied(this.state.hardState.commit, resolve));
    return abortable(applied, this.#scope.signal);
  }

  #entryObserver(): (entry: Entry) => void {
    const { onEntry } = this.#deps;
    const { backup } = this;
    const { digests } = this.integrity;
    return (entry) => {
      digests.applied(entry.index);
      backup?.applied(entry);
      onEntry?.(entry);
    };
  }

  /** A sole voter campaigns at once. Other members may shorten their first election timeout. */
  #beginElection(): void {
    const { config } = this.#deps;
    const { node } = this.#consensus;
    if (node.isSoleVoter) node.campaign();
    else if (config.initialElectionTickAdvance) node.skipTicks(electionTicks(config) - 2);
  }

  /**
   * Decides the cluster version before clients are served, if it is unset or no peer has to be asked. Otherwise the
   * background task does.
   */
  async #setFirstVersion(): Promise<void> {
    const { background } = this.#services;
    if (this.state.cluster.version === undefined || this.#consensus.node.isSoleVoter) await background.version.decide();
  }

  #compareData(): void {
    const { node, raft } = this.#consensus;
    const { directory, hardState, cluster } = this.state;
    if (node.isSoleVoter || this.state.markers.compared !== undefined) return;
    if (ifReadable(() => joinedByLog(directory, this.state.memberId)) === false) return;
    if (isKnownWhole(hardState.term === 0, cluster.version)) return directory.write('compared', 'whole');
    void compareOnce(this.server, directory, this.#scope.signal, () => raft.neverLead('lacks-data')).catch(
      this.#deps.onUncaught,
    );
  }
}

function openState(deps: StateDeps): Promise<MemberState> {
  const { scope, config, platform, clock, logger } = deps;
  const directory = new DataDirectory(platform.files, config);
  return retryReads({ scope, config, clock, logger, directory }, (isOverdue) =>
    openMemberState({ ...deps, isOverdue }),
  );
}

function makeFailover(deps: MemberDeps, server: Server, raft: Raft, flusher: Flusher): StallFailover {
  const { memberId, core, node, cluster, transport, proposals, disk, limits, clock } = server;
  const logger = deps.logger.child('disk');
  const isApplyBlocked = (): boolean => flusher.isFull;
  return new StallFailover({
    memberId,
    core,
    node,
    raft,
    cluster,
    transport,
    proposals,
    disk,
    limits,
    clock,
    logger,
    isApplyBlocked,
  });
}
