/** The first step of making a member: Raft over what the log holds, the way to the other members, and who they are. */
import { SeededRandom } from '../base/random.ts';
import type { Raft } from '../raft/raft.ts';
import { NONE } from '../raft/types.ts';
import { LeaderlessLog } from '../server/background/leaderless-log.ts';
import { ApplyLoop } from '../server/state/apply-loop.ts';
import { LogKeeper } from '../server/raft/log-keeper.ts';
import { NO_PEERS } from '../server/peers/no-peers.ts';
import type { PeerCalls, PeerTransport } from '../server/peers/peer-transport.ts';
import { Proposals } from '../server/raft/proposals.ts';
import { RaftNode } from '../server/raft/raft-node.ts';
import { RequestIds } from '../server/raft/request-ids.ts';
import type { AppliedState } from '../server/state/applied-state.ts';
import { comparedBefore, LACKING } from '../bootstrap/compared-data.ts';
import type { MemberParts } from './member-deps.ts';
import { logMemoryBytes, type MemberState } from '../bootstrap/member-state.ts';
import { Membership } from '../server/raft/membership.ts';
import { logKeeperOptions, newRaft, requestMs } from './raft-settings.ts';
import { RejoiningWatch } from './rejoining-watch.ts';

export interface Consensus {
  readonly transport: PeerTransport;
  readonly calls: PeerCalls;
  readonly requestIds: RequestIds;
  readonly raft: Raft;
  readonly proposals: Proposals;
  readonly node: RaftNode;
  readonly applyLoop: ApplyLoop;
  readonly membership: Membership;
  readonly logKeeper: LogKeeper;
  readonly rejoining: RejoiningWatch;
  readonly leaderless: LeaderlessLog;
}

/** Nothing of it runs yet. */
export function makeConsensus(parts: MemberParts, state: MemberState): Consensus {
  const { config, clock, logger, platform, onFatal, largeWrites, network = NO_PEERS } = parts;
  const { memberId, clusterId, log, applied } = state;
  const peerURLs = config.initialAdvertisePeerUrls.map(({ text }) => text);
  const transport = network.transport({ id: memberId, clusterId, peerURLs });
  const calls = network.calls(clusterId);
  const requestIds = new RequestIds(memberId, clock.wallMs());
  const raft = newRaft(config, state, newRandom(parts, state), logger, (term) => rejoining.recordRollback(term));
  const shared = { raft, transport, clock, logger: logger.child('raft') };
  const directory = { files: platform.files, dataDir: config.dataDir };
  const rejoining = new RejoiningWatch({ ...shared, ...directory, cluster: state.cluster, calls }, state.rejoining);
  const leaderless = new LeaderlessLog({ ...shared, electionMs: config.electionMs });
  if (comparedBefore({ ...config, files: platform.files }) === 'lacking') {
    raft.neverLead();
    logger.error(LACKING, { member: memberId.toString(16) });
  }
  const onLogError = (error: Error): void => onFatal('failed to write the log', error);
  const proposals = new Proposals(requestMs(config));
  const node = new RaftNode({
    raft,
    log,
    clock,
    proposals,
    requestIds,
    tickMs: config.heartbeatMs,
    readTimeoutMs: requestMs(config),
    onLogError,
    waitingBytesMax: logMemoryBytes(platform),
  });
  const applyLoop = new ApplyLoop({ clock, proposals, slices: largeWrites }, applied.index, applied.term);
  const membership = makeMembership(parts, state, transport, node);
  const options = logKeeperOptions(config, logMemoryBytes(platform));
  const logKeeper = new LogKeeper(options, { raft, log, logger, onLogError }, applied.index);
  return {
    transport,
    calls,
    requestIds,
    raft,
    proposals,
    node,
    applyLoop,
    membership,
    logKeeper,
    rejoining,
    leaderless,
  };
}

/** Members that start at the same moment must not do the same at the same moments. */
export function newRandom({ clock }: MemberParts, { memberId }: MemberState): SeededRandom {
  return new SeededRandom(Number(memberId & 0xffff_ffffn) ^ Math.floor(clock.wallMs()));
}

/** What a database or a snapshot of this moment must say about the log. */
export function appliedNow({ applyLoop, membership }: Consensus): AppliedState {
  const { appliedIndex, appliedTerm } = applyLoop;
  return { index: appliedIndex, term: appliedTerm, confState: membership.confState };
}

function makeMembership(
  { config, clock, logger, onRemoved }: MemberParts,
  { memberId, cluster, applied, contacts }: MemberState,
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
    knowsLeader: () => node.leader !== NONE,
    leaveMs: 10 * config.electionMs,
    onRemoved: onRemoved ?? (() => {}),
    initial: applied.confState,
    contacts,
  });
}
