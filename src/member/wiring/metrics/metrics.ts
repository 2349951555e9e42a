/** Registers the metrics that are read from the server's state at scrape time. */
import type { FeatureGates } from '#adapters/config/feature-gates.ts';
import { GATE_STAGES } from '#adapters/config/feature-gates.ts';
import { AlarmType } from '#core/gen/rpc.ts';
import type { EtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { ClusterApi } from '#server/api/cluster-api.ts';
import type { CompactionMetrics } from '#server/state/compactor.ts';
import type { Server } from '#server/core.ts';
import type { SlowDiskDetector } from '#server/disk/slow-disk-detector.ts';
import { DISK_WRITERS } from '#server/disk/stall-detector.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import type { DurableLog } from '#server/raft/durable-log.ts';
import { CellsByKind, operationName } from './request-durations.ts';

/** The components of a member that keep their own counters. */
export interface CountingMember {
  readonly server: Server;
  readonly hub: WatchHub;
  readonly clusterApi: ClusterApi;
  readonly slowDisk: SlowDiskDetector;
  readonly state: { readonly log: Pick<DurableLog, 'usage'> };
  /** undefined without a backup. */
  readonly backup: object | undefined;
}

export interface MetricLabels {
  readonly etcdVersion: string;
  readonly nodeVersion: string;
  readonly featureGates: FeatureGates;
}

export function collectServerMetrics(
  registry: MetricRegistry,
  metrics: EtcdMetrics,
  { server: member, hub, clusterApi, slowDisk, state, backup }: CountingMember,
  labels: MetricLabels,
): void {
  const { limits, memberId, auth } = member;
  const { server } = metrics;
  server.quotaBackendBytes.set(Number.isFinite(limits.quotaBytes) ? limits.quotaBytes : 0);
  registry
    .gauge('quorate_quota_used_bytes', 'Bytes that count against the quota of the database.')
    .collect(() => member.core.quotaUsedBytes());
  server.version.with(labels.etcdVersion).set(1);
  server.goVersion.with(labels.nodeVersion).set(1);
  server.id.with(memberId.toString(16)).set(1);
  showFeatureGates(metrics, labels.featureGates);
  metrics.authRevision.collect(() => auth.revision);
  registry.onExpose(() => {
    dropRemovedMembers(registry, metrics, member);
    showAlarms(metrics, member);
  });
  collectRaft(metrics, member);
  collectFollowerCommits(registry, member);
  collectStore(metrics, member);
  collectWatches(metrics, hub);
  collectDiskHealth(registry, member, slowDisk);
  collectAdmission(registry, member);
  observeRequests(metrics, member, clusterApi);
  if (backup === undefined) return;
  registry
    .gauge('quorate_backup_backlog_bytes', 'The WAL beyond --max-wals that is kept for the backup.')
    .collect(() => state.log.usage().backlogBytes);
}

function showFeatureGates({ server }: EtcdMetrics, gates: FeatureGates): void {
  for (const [name, stage] of GATE_STAGES)
    server.featureEnabled.with(name, stage.toUpperCase()).set(gates[name] ? 1 : 0);
}

/** Runs at each scrape, because a transfer that fails after the removal creates its series again. */
function dropRemovedMembers(registry: MetricRegistry, { server }: EtcdMetrics, { cluster }: Server): void {
  const removed = new Set(cluster.removed().map((id) => id.toString(16)));
  for (const label of ['To', 'From', 'Remote']) registry.removeLabelled(label, removed);
  server.alarms.removeLabelled('server_id', removed);
}

/** As in etcd, an alarm's series appears when it is first raised, and stays at 0 once it is cleared. */
function showAlarms({ server }: EtcdMetrics, { alarms }: Server): void {
  const names = new Map<number, string>(Object.entries(AlarmType).map(([name, value]) => [value, name]));
  server.alarms.each((cell) => cell.set(0));
  for (const { memberID, alarm } of alarms.list(AlarmType.NONE)) {
    server.alarms.with(memberID.toString(16), names.get(alarm) ?? String(alarm)).set(1);
  }
}

function collectRaft({ server }: EtcdMetrics, member: Server): void {
  const { node, applyLoop, proposals, memberId, cluster } = member;
  server.hasLeader.collect(() => (node.leader === 0n ? 0 : 1));
  server.isLeader.collect(() => (node.isLeader ? 1 : 0));
  server.isLearner.collect(() => (cluster.member(memberId)?.isLearner === true ? 1 : 0));
  server.leaderChangesSeen.collect(() => node.leaderChanges);
  server.heartbeatSendFailures.collect(() => node.lateHeartbeats);
  server.proposalsCommitted.collect(() => node.commitIndex);
  server.proposalsApplied.collect(() => applyLoop.appliedIndex);
  server.proposalsPending.collect(() => proposals.size);
  server.proposalsFailed.collect(() => proposals.failures);
  server.slowReadIndexes.collect(() => node.readTotals.slow);
  server.readIndexesFailed.collect(() => node.readTotals.failed);
}

function collectFollowerCommits(registry: MetricRegistry, { node: { announcer } }: Server): void {
  registry
    .gauge('quorate_follower_commits_active', 'Whether this member leads, and lets its followers commit.')
    .collect(() => (announcer.isActive ? 1 : 0));
  registry
    .counter('quorate_follower_commits_announcements_total', 'WAL syncs that this member has announced as the leader.')
    .collect(() => announcer.total);
}

function collectStore({ mvcc, lease, server }: EtcdMetrics, member: Server): void {
  const { backend, store, lessor } = member;
  const { totals } = store;
  mvcc.range.collect(() => totals.ranges);
  mvcc.rangeDebugging.collect(() => totals.ranges);
  mvcc.put.collect(() => totals.puts);
  mvcc.delete.collect(() => totals.deletes);
  mvcc.txn.collect(() => totals.txns);
  mvcc.totalPutSize.collect(() => totals.putBytes);
  mvcc.dbCompactionKeys.collect(() => totals.compactedRows);
  mvcc.keys.collect(() => store.keyCount);
  mvcc.dbTotalSize.collect(() => backend.sizeBytes());
  mvcc.dbTotalSizeInUse.collect(() => backend.sizeInUseBytes());
  mvcc.dbOpenReadTransactions.collect(() => store.buffer.views);
  mvcc.currentRevision.collect(() => store.currentRev);
  mvcc.compactRevision.collect(() => store.compactRev);
  lease.granted.collect(() => lessor.totals.granted);
  lease.revoked.collect(() => lessor.totals.revoked);
  lease.renewed.collect(() => lessor.totals.renewed);
  server.leaseExpired.collect(() => lessor.totals.expired);
  lessor.onGranted = (ttlSeconds) => lease.ttl.observe(ttlSeconds);
}

function collectWatches({ watch }: EtcdMetrics, hub: WatchHub): void {
  watch.streams.collect(() => hub.stats.streams);
  watch.watchers.collect(() => hub.stats.watchers);
  watch.slowWatchers.collect(() => hub.stats.slowWatchers);
  watch.pendingEvents.collect(() => hub.stats.pendingEvents);
  watch.events.collect(() => hub.stats.eventsSent);
}

function collectDiskHealth(registry: MetricRegistry, { disk }: Server, slowDisk: SlowDiskDetector): void {
  const stalled = registry.gauges('quorate_disk_stalled', 'Whether writes of the WAL or the database have stalled.', [
    'writes',
  ]);
  registry.onExpose(() => {
    for (const writer of DISK_WRITERS) stalled.with(writer).set(disk.hasStalled(writer) ? 1 : 0);
  });
  registry
    .gauge('quorate_wal_deleted', 'Whether the WAL was deleted while the member runs.')
    .collect(() => (disk.isWalDeleted ? 1 : 0));
  registry.counter('quorate_disk_stalls_total', 'Disk stalls that were detected.').collect(() => disk.total);
  registry
    .gauge('quorate_disk_slower_than_peers', 'Whether WAL syncs take much longer here than on the quorum.')
    .collect(() => Number(slowDisk.isSlow));
}

function collectAdmission(registry: MetricRegistry, { node }: Server): void {
  registry
    .gauge('quorate_writes_queued', 'Writes that wait in the queue of their connection to be proposed.')
    .collect(() => node.admission.queued);
  registry
    .counter('quorate_writes_refused_total', 'Writes that were refused because of overload.')
    .collect(() => node.admission.refused);
}

function observeRequests({ server }: EtcdMetrics, { proposals, clock }: Server, clusterApi: ClusterApi): void {
  const durations = new CellsByKind((kind, success) => server.requestDuration.with(operationName(kind), success));
  proposals.onEnded = (kind, startMs, isApplied, endMs = clock.monotonicMs()) => {
    // Membership changes do not count as requests.
    if (kind !== 'none') durations.cell(kind, isApplied).observe((endMs - startMs) / 1000);
  };
  clusterApi.onPromotion = (failure) => {
    if (failure === undefined) server.learnerPromoteSuccesses.inc();
    else server.learnerPromoteFailures.with(failure).inc();
  };
}

/** quorate has no in-memory index to compact, so the index compaction pause is always 0. */
export function compactionMetrics({ mvcc }: EtcdMetrics, clock: Clock): CompactionMetrics {
  return {
    pauseMs: mvcc.dbCompactionPause,
    totalMs: mvcc.dbCompactionTotal,
    finished: () => {
      mvcc.indexCompactionPause.observe(0);
      mvcc.dbCompactionLast.set(Math.floor(clock.wallMs() / 1000));
    },
  };
}
