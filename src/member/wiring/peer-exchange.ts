/** Step 4 of building a member: the exchange of Raft messages and snapshots with its peers. */
import { must } from '#core/base/assert.ts';
import { diskStalled, walDeleted } from '#core/base/etcd-error.ts';
import type { SnapshotMetadata } from '#core/gen/raftpb.ts';
import type { RaftNodePartners } from '#server/raft/raft-node.ts';
import { HistoryGuard } from '#server/peers/history-guard.ts';
import { LogFeed } from '#server/peers/log-feed.ts';
import { PeerService, type PeerServiceDeps } from '#server/peers/peer-service.ts';
import { SnapshotDispatch } from '#server/peers/snapshot-dispatch.ts';
import { StreamQueries } from '#server/peers/stream-queries.ts';
import { appliedNow, type Consensus } from './consensus.ts';
import type { Database } from './database.ts';
import { DatabaseImages } from '../snapshot/database-images.ts';
import type { FollowedVersion } from './followed-version.ts';
import type { Integrity } from '#server/integrity/integrity.ts';
import { isCatchingUp, type MemberStatus } from '#server/status.ts';
import { checkIdentity } from '../migrate/foreign-data.ts';
import { handleConflict } from '../bootstrap/history-conflict.ts';
import { commitIncoming, discardIncoming, incomingMembers, storeIncoming } from '../snapshot/incoming-snapshot.ts';
import type { MemberDeps } from './member-deps.ts';
import { importTools, memoryOf, type MemberState } from '../bootstrap/member-state.ts';
import { ProposalTimeouts } from '#server/raft/proposal-timeouts.ts';
import type { Services } from './services.ts';
import { reloadStateMachines } from '#server/state/state-machines.ts';
import { SnapshotInstaller } from '../snapshot/install.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { PeerAdmission, type PeerAdmissionDeps } from '#server/peers/peer-admission.ts';
import { membersAfter } from '#server/raft/forced-cluster.ts';
import { membersIn } from '#server/raft/members-in-log.ts';

export interface PeerExchange {
  /** Handles the requests of peers. */
  readonly service: PeerService;
  /** undefined if this member need not check its peers. */
  readonly admission: PeerAdmission | undefined;
  readonly partners: RaftNodePartners;
  readonly logFeed: LogFeed;
  readonly snapshotDispatch: SnapshotDispatch;
  readonly installer: SnapshotInstaller;
}

export interface PeerExchangeDeps {
  readonly deps: MemberDeps;
  readonly state: MemberState;
  readonly consensus: Consensus;
  readonly services: Services;
  readonly database: Database;
  readonly version: FollowedVersion;
  readonly integrity: Integrity;
}

export function makePeerExchange(made: PeerExchangeDeps, status: () => MemberStatus): PeerExchange {
  const { deps, state, consensus, services, database, integrity } = made;
  const { config, clock, logger, onFatal } = deps;
  const { memberId, cluster, lessor, store, backend } = state;
  const { transport, calls, raft, node, applyLoop, membership } = consensus;
  const { jobs, server, clusterApi, leaseApi } = services;
  const { flusher, snapshotSpace: space } = database;
  const streams = new StreamQueries({ memberId, runId: Math.floor(clock.wallMs()), transport });
  const admission = peerAdmission(state, {
    appliedIndex: () => raft.appliedIndex,
    members: () => cluster.members(),
    hash: () => jobs.run(store.hashKvJob(0)),
    calls,
    streams,
    laterUrls: (id) => transport.remoteUrls(id),
    deliver: (message) => node.step(message),
    onFatal: (error) => onFatal('cannot take part in the cluster', error),
    clock,
    logger: logger.child('peer-admission'),
  });
  const logFeed = makeLogFeed(made);
  const snapshotDispatch = new SnapshotDispatch({
    memberId,
    feed: logFeed,
    snapshots: database.snapshots,
    log: consensus.logBarrier,
    images: new DatabaseImages({ backend, flusher, clock, space, verify: () => integrity.scrubber.verifyNow() }),
    metadata: () => appliedNow(consensus),
    cluster,
    transport,
    calls,
    clock,
    logger: logger.child('snapshot'),
    failed: (id) => node.reportSnapshot(id, false),
  });
  const timeouts = new ProposalTimeouts({ memberId, electionMs: config.electionMs, cluster, transport, node });
  const nodeLogger = logger.child('raft');
  const partners: RaftNodePartners = {
    applyLoop,
    send: (messages) => transport.send(admission?.sendable(messages) ?? messages),
    sendSnapshot: (message) => snapshotDispatch.send(message),
    onSoftState: ({ leader, role }) => {
      nodeLogger.info('raft state changed', { role, leader: leader.toString(16), term: raft.term });
      if (role === 'leader') return;
      lessor.demote();
      logFeed.stop();
    },
    timeoutError: (startMs) => timeouts.errorFor(startMs),
  };
  const installer = makeSnapshotInstaller(made);
  const service = new PeerService({
    server,
    cluster: clusterApi,
    leases: leaseApi,
    peerAdmission: admission,
    streams,
    historyGuard: makeHistoryGuard(made, status),
    voteFloorCheck: consensus.voteFloorCheck,
    isRemoved: (id) => consensus.membership.isRemoved(id),
    onNote: (note) => integrity.receive(note, (to) => snapshotDispatch.supply(to)),
    conditions: () => integrity.peerConditions,
    wantedIndexMin: () => integrity.wantedIndexMin,
    imageForm: backend.imageForm,
    storeSnapshot: snapshotStore(made, installer),
    onRemoved: () => membership.leave(),
  });
  return { service, admission, partners, logFeed, snapshotDispatch, installer };
}

