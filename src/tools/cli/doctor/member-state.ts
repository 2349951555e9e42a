/**
 * A member's state from its Status response, or else from its metrics. Status needs a login, which needs a quorum, and
 * etcd 3.5 reserves it for root.
 */
import { isQuorate, metric, Missing, type ReportedState, type Observed, type Scrape } from '../../doctor/facts.ts';
import { reportsDeletedWal } from '../../doctor/deleted-wal.ts';
import type { StatusResponse } from '#core/gen/rpc.ts';

const QUOTA = 'etcd_server_quota_backend_bytes';

export function stateOf(status: Observed<StatusResponse>, scrape: Observed<Scrape>): Observed<ReportedState> {
  if (status instanceof Missing) return scrape instanceof Missing ? status : stateInMetrics(scrape, status);
  return {
    version: status.version,
    isLeader: status.leader === status.header?.memberId,
    isLearner: status.isLearner,
    commitIndex: status.raftIndex,
    appliedIndex: status.raftAppliedIndex,
    fileBytes: status.dbSize,
    usedBytes: status.dbSizeInUse,
    quotaBytes: status.dbSizeQuota || (scrape instanceof Missing ? scrape : metric(scrape, QUOTA)),
    // The Alarm RPC would need a quorum, and append to the log.
    alarms: status.errors.flatMap((error) => /alarm:\s*(\w+)/.exec(error)?.[1] ?? []),
    isWalDeleted: reportsDeletedWal(status.errors),
  };
}

function stateInMetrics(scrape: Scrape, status: Missing): ReportedState {
  const version = scrape.metrics.get('etcd_server_version')?.[0]?.labels['server_version'] ?? '';
  const alarms = (scrape.metrics.get('etcd_debugging_server_alarms') ?? [])
    .filter(({ value }) => value > 0)
    .map(({ labels }) => labels['alarm_type'] ?? '');
  return {
    version,
    isLeader: metric(scrape, 'etcd_server_is_leader') > 0,
    isLearner: metric(scrape, 'etcd_server_is_learner') > 0,
    commitIndex: metric(scrape, 'etcd_server_proposals_committed_total'),
    appliedIndex: metric(scrape, 'etcd_server_proposals_applied_total'),
    fileBytes: metric(scrape, 'etcd_mvcc_db_total_size_in_bytes'),
    usedBytes: metric(scrape, 'etcd_mvcc_db_total_size_in_use_in_bytes'),
    quotaBytes: metric(scrape, QUOTA),
    // etcd 3.5 lacks this metric, and later releases may omit an alarm that predates their start.
    alarms: alarms.length > 0 || isQuorate(scrape) ? alarms : status,
    isWalDeleted: metric(scrape, 'quorate_wal_deleted') > 0,
  };
}
