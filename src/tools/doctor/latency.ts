/** Says why a member is slow. That is only a note: the members' distance or a burst may explain it. */
import {
  RECENT_WAIT_METRIC,
  SLOW_WAIT_SECONDS,
  WAIT_REASONS,
  whySlow,
  type WaitReason,
} from '#core/base/request-waits.ts';
import { known, type ClusterFacts, type Scrape } from './facts.ts';
import { about, notApplicable, note, ok, type Finding, type Findings } from './finding.ts';

const REMEDIES: Readonly<Record<WaitReason, string>> = {
  disk: 'check its volume, its IOPS limit, and what else writes to it',
  peers: 'check the network between the members, and the disks and the load of the others',
  'main-thread': 'find the busiest writers with `quorate usage`, and check its CPU limit',
  memory: 'raise its memory limit, or send fewer large requests at once',
  'slow-client': 'have clients read large responses promptly, or in pages',
};

export function checkLatency({ members }: ClusterFacts): Findings {
  const findings = members.flatMap((member) => {
    const scrape = known(member.scrape);
    return scrape?.metrics.has(RECENT_WAIT_METRIC) === true ? about(member, judge(scrape)) : [];
  });
  return findings.length > 0 ? findings : notApplicable('no member has reported what its requests wait for');
}

function judge({ metrics }: Scrape): Finding {
  const slow = whySlow(metrics);
  if (slow === undefined) return ok(`recent requests waited less than ${1000 * SLOW_WAIT_SECONDS} ms on average`);
  const { seconds, reason } = slow;
  return note(
    `recent requests waited ${Math.round(1000 * seconds)} ms on average, mostly for ${WAIT_REASONS[reason]}`,
    REMEDIES[reason],
  );
}
