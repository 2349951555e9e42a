/** Checks of alarms and space. */
import { DAY_MS, humanDuration } from '#core/base/human-duration.ts';
import { humanSize } from '#core/base/human-size.ts';
import {
  ageMs,
  isQuorate,
  known,
  metric,
  Missing,
  quotaUsedBytes,
  type ClusterFacts,
  type MemberFacts,
  type ReportedState,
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
import { quotaMisfit } from './quota-fit.ts';

const QUOTA_WARNING = 0.8;
const QUOTA_FAILURE = 0.95;
const PREFIX_QUOTA_WARNING = 0.9;
const LONG_HISTORY_REVISIONS = 10_000;
const FREE_SPACE = 'run `quorate usage`, and see "The database is full" in docs/full-store.md';

export function checkAlarms(facts: ClusterFacts): Findings {
  const raised = (alarm: string): Finding =>
    failure(
      `the cluster's ${alarm} alarm is active`,
      alarm === 'NOSPACE' ? FREE_SPACE : 'run `etcdctl alarm list`, and see "Data is damaged" in docs/damaged-data.md',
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

function quotaFinding({ quotaBytes, usedBytes, fileBytes }: ReportedState, { scrape }: MemberFacts): Finding {
  if (quotaBytes instanceof Missing) return unknown(quotaBytes.reason, ADD_METRICS);
  if (quotaBytes <= 0) return note(`uses ${humanSize(usedBytes)}, and has no quota`, 'set --quota-backend-bytes');
  // etcd counts its file against the quota. quorate counts its data.
  const counted = !(scrape instanceof Missing) && isQuorate(scrape) ? (quotaUsedBytes(scrape) ?? usedBytes) : undefined;
  const bytes = counted ?? fileBytes;
  const share = bytes / quotaBytes;
  const evidence = `${Math.floor(100 * share)}% of ${humanSize(quotaBytes)} used`;
  if (share < QUOTA_WARNING) {
    const volumeBytes = scrape instanceof Missing ? 0 : metric(scrape, 'quorate_volume_size_bytes');
    const misfit = quotaMisfit(quotaBytes, volumeBytes, bytes);
    return misfit === undefined ? ok(evidence) : warning(misfit.problem, misfit.advice);
  }
  if (scrape instanceof Missing) return warning(`up to ${evidence}`, ADD_METRICS);
  const next =
    (counted ?? usedBytes) / quotaBytes < QUOTA_WARNING
      ? `\`etcdctl defrag\` frees ${humanSize(bytes - usedBytes)}`
      : FREE_SPACE;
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
  const { compactionRetention, compactionRetentionMs = 0, listenClientUrls } = scrape.flags;
  const compacted = Math.max(0, metric(scrape, 'etcd_debugging_mvcc_compact_revision'));
  const revisions = metric(scrape, 'etcd_debugging_mvcc_current_revision') - compacted;
  const isLong = revisions >= LONG_HISTORY_REVISIONS;
  const quietMs = ageMs(scrape, 'etcd_debugging_mvcc_db_compaction_last');
  const isOverdue = quietMs >= Math.max(DAY_MS, 2 * compactionRetentionMs);
  const next =
    compactionRetention === undefined
      ? 'unless kube-apiserver or a setting will compact it, set --auto-compaction-retention=1h on every member'
      : 'only the leader compacts, so check that every member has --auto-compaction-retention';
  if (compacted > 0) {
    if (!isLong || !isOverdue) return ok(`compacted up to revision ${compacted}`);
    return warning(`no compaction for ${humanDuration(quietMs)}, with ${revisions} revisions of history`, next);
  }
  if (compactionRetention !== undefined && !(isLong && isOverdue))
    return note(`the history has not been compacted yet; --auto-compaction-retention is ${compactionRetention}`);
  // A member that is not configured by its command line may have a retention that has not elapsed yet.
  const mayBePending = listenClientUrls === undefined && !isOverdue;
  if (!isLong || mayBePending) return note('the history has not been compacted yet', next);
  return warning(`never compacted, with ${revisions} revisions of history`, next);
}
