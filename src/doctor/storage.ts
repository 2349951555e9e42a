/** Checks of disks and space. */
import { DAY_MS, humanDuration } from '../base/human-duration.ts';
import { humanSize } from '../base/human-size.ts';
import { buckets } from '../base/metrics-text.ts';
import {
  ageMs,
  isQuorate,
  known,
  metric,
  Missing,
  type ClusterFacts,
  type MemberFacts,
  type MemberState,
  type Scrape,
} from './facts.ts';
import {
  eachMember,
  eachScrape,
  failure,
  note,
  ok,
  unknown,
  warning,
  type Finding,
  type Findings,
  ADD_METRICS,
} from './finding.ts';

/** A bound of the histogram's buckets. */
const SLOW_SYNC_SECONDS = 0.256;
/** A few slow syncs would dominate the p99 of a member that has just started. */
const SLOW_SYNCS_MIN = 5;
const QUOTA_WARNING = 0.8;
const QUOTA_FAILURE = 0.95;
const PREFIX_QUOTA_WARNING = 0.9;
const LONG_HISTORY_REVISIONS = 10_000;
const FREE_SPACE = 'run `quorate usage`, and see "The database is full" in docs/operations.md';

export function checkDisk(facts: ClusterFacts): Findings {
  const next = 'check its volume, its IOPS limit, and what else writes to it';
  return eachScrape(facts, (scrape) => {
    if (metric(scrape, 'quorate_disk_stalled') > 0) {
      return failure('its disk completes no writes', 'see "A disk is stalled" in docs/operations.md');
    }
    if (metric(scrape, 'quorate_disk_slower_than_peers') > 0) return warning('syncs much slower than its peers', next);
    const syncs = buckets(scrape.metrics, 'etcd_disk_wal_fsync_duration_seconds');
    const [all, fast] = [syncs.get(Infinity), syncs.get(SLOW_SYNC_SECONDS)];
    if (all === undefined || fast === undefined) return unknown('exports no durations of WAL syncs', 'upgrade it');
    if (all - fast < Math.max(SLOW_SYNCS_MIN, all / 100)) return ok('WAL syncs are not slow');
    return warning(`${all - fast} of ${all} WAL syncs since its start took over ${1000 * SLOW_SYNC_SECONDS} ms`, next);
  });
}

export function checkAlarms(facts: ClusterFacts): Findings {
  const raised = (alarm: string): Finding =>
    failure(
      `the cluster's ${alarm} alarm is active`,
      alarm === 'NOSPACE' ? FREE_SPACE : 'run `etcdctl alarm list`, and see "Data is damaged" in docs/operations.md',
    );
  return eachMember(
    facts,
    ({ state }) => (state instanceof Missing ? state : state.alarms),
    (alarms) => (alarms.length === 0 ? ok('no alarm') : alarms.map(raised)),
  );
}

export function checkQuota(facts: ClusterFacts): Findings {
  return eachMember(
    facts,
    ({ state }) => state,
    (state, member) => [quotaFinding(state, member), ...fullPrefixes(member)],
  );
}

function quotaFinding({ quotaBytes, usedBytes, fileBytes }: MemberState, { scrape }: MemberFacts): Finding {
  if (quotaBytes instanceof Missing) return unknown(quotaBytes.reason, ADD_METRICS);
  if (quotaBytes <= 0) return note(`uses ${humanSize(usedBytes)}, and has no quota`, 'set --quota-backend-bytes');
  // etcd counts free pages against the quota, and quorate does not.
  const bytes = !(scrape instanceof Missing) && isQuorate(scrape) ? usedBytes : fileBytes;
  const share = bytes / quotaBytes;
  const evidence = `${Math.floor(100 * share)}% of ${humanSize(quotaBytes)} used`;
  if (share < QUOTA_WARNING) return ok(evidence);
  const next =
    usedBytes / quotaBytes < QUOTA_WARNING ? `\`etcdctl defrag\` frees ${humanSize(bytes - usedBytes)}` : FREE_SPACE;
  return (share < QUOTA_FAILURE ? warning : failure)(evidence, next);
}

function fullPrefixes({ scrape }: MemberFacts): Finding[] {
  return (known(scrape)?.metrics.get('quorate_prefix_quota_used_ratio') ?? [])
    .filter(({ value }) => value > PREFIX_QUOTA_WARNING)
    .map(({ labels, value }) =>
      warning(`${labels['prefix']} has used ${Math.floor(100 * value)}% of its quota`, 'run `quorate usage`'),
    );
}

/** Judges by the effect, so that compactions by kube-apiserver or any other client count. */
export function checkCompaction(facts: ClusterFacts): Findings {
  return eachScrape(facts, compactionFinding);
}

function compactionFinding(scrape: Scrape): Finding {
  const { compactionRetention, listenClientUrls } = scrape.flags;
  if (compactionRetention !== undefined) return ok(`--auto-compaction-retention is ${compactionRetention}`);
  const compacted = Math.max(0, metric(scrape, 'etcd_debugging_mvcc_compact_revision'));
  const revisions = metric(scrape, 'etcd_debugging_mvcc_current_revision') - compacted;
  const isLong = revisions >= LONG_HISTORY_REVISIONS;
  const quietMs = ageMs(scrape, 'etcd_debugging_mvcc_db_compaction_last');
  const next = 'unless kube-apiserver or a setting will compact it, set --auto-compaction-retention=1h on every member';
  if (compacted > 0) {
    if (!isLong || quietMs < DAY_MS) return ok(`compacted up to revision ${compacted}`);
    return warning(`no compaction for ${humanDuration(quietMs)}, with ${revisions} revisions of history`, next);
  }
  // A member that is not configured by its command line may have a retention that has not elapsed yet.
  const mayBePending = listenClientUrls === undefined && quietMs < DAY_MS;
  if (!isLong || mayBePending) return note('the history has not been compacted yet', next);
  return warning(`never compacted, with ${revisions} revisions of history`, next);
}