function makeLogFeed({ deps, state, consensus }: PeerExchangeDeps): LogFeed {
  return new LogFeed({
    catchupEntries: deps.config.snapshotCatchupEntries,
    memory: memoryOf(deps.platform),
    node: consensus.node,
    log: state.log,
    transport: consensus.transport,
    memberId: state.memberId,
    clock: deps.clock,
    logger: deps.logger.child('replication'),
  });
}

function makeHistoryGuard({ deps, state, consensus }: PeerExchangeDeps, status: () => MemberStatus): HistoryGuard {
  const { clock, onFatal } = deps;
  const { memberId, clusterId, cluster, hardState } = state;
  const { raft, node, transport, calls } = consensus;
  const logger = deps.logger.child('history-guard');
  return new HistoryGuard({
    memberId,
    clusterId,
    cluster,
    node,
    transport,
    calls,
    isReplaying: () => raft.appliedIndex < hardState.commit && !raft.awaitsSnapshot,
    isCatchingUp: () => isCatchingUp(status()),
    onConflict: (conflict) => {
      const error = handleConflict({ directory: state.directory, self: state, logger }, conflict);
      if (error !== undefined) onFatal('stopping: this member has diverged from its cluster', error);
    },
    clock,
    logger,
  });
}

/** The peer service's callback that stores a snapshot from the leader. */
function snapshotStore(
  { deps, state, consensus, services, integrity }: PeerExchangeDeps,
  installer: SnapshotInstaller,
): PeerServiceDeps['storeSnapshot'] {
  const { files } = deps.platform;
  const { databaseDir } = state;
  const { open } = importTools(deps.platform);
  return async (metadata, database, isImage, sender) => {
    // Storing it would block the main thread.
    if (services.server.disk.isStalled) throw diskStalled();
    if (services.server.disk.isWalDeleted) throw walDeleted();
    integrity.beforeSnapshot();
    const openImage = isImage ? open : undefined;
    await storeIncoming(files, databaseDir, metadata, database, { openImage, measures: deps });
    const discard = (): void => discardIncoming(files, databaseDir, metadata);
    try {
      // Read while a failure can still refuse the snapshot. Once the log begins at it, no leader sends it again.
      const members = incomingMembers({ files, dir: databaseDir, open }, metadata);
      return {
        commit: () => {
          integrity.beforeSnapshotCommit(sender);
          commitIncoming(files, databaseDir, metadata);
        },
        discard,
        install: () => {
          consensus.membership.meet(members);
          integrity.snapshotStored();
          installer.begin(metadata);
          // Last, because it removes a file and can fail.
          consensus.rejoining.look();
        },
      };
    } catch (error) {
      discard();
      throw error;
    }
  };
}

