/** Step 1 of building a member: Raft over the recovered log, the peer transport and the membership. */
import { SeededRandom } from '#core/base/random.ts';
import type { Raft } from '#core/raft/raft.ts';
import { LeaderlessLog } from '#server/background/leaderless-log.ts';
import { ApplyLoop } from '#server/state/apply-loop.ts';
import { SlowDiskDetector } from '#server/disk/slow-disk-detector.ts';
import { LogBarrier } from '#server/raft/log-barrier.ts';
import { LogCompactor } from '#server/raft/log-compactor.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import type { PeerCalls, PeerTransport } from '#server/peers/peer-transport.ts';
import { VoteFloorCheck } from '#server/peers/vote-floor-check.ts';
import { Proposals } from '#server/raft/proposals.ts';
import { RaftNode } from '#server/raft/raft-node.ts';
import { encodeRejoinEntry } from '#server/raft/rejoin-entry.ts';
import { RequestIds } from '#server/raft/request-ids.ts';
import type { AppliedState } from '#server/state/applied-state.ts';
import { LACKING } from '../bootstrap/compared-data.ts';
import type { MemberDeps } from './member-deps.ts';
import { logMemoryBytes, memoryOf, type MemberState } from '../bootstrap/member-state.ts';
import { TimeBudget } from '#core/ports/time-budget.ts';
import { forcedOut } from '#server/raft/forced-cluster.ts';
import { Membership } from '#server/raft/membership.ts';
import { logCompactorOptions, newRaft, requestMs } from './raft-settings.ts';
import { RejoiningWatch } from './rejoining-watch.ts';

export interface Consensus {
  readonly transport: PeerTransport;
  readonly calls: PeerCalls;
  readonly requestIds: RequestIds;
  readonly raft: Raft;
  readonly proposals: Proposals;
  readonly node: RaftNode;
  readonly time: TimeBudget;
  readonly applyLoop: ApplyLoop;
  readonly membership: Membership;
  readonly logBarrier: LogBarrier;
  readonly slowDisk: SlowDiskDetector;
  readonly logCompactor: LogCompactor;
  readonly rejoining: RejoiningWatch;
  readonly leaderless: LeaderlessLog;
  readonly voteFloorCheck: VoteFloorCheck;
}

/** Builds the components without starting them. */
export function makeConsensus(deps: MemberDeps, state: MemberState): Consensus {
  const { config, clock, logger, platform, onFatal, onUncaught, largeWrites, network = NO_PEERS } = deps;
  const { memberId, clusterId, log, applied } = state;
  const peerURLs = config.initialAdvertisePeerUrls.map(({ text }) => text);
  const transport = network.transport({ id: memberId, clusterId, peerURLs });
  const calls = network.calls(clusterId);
  const requestIds = new RequestIds(memberId, clock.wallMs());
  const memory = memoryOf(platform);
  const raft = newRaft(config, memory, state, newRandom(deps, state), logger, {
    newRejoinEntry: () => encodeRejoinEntry(requestIds.next(), platform.nonce?.() ?? 0n),
    onRollback: (term) => rejoining.recordRollback(term),
  });
  const raftLogger = logger.child('raft');
  const rejoining: RejoiningWatch = new RejoiningWatch(
    { raft, directory: state.directory, logger: raftLogger },
    state.rejoining !== undefined,
  );
  const leaderless = new LeaderlessLog({ raft, transport, clock, logger: raftLogger, electionMs: config.electionMs });
  const voteFloorCheck = makeVoteFloorCheck(deps, state, { raft, transport, calls });
  if (state.markers.compared === 'lacking') {
    raft.neverLead('lacks-data');
    logger.error(LACKING, { member: memberId.toString(16) });
  }
  const onLogError = (error: Error): void => onFatal('failed to write the log', error);
  const proposals = new Proposals(requestMs(config));
  const logBarrier = new LogBarrier({ raft, clock, timeoutMs: requestMs(config) });
  const slowDisk = new SlowDiskDetector({ raft, clock, logger: logger.child('disk') });
  const node = new RaftNode({
    raft,
    log,
    clock,
    proposals,
    requestIds,
    tickMs: config.heartbeatMs,
    readTimeoutMs: requestMs(config),
    hasPublished: (id) => (state.cluster.member(id)?.clientURLs.length ?? 0) > 0,
    announcerMode: deps.announcerMode,
    onLogError,
    onUncaught,
    onLogProgress: () => {
      logBarrier.check();
      slowDisk.observe();
    },
    get waitingBytesMax() {
      return logMemoryBytes(platform);
    },
    windowBytes: platform.writeWindowBytes,
    pendingBytesMax: () => memory.pendingWritesBytes,
    get logBytesMax() {
      return memory.consumers['raft-log'];
    },
  });
  const time = platform.time ?? new TimeBudget();
  const applyLoop = new ApplyLoop(
    { clock, time, proposals, slices: largeWrites, onUncaught },
    applied.index,
    applied.term,
  );
  const membership = makeMembership(deps, state, transport, node);
  const options = logCompactorOptions(config, () => logMemoryBytes(platform));
  const logCompactor = new LogCompactor(options, { raft, log, logger, onLogError }, applied.index);
  return {
    transport,
    calls,
    requestIds,
    raft,
    proposals,
    node,
    time,
    applyLoop,
    membership,
    logBarrier,
    slowDisk,
    logCompactor,
    rejoining,
    leaderless,
    voteFloorCheck,
  };
}

/** The seed includes the member ID, so that members that start at the same time get different random timeouts. */
export function newRandom({ clock }: MemberDeps, { memberId }: MemberState): SeededRandom {
  return new SeededRandom(Number(memberId & 0xffff_ffffn) ^ Math.floor(clock.wallMs()));
}

/** The current applied state, as a database commit or a snapshot must record it. */
export function appliedNow({ applyLoop, membership }: Consensus): AppliedState {
  const { appliedIndex, appliedTerm } = applyLoop;
  return { index: appliedIndex, term: appliedTerm, confState: membership.confState };
}

function makeVoteFloorCheck(
  { config, clock }: MemberDeps,
  state: MemberState,
  parts: Pick<Consensus, 'raft' | 'transport' | 'calls'>,
): VoteFloorCheck {
  const { clusterId, contacts } = state;
  const members = () => state.cluster.members();
  return new VoteFloorCheck({ ...parts, clusterId, contacts, members, clock, electionMs: config.electionMs });
}

function makeMembership(
  { config, clock, logger, onRemoved }: MemberDeps,
  { memberId, cluster, applied, contacts, entries }: MemberState,
  transport: PeerTransport,
  node: RaftNode,
): Membership {
  return new Membership({
    memberId,
    cluster,
    learnersMax: config.learnersMax,
    transport,
    clock,
    logger: logger.child('membership'),
    applyToRaft: (change) => node.applyConfChange(change),
    isLeader: () => node.isLeader,
    leaveMs: 10 * config.electionMs,
    onRemoved: onRemoved ?? (() => {}),
    initial: applied.confState,
    contacts,
    forcedOut: forcedOut(entries),
  });
}
