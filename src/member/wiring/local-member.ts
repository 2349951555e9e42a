/**
 * A running member without its client listeners: its state on disk, its Raft node and its background work.
 *
 * It is built in five steps, each in its own file: consensus, services, database, peer-exchange and entry-handler. Each
 * step uses the results of the earlier ones. The Raft node and the apply loop are built first, and receive their later
 * dependencies when they start.
 */
import { ifReadable } from '#core/base/read-failure.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { retryReads } from '../bootstrap/repair/read-retry.ts';
import type { BackupWriter } from '#adapters/backup/writer.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { AuthApi } from '#server/api/auth-api.ts';
import type { EntryHandler } from '#server/state/apply-loop.ts';
import type { ClusterApi } from '#server/api/cluster-api.ts';
import type { Compactor } from '#server/state/compactor.ts';
import type { Server, ServerCore } from '#server/core.ts';
import type { SlowDiskDetector } from '#server/disk/slow-disk-detector.ts';
import { StallFailover } from '#server/disk/stall-failover.ts';
import type { Flusher } from '#server/state/flusher.ts';
import type { Integrity } from '#server/integrity/integrity.ts';
import { statusOf, type MemberStatus } from '#server/status.ts';
import type { JobRunner } from '#server/job-runner.ts';
import { handOver } from '#server/api/leadership.ts';
import type { LeaseApi } from '#server/api/lease-api.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { Scope } from '#server/scope.ts';
import type { DatabaseSnapshots } from '#adapters/storage/bbolt/database-snapshots.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import { nodeAuthPlatform, type AuthPlatform } from './auth.ts';
import { backedUpMember } from './backed-up-member.ts';
import { compareOnce, isKnownWhole, joinedByLog } from '../bootstrap/compared-data.ts';
import { makeConsensus, type Consensus } from './consensus.ts';
import { makeDatabase, type Database } from './database.ts';
import { makeEntryHandler } from './entry-handler.ts';
import { FollowedVersion } from './followed-version.ts';
import { makeIntegrity } from './integrity.ts';
import type { MemberDeps } from './member-deps.ts';
import type { MemberState, StateDeps } from '../bootstrap/member-state.ts';
import { openMemberState } from '../bootstrap/start.ts';
import { makePeerExchange, type PeerExchange } from './peer-exchange.ts';
import { publish } from './publish.ts';
import { electionTicks } from './raft-settings.ts';
import { makeServices, type Services } from './services.ts';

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
  readonly #stopping = new AbortController();

  static async open(deps: MemberDeps): Promise<LocalMember> {
    const { disk } = deps.metrics;
    const auth = deps.auth ?? (await nodeAuthPlatform(deps.config.auth, deps.clock));
    const logDisk = new FullDisk();
    const stateDeps: StateDeps = {
      ...deps,
      scope: new Scope(),
      network: deps.network ?? NO_PEERS,
      logger: deps.logger.child('bootstrap'),
      walMetrics: {
        fsyncSeconds: disk.walFsyncDuration,
        writeSeconds: disk.walWriteDuration,
        writtenBytes: { inc: (by) => disk.walWriteBytes.add(by ?? 1) },
      },
      onDiskFull: () => logDisk.onFull?.(),
    };
    const directory = new DataDirectory(deps.platform.files, deps.config);
    const state = await retryReads({ ...stateDeps, directory }, (isOverdue) =>
      openMemberState({ ...stateDeps, isOverdue }),
    );
    const member = new LocalMember(deps, auth, state);
    // This disk is full, so a member with free space should lead.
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
    const integrity = makeIntegrity({ deps, state, consensus, services }, () => this.status());
    const database = makeDatabase({ deps, state, consensus, services }, integrity);
    const version = new FollowedVersion(state.cluster, deps, consensus.logCompactor);
    const made = { deps, state, consensus, services, database, version, integrity };
    this.integrity = integrity;
    this.#exchange = makePeerExchange(made, () => this.status());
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
    this.backup = deps.backup?.(backedUpMember(this, consensus));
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

  /** Replays the log, waits for a leader and publishes this member. Resolves when requests can be served. */
  async start(): Promise<void> {
    const { applied, awaited, contacts } = this.state;
    const { config } = this.#deps;
    const { transport, membership, node, applyLoop } = this.#consensus;
    const { background, watchDriver, hub } = this.#services;
    const { service, partners, installer } = this.#exchange;
    applyLoop.start({ ...this.#entryHandler, onEntry: this.#entryObserver() });
    if (awaited !== undefined) membership.meet(contacts);
    transport.start(service);
    // A new member has no data to compare. The transport is already up, so peers that are starting too get their
    // responses.
    if (config.featureGates.InitialCorruptCheck && applied.index > 0 && awaited === undefined)
      await background.corruption.initialCheck();
    node.start({ ...partners, send: (messages) => partners.send(this.#failover.sendable(messages)) });
    this.server.disk.start();
    this.#consensus.leaderless.start();
    this.integrity.start();
    if (awaited !== undefined) installer.begin(awaited);
    // Apply the committed entries first. On the first start, they define the voters.
    await new Promise<void>((resolve) => applyLoop.whenApplied(this.state.hardState.commit, resolve));
    this.#beginElection();
    await publish(this.server, config);
    await this.#setFirstVersion();
    this.#compareData();
    this.integrity.agreement.start();
    background.start();
    this.backup?.start();
    watchDriver.start(hub);
    this.compactor.kick();
  }

  /**
   * An alternative to start() for offline inspection: applies the committed entries without joining the cluster. Stops
   * after the entry that reaches `throughRevision`.
   */
  async replay(throughRevision = Infinity): Promise<void> {
    const { node, applyLoop } = this.#consensus;
    const { store, hardState } = this.state;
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
    const isApplied = new Promise<void>((resolve) => {
      applyLoop.whenApplied(hardState.commit, resolve);
    });
    await Promise.race([isApplied, reached.promise]);
  }

  /** Transfers leadership to another member if possible. Call before stop(). */
  handOver(): Promise<void> {
    return handOver(this.server);
  }

  /** Flushes and closes everything. All requests must have finished. */
  async stop(): Promise<void> {
    const { transport, calls, membership, node, applyLoop, logCompactor } = this.#consensus;
    const { jobs, background, watchDriver, workerHistory } = this.#services;
    const { snapshotDispatch, logFeed, installer } = this.#exchange;
    this.#stopping.abort();
    // First, so that leases, which clients can no longer renew, do not expire while the backup finishes.
    background.stop();
    this.server.disk.stop();
    this.#failover.stop();
    const verified = this.integrity.stop();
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
    await this.server.storage?.stop();
    await verified;
    await installer.stop();
    calls.close();
    await transport.stop();
    await this.#auth.hasher.stop();
    await new Promise<void>((resolve) => this.flusher.finish(resolve));
    this.flusher.stop();
    logCompactor.stop();
    await new Promise<void>((resolve) => this.state.log.close(() => resolve()));
    this.integrity.beforeClose();
    this.state.buffer.close();
    this.state.backend.close();
    this.state.unlock();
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
    const { signal } = this.#stopping;
    void compareOnce(
      this.server,
      directory,
      () => signal.aborted,
      () => raft.neverLead(),
    );
  }
}