function makeSnapshotInstaller(made: PeerExchangeDeps): SnapshotInstaller {
  const { deps, state, consensus, database } = made;
  const { platform, clock, logger, onFatal } = deps;
  const { backend, log, databaseDir } = state;
  const { node, applyLoop } = consensus;
  const { flusher, compactor } = database;
  const { open, importDatabase } = importTools(platform);
  return new SnapshotInstaller({
    files: platform.files,
    dir: databaseDir,
    open,
    importDatabase,
    backend,
    log,
    node,
    applyLoop,
    flusher,
    compactor,
    clock,
    logger: logger.child('snapshot'),
    onReplaced: (metadata) => reloadFromSnapshot(made, metadata),
    onError: (error) => onFatal('failed to take over a snapshot from the leader', error),
  });
}

/**
 * Reloads all in-memory state after a leader's snapshot has replaced the backend. It is synchronous, so that no request
 * sees a mix of old and new state.
 */
function reloadFromSnapshot(
  { deps, state, consensus, services, version, integrity }: PeerExchangeDeps,
  { index, term, confState }: SnapshotMetadata,
): void {
  const { config, onSnapshotInstalled } = deps;
  state.buffer.restart();
  checkIdentity(state.buffer, state, config.dataDir, config.walDir);
  reloadStateMachines(state, state.buffer);
  consensus.membership.restart(must(confState, 'conf state of a snapshot'));
  consensus.logCompactor.restart(index);
  services.hub.restored();
  integrity.digests.restart(index);
  consensus.applyLoop.restart(index, term);
  version.changed();
  integrity.snapshotInstalled();
  onSnapshotInstalled?.(index);
}

// Decides whether a starting member must check its peers before it accepts their Raft messages (see PeerAdmission).

/**
 * Only a bootstrapping or freshly restored member with peers needs the check. Returns undefined for a member that has
 * moved past its initial state, or that joined an existing cluster.
 */
function peerAdmission(
  state: MemberState,
  deps: Omit<PeerAdmissionDeps, 'memberId' | 'others' | 'isRestored' | 'hasNeverSeenLeader' | 'isOver'>,
): PeerAdmission | undefined {
  const { memberId, logStart, applied, hardState, awaited, entries, rejoining } = state;
  // The term of a replaced WAL proves nothing. The rules for rejoining cover whatever such a member has lost.
  const hasLostLog = rejoining?.isCertain === true && rejoining.discardedEnd === undefined;
  const hasNeverSeenLeader = hardState.term === BOOTSTRAP_TERM && !hasLostLog;
  const isRestored = state.isRestored && applied.index === logStart.index && awaited === undefined;
  // The bootstrap entries are applied without a leader, so a restart after that must not end the check.
  const isBootstrapping = hasNeverSeenLeader && (applied.index > 0 || entries.length > 0);
  if (!isRestored && !isBootstrapping) return undefined;
  const others = withoutRemoved(state, [...membersInDatabase(state), ...(isRestored ? [] : membersInLog(state))]);
  others.delete(memberId);
  if (others.size === 0) return undefined;
  const isOver = (): boolean => isRestored && deps.appliedIndex() > logStart.index;
  return new PeerAdmission({ ...deps, memberId, others, isRestored, hasNeverSeenLeader, isOver });
}

/** --force-new-cluster commits removals without a leader. The check would wait forever for those members. */
function withoutRemoved(
  { applied, entries, hardState }: MemberState,
  members: readonly (readonly [bigint, readonly string[]])[],
): Map<bigint, readonly string[]> {
  const committed = entries.filter(({ index }) => index <= hardState.commit);
  const { voters, learners } = membersAfter({ ...applied.confState, voters: members.map(([id]) => id) }, committed);
  return new Map(members.filter(([id]) => voters.has(id) || learners.has(id)));
}

function membersInDatabase({ cluster }: MemberState): Map<bigint, readonly string[]> {
  return new Map(cluster.members().map(({ id, peerURLs }) => [id, peerURLs]));
}

function membersInLog({ entries }: MemberState): Map<bigint, readonly string[]> {
  const initialMembers = membersIn(entries.filter(({ term }) => term === BOOTSTRAP_TERM));
  return new Map(initialMembers.map(({ id, peerURLs }) => [id, peerURLs]));
}
