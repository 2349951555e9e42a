/** Checks for differing and damaged data. */
import { HOUR_MS, humanDuration } from '#core/base/human-duration.ts';
import {
  ageMs,
  known,
  metric,
  Missing,
  type ClusterFacts,
  type MemberFacts,
  type MemberHash,
  type Observed,
} from './facts.ts';
import {
  about,
  eachMember,
  eachScrape,
  failure,
  notApplicable,
  note,
  ok,
  SEE_MEMBERS,
  unknown,
  warning,
  type Finding,
  type Findings,
} from './finding.ts';

/** The default of --scrub-interval. */
const SCRUB_INTERVAL_MS = 12 * HOUR_MS;
/** Covers the duration of a pass. */
const SCRUB_GRACE_MS = HOUR_MS;
const LAST_SCRUB = 'quorate_scrub_last_success_timestamp_seconds';
const DIFFERENT_DATA =
  'save a snapshot of each member, and see "Members inherited different data" in docs/damaged-data.md';

export function checkData(facts: ClusterFacts): Findings {
  const { members, missingList, hashes } = facts;
  if (missingList === undefined && members.length === 1) return notApplicable('a single member');
  if (facts.differingViews.length > 0) return unknown('the members form different clusters', SEE_MEMBERS);
  const reported = eachScrape(facts, (scrape) => {
    if (metric(scrape, 'quorate_inherited_differences') > 0)
      return failure("its data differs from a peer's", DIFFERENT_DATA);
    if (metric(scrape, 'quorate_digest_mismatches_total') > 0) {
      return warning("its results have differed from a peer's since its start", 'read its log, and use --deep');
    }
    if (hashes !== undefined) return [];
    const agreed = metric(scrape, 'quorate_agreed_peers');
    return agreed > 0 && agreed >= members.length - 1
      ? ok('the continuous comparison reports no difference')
      : note('hashes were not compared', 'use --deep, which reads all data on every voter');
  });
  return hashes === undefined ? reported : [...reported, ...hashFindings(facts, hashes)];
}

function hashFindings(facts: ClusterFacts, hashes: ReadonlyMap<string, Observed<MemberHash>>): Finding[] {
  const voters = facts.members.filter(({ isLearner }) => !isLearner);
  const learners = facts.members
    .filter(({ isLearner }) => isLearner)
    .flatMap((learner) => about(learner, note('a learner serves no hash', 'use --deep again after its promotion')));
  if (voters.length === 1 && facts.missingList === undefined) return learners;
  const all = [...hashes.values()].flatMap((hash) => known(hash) ?? []);
  const hashOf = ({ id }: MemberFacts): Observed<MemberHash> => hashes.get(id) ?? new Missing('no hash');
  const next = 'a hash needs the role root; for a large database, raise --command-timeout';
  return [...eachMember({ ...facts, members: voters }, hashOf, (own) => hashFinding(own, all), next), ...learners];
}

function hashFinding(own: MemberHash, all: readonly MemberHash[]): Finding {
  if (own.hash === undefined)
    return failure(`has caught up, but lacks a peer's revision ${own.revision}`, DIFFERENT_DATA);
  const comparable = all.filter((other) => areComparable(own, other));
  const evidence = `hash ${own.hash} at revision ${own.revision}`;
  if (comparable.some(({ hash }) => hash !== own.hash))
    return failure(`${evidence} differs from a peer's`, DIFFERENT_DATA);
  if (comparable.length > 1 && comparable.length === all.length) return ok(evidence);
  return unknown(`${evidence}: not all peers gave one at the same revision and compaction`, 'use --deep again');
}

export function areComparable(a: MemberHash, b: MemberHash): boolean {
  return (
    a.hash !== undefined && b.hash !== undefined && a.revision === b.revision && a.compactRevision === b.compactRevision
  );
}

export function checkRepair(facts: ClusterFacts): Findings {
  const next = 'see "Data is damaged" in docs/damaged-data.md';
  return eachScrape(facts, (scrape) => {
    if (!scrape.metrics.has('quorate_repair_pending')) return notApplicable('this server has no automatic repair');
    if (metric(scrape, 'quorate_repair_pending') > 0) return failure('damaged data awaits its repair', next);
    if (metric(scrape, 'quorate_data_unreadable') > 0)
      return failure('cannot read its files', `do not restart it; ${next}`);
    const repairs = metric(scrape, 'quorate_repairs_total');
    return repairs > 0
      ? note(`completed repairs: ${repairs}`, 'replace its disk if damage recurs')
      : ok('none pending');
  });
}

export function checkScrub(facts: ClusterFacts): Findings {
  const next = 'check --scrub-interval, and see "Scrubs do not complete" in docs/damaged-data.md';
  return eachScrape(facts, (scrape) => {
    if (!scrape.metrics.has(LAST_SCRUB)) return notApplicable('this server has no scrubs');
    const { scrubIntervalMs = SCRUB_INTERVAL_MS } = scrape.flags;
    if (scrubIntervalMs === 0)
      return warning('scrubs are off, so damage may go unnoticed', 'remove --scrub-interval=0');
    const incomplete = metric(scrape, 'quorate_scrub_incomplete_attempts');
    if (incomplete > 0) return warning(`scrubs that were skipped, cancelled or failed in a row: ${incomplete}`, next);
    const sinceMs = ageMs(scrape, LAST_SCRUB);
    if (sinceMs > 2 * scrubIntervalMs + SCRUB_GRACE_MS)
      return warning(`overdue: none for ${humanDuration(sinceMs)}`, next);
    if (metric(scrape, LAST_SCRUB) === 0) return note('the first scrub since the start is still to come');
    return ok(`no damage found ${humanDuration(sinceMs)} ago`);
  });
}
