/** Judges a disk by its recent WAL syncs: a slow disk makes so few that it takes days to show in the totals. */
import { humanSize } from '#core/base/human-size.ts';
import { buckets, total, type Metrics } from '#core/base/metrics-text.ts';
import { whySlow } from '#core/base/request-waits.ts';
import { metric, type ClusterFacts, type MemberFacts, type Scrape } from './facts.ts';
import { eachScrape, failure, note, ok, unknown, warning, type Finding, type Findings } from './finding.ts';

const SYNCS = 'etcd_disk_wal_fsync_duration_seconds';
/** A bound of the histogram's buckets. */
const SLOW_SYNC_SECONDS = 0.256;
/** A few slow syncs would dominate the p99 of a member that has just started. */
const SLOW_SYNCS_MIN = 5;
const RECENT_SLOW_SYNCS_MIN = 3;
/** Less time than this in slow syncs may be a single pause. */
const SLOW_SECONDS_MIN = 1.2;
/** Another bound of the buckets, at about three times the 10 ms that etcd recommends. */
const SLUGGISH_SECONDS = 0.032;
/** A disk is sluggish if this share of at least that many syncs exceeds the bound. */
const SLUGGISH_SHARE = 0.9;
const SLUGGISH_SYNCS_MIN = 10;
const LOW_SPACE_BYTES = 1_000_000_000;
const LOW_SPACE_SHARE = 0.2;
export const CHECK_VOLUME = 'check its volume, its IOPS limit, and what else writes to it';
const CHECK_CPU = 'a busy member notices the end of a sync late, so first see the check "latency"';

/** The names of the three windows in a finding. */
const WATCHED = 'during the examination';
const LAST_MINUTE = 'in the last minute';
const SINCE_START = 'since its start';

interface SyncCounts {
  readonly all: number;
  readonly slow: number;
}

interface Syncs extends SyncCounts {
  readonly sluggish: number;
  readonly seconds: number;
}

/** A member's syncs in three windows of time, the most recent first. */
interface Windows {
  readonly watched: Syncs;
  /** Zero for an etcd member, which lacks the metric. */
  readonly lastMinute: SyncCounts;
  readonly sinceStart: Syncs;
}

function syncsIn(metrics: Metrics): Syncs | undefined {
  const counts = buckets(metrics, SYNCS);
  const [all, fast] = [counts.get(Infinity), counts.get(SLOW_SYNC_SECONDS)];
  if (all === undefined || fast === undefined) return undefined;
  return {
    all,
    slow: all - fast,
    sluggish: all - (counts.get(SLUGGISH_SECONDS) ?? fast),
    seconds: total(metrics, `${SYNCS}_sum`) ?? 0,
  };
}

function watchedSyncs({ metrics, watch }: Scrape): Syncs {
  const [first, last] = [watch && syncsIn(watch.first), syncsIn(metrics)];
  if (first === undefined || last === undefined) return { all: 0, slow: 0, sluggish: 0, seconds: 0 };
  return {
    all: last.all - first.all,
    slow: last.slow - first.slow,
    sluggish: last.sluggish - first.sluggish,
    seconds: last.seconds - first.seconds,
  };
}

function lastMinuteSyncs({ metrics }: Scrape): SyncCounts {
  const count = (speed: string): number =>
    total(metrics, 'quorate_disk_recent_syncs', (labels) => labels['speed'] === speed) ?? 0;
  return { all: count('slow') + count('fast'), slow: count('slow') };
}

function areSlow({ all, slow, seconds }: Syncs): boolean {
  return slow > 0 && 2 * slow >= all && seconds >= SLOW_SECONDS_MIN;
}

function areSluggish({ all, sluggish, seconds }: Syncs): boolean {
  return sluggish >= Math.max(SLUGGISH_SYNCS_MIN, SLUGGISH_SHARE * all) && seconds >= SLOW_SECONDS_MIN;
}

function slowText({ all, slow }: SyncCounts, period: string): string {
  return `${slow} of ${all} WAL syncs ${period} took over ${1000 * SLOW_SYNC_SECONDS} ms`;
}

function meanText({ all, seconds }: Syncs, period: string): string {
  const ms = (1000 * seconds) / all;
  return `WAL syncs ${period} took ${ms.toFixed(ms < 10 ? 1 : 0)} ms on average`;
}

function meanFinding(syncs: Syncs, period: string, next: string): Finding {
  const evidence = meanText(syncs, period);
  return syncs.seconds > SLUGGISH_SECONDS * syncs.all ? note(evidence, next) : ok(evidence);
}

/** Whether watching the member for longer could change the finding. */
export function isDiskUndecided(scrape: Scrape): boolean {
  const syncs = watchedSyncs(scrape);
  if (syncs.all === 0) return metric(scrape, 'etcd_server_proposals_pending') > 0;
  return 2 * syncs.sluggish >= syncs.all && !areSlow(syncs) && !areSluggish(syncs);
}

