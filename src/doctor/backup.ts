/** Checks the continuous backup by what it lacks, not by its age: that of an idle cluster is old and complete. */
import { humanDuration, MINUTE_MS } from '../base/human-duration.ts';
import { isQuorate, known, metric, type ClusterFacts, type Scrape } from './facts.ts';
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

/** The default of --backup-interval. */
const INTERVAL_MS = 1000;
const LATE_INTERVALS = 5;

export function checkBackup(facts: ClusterFacts): Findings {
  const isExpected = facts.members.flatMap(({ scrape }) => known(scrape) ?? []).some(hasBackup);
  const findings = eachScrape(facts, (scrape, { state }) => {
    const isLeader = known(state)?.isLeader === true;
    if (hasBackup(scrape)) return isLeader ? writerFinding(scrape) : [];
    if (isQuorate(scrape)) {
      const evidence = isExpected ? 'has no --backup-to, so the backup stops while it leads' : 'no continuous backup';
      return warning(
        evidence,
        'set --backup-to on every member (docs/backup.md); if snapshots suffice, use --skip=backup',
      );
    }
    if (!isExpected) return notApplicable('etcd has no continuous backup');
    return isLeader
      ? warning('etcd leads, so no member writes the backup', 'make a quorate member lead, with `etcdctl move-leader`')
      : note('the backup stops whenever an etcd member leads');
  });
  if (!isExpected || facts.members.some(({ state }) => known(state)?.isLeader)) return findings;
  return [...findings, unknown('only the leader writes the backup, and none was reached', 'see the check "quorum"')];
}

function hasBackup({ metrics }: Scrape): boolean {
  return metrics.has('quorate_backup_is_writer');
}

function writerFinding(scrape: Scrape): Finding {
  const value = (name: string): number => metric(scrape, `quorate_backup_${name}`);
  const next = "read this member's log, and check the destination's space and credentials";
  if (value('listing_incomplete') > 0) {
    return failure("the destination's listing omits objects, which a restore would miss", 'see docs/object-stores.md');
  }
  const [behindMs, failures] = [1000 * value('behind_seconds'), value('failures_total')];
  const hasSnapshot = value('snapshot_timestamp_seconds') > 0;
  // An upload that has not failed may just be large.
  const allowedMs = LATE_INTERVALS * (scrape.flags.backupIntervalMs ?? INTERVAL_MS) + (failures > 0 ? 0 : MINUTE_MS);
  if (behindMs > allowedMs || (!hasSnapshot && failures > 0)) {
    const evidence = `the backup is ${humanDuration(behindMs)} behind${hasSnapshot ? '' : ', and has no current snapshot'}`;
    return failures > 0 ? failure(`${evidence}; failed attempts: ${failures}`, next) : warning(evidence, next);
  }
  const damaged = value('damaged_objects_total');
  if (damaged > 0) return warning(`damaged objects in the backup: ${damaged}`, 'run `quorate backups --check`');
  if (!hasSnapshot) return note('is starting the backup', 'run `quorate drill` once it has a snapshot');
  return ok(
    behindMs === 0 ? 'the backup has every committed write' : `the backup is ${humanDuration(behindMs)} behind`,
  );
}
