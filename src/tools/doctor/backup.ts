/**
 * Checks the continuous backup by what it lacks, not by its age: that of an idle cluster is old and complete. The leader
 * has listed the destination at doctor's request, and every other member has checked that it could take over.
 */
import { humanDuration, MINUTE_MS } from '#core/base/human-duration.ts';
import type { MetricName } from '#core/base/metric-names.ts';
import { total } from '#core/base/metrics-text.ts';
import type { ReportedProblem } from '#core/base/self-check.ts';
import { isQuorate, known, metric, Missing, type ClusterFacts, type Scrape } from './facts.ts';
import {
  eachScrape,
  failure,
  notApplicable,
  note,
  ok,
  unknown,
  warning,
  type Finding,
  type Findings,
} from './finding.ts';
import { NO_RESULT, selfCheckOf } from './self-checks.ts';

/** The default of --backup-interval. */
const INTERVAL_MS = 1000;
const LATE_INTERVALS = 5;
const SNAPSHOT_TIME = 'quorate_backup_snapshot_timestamp_seconds';
const CHECK_DESTINATION = "read this member's log, and check the destination's space and credentials";
const SAME_DESTINATION = 'check that --backup-to names the same storage on every member, and that it is mounted';
const SAME_KEY = 'keep a copy of every key, and give all members the same --backup-key-file';
const MIXED = 'stop all but one cluster, give it a new --backup-to, and run `quorate drill`';
const ADVICE: ReadonlyMap<string, string> = new Map([
  ['no-backup', SAME_DESTINATION],
  ['behind', SAME_DESTINATION],
  ['other-key', SAME_KEY],
  ['incomplete', 'find out what removed them; the member writes a new snapshot, so run doctor again'],
  ['mixed', MIXED],
  ['superseded', 'run `quorate backups`, and give each cluster its own --backup-to'],
  [
    'shadowing',
    'run `quorate backups`: restore the history that you need, and give up the others with `quorate backups --dismiss GENERATION`',
  ],
  ['archived', 'retrieve the objects, and remove the rule that archives them: see docs/object-stores.md'],
  ['history-lost', 'mount its volume, or correct --backup-to; if both are right, run `quorate backups --begin-anew`'],
  ['needs-key', 'set --backup-key-file on this member, as on its peers'],
]);
/** The problems that do not depend on what the leader has written. */
const ACCESS_PROBLEMS: readonly string[] = ['unwritable', 'error'];
/** Only an operator ends them, so they are shown even while the backup does not advance. */
const CAUSES: readonly string[] = ['shadowing', 'archived', 'history-lost', 'needs-key'];
/** Followers may see them too, but the leader's report suffices. */
const DESTINATION_PROBLEMS: readonly string[] = [...CAUSES, 'incomplete'];

export function checkBackup(facts: ClusterFacts): Findings {
  const scrapes = facts.members.flatMap(({ scrape }) => known(scrape) ?? []).filter(hasBackup);
  const isExpected = scrapes.length > 0;
  if (isExpected && facts.differingViews.length > 0)
    return failure('the leaders of different clusters may mix their logs in one backup', MIXED);
  const leader = facts.members.find(({ state }) => known(state)?.isLeader);
  const keysDiffer = new Set(scrapes.flatMap((scrape) => infoOf(scrape, 'key') ?? [])).size > 1;
  const findings = eachScrape(facts, (scrape, { state }) => {
    const isLeader = known(state)?.isLeader === true;
    if (!hasBackup(scrape)) return absentFinding(scrape, isExpected, isLeader);
    const key = infoOf(scrape, 'key');
    const keyFindings =
      keysDiffer && key !== undefined
        ? [warning(`has ${key === 'plain' ? 'no backup key' : `the backup key ${key}`}, unlike a peer`, SAME_KEY)]
        : [];
    const own = isLeader
      ? writerFindings(scrape)
      : followerFindings(scrape, leader && known(leader.scrape), keysDiffer);
    return [...keyFindings, ...own.filter(({ status }) => status !== 'ok' || keyFindings.length === 0)];
  });
  if (!isExpected || leader !== undefined) return findings;
  return [...findings, unknown('only the leader writes the backup, and none was reached', 'see the check "quorum"')];
}

function hasBackup({ metrics }: Scrape): boolean {
  return metrics.has('quorate_backup_is_writer');
}

function infoOf({ metrics }: Scrape, label: 'key' | 'generation'): string | undefined {
  return metrics.get('quorate_backup_info')?.[0]?.labels[label];
}

/** Whether the member had a snapshot in the backup before doctor asked any member to look for it. */
function hadSnapshot({ metrics, watch }: Scrape): boolean {
  return (total(watch?.first ?? metrics, SNAPSHOT_TIME) ?? 0) > 0;
}

function absentFinding(scrape: Scrape, isExpected: boolean, isLeader: boolean): Finding {
  if (isQuorate(scrape)) {
    return warning(
      isExpected ? 'has no --backup-to, so the backup stops while it leads' : 'no continuous backup',
      'set --backup-to on every member (docs/backup.md); if snapshots suffice, use --skip=backup',
    );
  }
  if (!isExpected) return notApplicable('etcd has no continuous backup');
  return isLeader
    ? warning('etcd leads, so no member writes the backup', 'make a quorate member lead, with `etcdctl move-leader`')
    : note('the backup stops whenever an etcd member leads');
}