/** Whether writes waited throughout the watch, and neither a sync nor a commit completed. */
function isStuck(scrape: Scrape): boolean {
  const { metrics, watch } = scrape;
  if (watch === undefined || watchedSyncs(scrape).all > 0) return false;
  const committed = 'etcd_server_proposals_committed_total';
  const isPending = (each: Metrics): boolean => (total(each, 'etcd_server_proposals_pending') ?? 0) > 0;
  return isPending(watch.first) && isPending(metrics) && total(watch.first, committed) === total(metrics, committed);
}

export function isStalled(scrape: Scrape): boolean {
  return metric(scrape, 'quorate_disk_stalled') > 0;
}

export function checkDisk(facts: ClusterFacts): Findings {
  return eachScrape(facts, (scrape, member) => [syncFinding(scrape, member), ...spaceFindings(scrape)]);
}

/** Reports the most serious evidence: the member's own verdict, else a warning, else what was measured. */
function syncFinding(scrape: Scrape, member: MemberFacts): Finding {
  if (isStalled(scrape))
    return failure('its disk completes no writes', 'see "A disk is stalled" in docs/operations.md');
  if (metric(scrape, 'quorate_disk_slower_than_peers') > 0)
    return warning('syncs much slower than its peers', CHECK_VOLUME);
  const sinceStart = syncsIn(scrape.metrics);
  if (sinceStart === undefined) return unknown('exports no durations of WAL syncs', 'upgrade it');
  const windows = { watched: watchedSyncs(scrape), lastMinute: lastMinuteSyncs(scrape), sinceStart };
  return (
    slowWarning(scrape, windows) ??
    stuckWarning(scrape, member) ??
    watchedFinding(scrape, windows.watched) ??
    idleFinding(scrape, windows)
  );
}

/** Warns of many slow syncs, in the most recent window that has them. */
function slowWarning(scrape: Scrape, { watched, lastMinute, sinceStart }: Windows): Finding | undefined {
  const next = nextStep(scrape, CHECK_VOLUME);
  if (areSlow(watched)) return warning(slowText(watched, WATCHED), next);
  if (lastMinute.slow >= Math.max(RECENT_SLOW_SYNCS_MIN, lastMinute.all / 2))
    return warning(slowText(lastMinute, LAST_MINUTE), next);
  if (sinceStart.slow >= Math.max(SLOW_SYNCS_MIN, sinceStart.all / 100))
    return warning(slowText(sinceStart, SINCE_START), next);
  return undefined;
}

function stuckWarning(scrape: Scrape, { ports }: MemberFacts): Finding | undefined {
  // Without a quorum, writes wait for another reason.
  const hasQuorum = ports.some(({ readError }) => readError === undefined);
  if (!hasQuorum || !isStuck(scrape)) return undefined;
  return warning(`writes are waiting, but no WAL sync completed ${WATCHED}`, CHECK_VOLUME);
}

/** Judges the syncs during the examination. Returns undefined if there were none. */
function watchedFinding(scrape: Scrape, watched: Syncs): Finding | undefined {
  if (areSluggish(watched)) {
    const evidence = meanText(watched, WATCHED);
    if (lacksCpu(scrape)) return note(evidence, CHECK_CPU);
    return warning(`${evidence}, and should take under 10 ms`, CHECK_VOLUME);
  }
  if (watched.slow > 0) return note(slowText(watched, WATCHED), nextStep(scrape, 'run doctor again'));
  return watched.all > 0 ? meanFinding(watched, WATCHED, nextStep(scrape, CHECK_VOLUME)) : undefined;
}

/** Without a sync during the examination, the mean since the start counts only if the last minute confirms it. */
function idleFinding(scrape: Scrape, { lastMinute, sinceStart }: Windows): Finding {
  const repeat = 'run doctor again while clients write';
  if (lastMinute.slow > 0) return note(slowText(lastMinute, LAST_MINUTE), nextStep(scrape, repeat));
  if (lastMinute.all === 0 || isDiskUndecided(scrape)) return note('no WAL sync was observed', repeat);
  return meanFinding(sinceStart, SINCE_START, nextStep(scrape, CHECK_VOLUME));
}

function lacksCpu({ metrics }: Scrape): boolean {
  const reason = whySlow(metrics)?.reason;
  return reason === 'main-thread' || reason === 'reads';
}

/** A lack of CPU time looks like a slow disk, so the operator must rule it out first. */
function nextStep(scrape: Scrape, otherwise: string): string {
  return lacksCpu(scrape) ? CHECK_CPU : otherwise;
}

function spaceFindings(scrape: Scrape): Finding[] {
  const [free, size] = [metric(scrape, 'quorate_volume_free_bytes'), metric(scrape, 'quorate_volume_size_bytes')];
  if (!(free < Math.min(LOW_SPACE_BYTES, LOW_SPACE_SHARE * size))) return [];
  return [
    warning(`its volume has only ${humanSize(free)} of ${humanSize(size)} free`, 'free space, or grow the volume'),
  ];
}
