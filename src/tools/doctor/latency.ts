/** Says why a member is slow. That is only a note: the members' distance or a burst may explain it. */
import {
  RECENT_WAIT_METRIC,
  SLOW_WAIT_SECONDS,
  WAIT_REASONS,
  whySlow,
  type WaitReason,
} from '#core/base/request-waits.ts';
import { CHECK_VOLUME } from './disk.ts';
import type { ClusterFacts, Scrape } from './facts.ts';
import { ADD_METRICS, eachScrape, notApplicable, note, ok, type Finding, type Findings } from './finding.ts';

const REMEDIES: Readonly<Record<WaitReason, string>> = {
  disk: CHECK_VOLUME,
  peers: 'check the network between the members, and the disks and the load of the others',
  'main-thread': 'find the busiest writers with `quorate usage`, and check its CPU limit',
  memory: 'raise its memory limit, or send fewer large requests at once',
  'slow-client': 'have clients read large responses promptly, or in pages',
};

export function checkLatency(facts: ClusterFacts): Findings {
  const all = eachScrape(facts, (scrape) =>
    scrape.metrics.has(RECENT_WAIT_METRIC)
      ? judge(scrape)
      : notApplicable('does not report what its requests wait for'),
  );
  // A script that skips the checks which need metrics keeps its exit status.
  const findings = all.filter(({ next }) => next !== ADD_METRICS);
  return findings.length > 0 ? findings : notApplicable('no metrics were read');
}

function judge({ metrics }: Scrape): Finding {
  const slow = whySlow(metrics);
  if (slow === undefined) return ok(`reports no sustained waits of ${1000 * SLOW_WAIT_SECONDS} ms or more`);
  const { seconds, reason } = slow;
  return note(
    `recent requests waited ${Math.round(1000 * seconds)} ms on average, mostly for ${WAIT_REASONS[reason]}`,
    REMEDIES[reason],
  );
}
