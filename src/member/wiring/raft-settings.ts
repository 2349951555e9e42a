/** Derives the options of Raft and of the components above it from the server configuration. */
import type { SeededRandom } from '#core/base/random.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { Raft } from '#core/raft/raft.ts';
import type { RaftOptions } from '#core/raft/types.ts';
import type { CoreLimits } from '#server/core.ts';
import type { BackgroundTaskOptions } from '#server/background/background-tasks.ts';
import type { MemoryPlan } from '#server/memory-plan.ts';
import type { LogCompactorOptions } from '#server/raft/log-compactor.ts';
import type { MemberState } from '../bootstrap/member-state.ts';

const UNCOMMITTED_BYTES_MAX = 256 * 1024 ** 2;
const MESSAGE_BYTES_MAX = 1024 ** 2;
/**
 * The replication window must hold all that is written during two syncs of a slow follower, or that follower's clients
 * wait for its disk. At 1,000 writes/s and 500 ms per sync, that is 1,000 messages.
 */
const INFLIGHT_MESSAGES_MAX = 4096;
/**
 * A chunk may exceed this by one KeyValue, at most one request in size. The sum is below the 4 MB limit of many
 * clients.
 */
const RANGE_CHUNK_BYTES = 1024 ** 2;

export function electionTicks(config: ServerConfig): number {
  return Math.max(2, Math.round(config.electionMs / config.heartbeatMs));
}

/** The timeout of a request that needs other members, as in etcd. */
export function requestMs(config: ServerConfig): number {
  return 5000 + 2 * config.electionMs;
}

/** Creates the Raft core from the state recovered from the WAL and the database. */
export function newRaft(
  config: ServerConfig,
  memory: MemoryPlan,
  state: MemberState,
  random: SeededRandom,
  logger: RootLogger,
  callbacks: Pick<RaftOptions, 'newRejoinEntry' | 'onRollback'>,
): Raft {
  const { memberId, hardState, logStart, isRestored, rejoining, entries, applied, awaited } = state;
  return new Raft({
    id: memberId,
    electionTicks: electionTicks(config),
    heartbeatTicks: 1,
    random,
    preVote: config.preVote,
    checkQuorum: true,
    maxSizePerMessageBytes: MESSAGE_BYTES_MAX,
    inflightMessagesMax: INFLIGHT_MESSAGES_MAX,
    inflightBytesMax: memory.inflightBytes,
    uncommittedBytesMax: UNCOMMITTED_BYTES_MAX,
    initial: {
      hardState,
      confState: awaited?.confState ?? applied.confState,
      snapshot: logStart,
      isRestored,
      entries,
      applied: applied.index,
      awaitsSnapshot: awaited !== undefined || state.wantedIndexMin !== undefined,
    },
    rejoining,
    ...callbacks,
    logger: logger.child('raft'),
  });
}

export function coreLimits(config: ServerConfig, memory: MemoryPlan, rangeChunkBytes = RANGE_CHUNK_BYTES): CoreLimits {
  return {
    rangeChunkBytes,
    requestBytesMax: config.maxRequestBytes,
    txnOpsMax: config.maxTxnOps,
    quotaBytes: config.quotaBytes,
    autoDisarm: config.autoDisarm,
    requestMs: requestMs(config),
    electionMs: config.electionMs,
    strictReconfigCheck: config.strictReconfigCheck,
    learnersMax: config.learnersMax,
    hasPriorities: config.featureGates.PriorityRequest,
    hasFastKeepAlive: config.featureGates.FastLeaseKeepAlive,
    get writeBytesMax() {
      return memory.writeBytesMax;
    },
    get leasesMax() {
      return memory.leasesMax;
    },
  };
}

export function logCompactorOptions(config: ServerConfig, memoryBytesMax: () => number): LogCompactorOptions {
  return {
    snapshotCount: config.snapshotCount,
    catchupEntries: config.snapshotCatchupEntries,
    get memoryBytesMax() {
      return memoryBytesMax();
    },
  };
}

export function backgroundTaskOptions(config: ServerConfig): BackgroundTaskOptions {
  return {
    downgradeCheckMs: config.downgradeCheckMs,
    corruption: {
      periodMs: config.corruptCheckMs,
      compactionPeriodMs: config.featureGates.CompactHashCheck ? config.compactHashCheckMs : 0,
    },
    autoCompaction: config.autoCompaction,
  };
}