function adviceFor({ name }: ReportedProblem): string {
  return ADVICE.get(name) ?? CHECK_DESTINATION;
}

function followerFindings(scrape: Scrape, leader: Scrape | undefined, keysDiffer: boolean): Finding[] {
  const problems = selfCheckOf(scrape, 'backup');
  if (problems === undefined) return [note('this release cannot show whether it could take over the backup')];
  if (problems instanceof Missing) return [unknown(problems.reason, NO_RESULT)];
  const isWritten = leader !== undefined && hadSnapshot(leader);
  const leaderProblems = (leader && known(selfCheckOf(leader, 'backup'))) ?? [];
  const isReported = (name: string): boolean =>
    DESTINATION_PROBLEMS.includes(name) && leaderProblems.some((problem) => problem.name === name);
  const shown = problems
    .filter(({ name }) => isWritten || ACCESS_PROBLEMS.includes(name))
    .filter(({ name }) => !isReported(name))
    .filter(({ name }) => !keysDiffer || name !== 'other-key');
  if (shown.length > 0)
    return shown.map((problem) => warning(`could not take over: it ${problem.text}`, adviceFor(problem)));
  if (!isWritten) return [note('can write to its destination, but no leader has a snapshot to compare it with')];
  const isLeaderSound = known(selfCheckOf(leader, 'backup'))?.length === 0;
  const [own, written] = [infoOf(scrape, 'generation'), infoOf(leader, 'generation')];
  if (isLeaderSound && own !== written)
    return [warning(`finds the generation ${own}, but the leader writes ${written}`, SAME_DESTINATION)];
  return [ok('could take over the backup')];
}

function writerFindings(scrape: Scrape): Finding[] {
  const progress = progressFinding(scrape);
  const problems = selfCheckOf(scrape, 'backup');
  const causes = (known(problems) ?? []).filter(({ name }) => CAUSES.includes(name));
  const failures = causes.map((problem) => failure(problem.text, adviceFor(problem)));
  if (progress.status === 'failure') return [...failures, progress];
  const unverified = progress.status === 'ok' ? [] : [progress];
  if (problems === undefined) {
    const evidence = `reports that ${progress.evidence}, but this release does not check the destination`;
    return progress.status === 'ok' ? [note(evidence, 'run `quorate drill`')] : unverified;
  }
  if (problems instanceof Missing) return [...unverified, unknown(problems.reason, NO_RESULT)];
  const shown = problems.filter(
    ({ name }) => hadSnapshot(scrape) || [...ACCESS_PROBLEMS, ...DESTINATION_PROBLEMS].includes(name),
  );
  if (shown.length > 0) return shown.map((problem) => failure(problem.text, adviceFor(problem)));
  const gaps = (scrape.metrics.get('quorate_backup_gap_revisions') ?? []).map(
    ({ labels }) => `${labels['first']} to ${labels['last']}`,
  );
  if (gaps.length > 0)
    return [
      progress,
      note(`the backup cannot restore the revisions ${gaps.join(', ')}`, 'run `quorate backups --check`'),
    ];
  if (metric(scrape, 'quorate_backup_losses_total') === 0) return [progress];
  const lost = 'has replaced missing objects since its start, so earlier restore points may be lost';
  return [progress, note(lost, 'find out what removed them, and run `quorate backups`')];
}

/** By the writer's own counters. */
function progressFinding(scrape: Scrape): Finding {
  const value = (name: MetricName): number => metric(scrape, name);
  if (value('quorate_backup_listing_incomplete') > 0) {
    return failure("the destination's listing omits objects, which a restore would miss", 'see docs/object-stores.md');
  }
  const [behindMs, failures] = [1000 * value('quorate_backup_behind_seconds'), value('quorate_backup_failures_total')];
  const hasSnapshot = metric(scrape, SNAPSHOT_TIME) > 0;
  const intervalMs = 1000 * value('quorate_backup_interval_seconds') || (scrape.flags.backupIntervalMs ?? INTERVAL_MS);
  // An upload that has not failed may just be large.
  const allowedMs = LATE_INTERVALS * intervalMs + (failures > 0 ? 0 : MINUTE_MS);
  if (behindMs > allowedMs || (!hasSnapshot && failures > 0)) {
    const evidence = `the backup is ${humanDuration(behindMs)} behind${hasSnapshot ? '' : ', and has no current snapshot'}`;
    return failures > 0
      ? failure(`${evidence}; failed attempts: ${failures}`, CHECK_DESTINATION)
      : warning(evidence, CHECK_DESTINATION);
  }
  const damaged = value('quorate_backup_damaged_objects_total');
  if (damaged > 0) return warning(`damaged objects in the backup: ${damaged}`, 'run `quorate backups --check`');
  if (!hasSnapshot || !hadSnapshot(scrape))
    return note('is starting the backup', 'run `quorate drill` once it has a snapshot');
  return ok(
    behindMs === 0 ? 'the backup has every committed write' : `the backup is ${humanDuration(behindMs)} behind`,
  );
}
