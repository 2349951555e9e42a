/** Checks that the members' versions and clocks fit together. */
import { humanDuration } from '#core/base/human-duration.ts';
import { fixedRelease, neededUpgrade } from '#core/membership/etcd-releases.ts';
import { minorOf, OLDEST_PEER_RELEASE } from '#core/membership/versions.ts';
import { isQuorate, known, mayHaveAuth, Missing, type ClusterFacts, type MemberFacts, type Observed } from './facts.ts';
import { eachMember, note, ok, warning, type Finding, type Findings, ADD_METRICS } from './finding.ts';

export const NESTED_TXN_RISK =
  'a put in a nested txn during a NOSPACE alarm would make the members diverge; kube-apiserver sends none';
const CLOCK_OFFSET_MS_MAX = 5000;
const QUORATE = 'quorate ';

export function checkVersions(facts: ClusterFacts): Findings {
  const all = new Set(facts.members.flatMap((member) => known(versionOf(member)) ?? []));
  const etcds = [...all].filter((version) => !version.startsWith(QUORATE));
  const newest = Math.max(...etcds.map(minorOf));
  const judge = (version: string): Finding => {
    const isEtcd = etcds.includes(version);
    const name = isEtcd ? `etcd ${version}` : version;
    if (!isEtcd && minorOf(version.slice(QUORATE.length)) < minorOf(OLDEST_PEER_RELEASE)) {
      return warning(
        `${name} is not supported as a peer of this release`,
        `upgrade it to ${OLDEST_PEER_RELEASE} first`,
      );
    }
    const needed = isEtcd ? neededUpgrade(version, mayHaveAuth(facts)) : undefined;
    if (isEtcd && newest - minorOf(version) > 1) {
      return warning(`${name} is more than one minor version behind another etcd member`, 'upgrade it');
    }
    if (needed !== undefined && all.size > etcds.length) {
      return warning(`${name} applies some writes that quorate rejects`, `upgrade it to ${needed}, or replace it`);
    }
    if (needed !== undefined) return note(name, `upgrade to ${needed} or later before a quorate member joins`);
    const fixed = isEtcd ? fixedRelease(version) : undefined;
    if (fixed !== undefined) return note(name, `beside quorate, ${NESTED_TXN_RISK}. etcd ${fixed} has no such risk`);
    return all.size > 1 ? note(`${name}, in a supported mix of versions`) : ok(name);
  };
  return eachMember(facts, versionOf, judge, ADD_METRICS);
}

function versionOf({ scrape, state }: MemberFacts): Observed<string> {
  if (scrape instanceof Missing) return scrape;
  const release = scrape.metrics.get('quorate_build_info')?.[0]?.labels['version'];
  if (isQuorate(scrape)) return QUORATE + (release ?? 'of an unknown release');
  return state instanceof Missing ? state : state.version;
}

export function checkClocks(facts: ClusterFacts): Findings {
  const judge = (offsetMs: number): Finding => {
    if (Math.abs(offsetMs) <= CLOCK_OFFSET_MS_MAX)
      return ok(`within ${humanDuration(CLOCK_OFFSET_MS_MAX)} of this machine`);
    return warning(
      `${humanDuration(Math.abs(offsetMs))} ${offsetMs > 0 ? 'ahead of' : 'behind'} this machine`,
      'check NTP on both machines: certificates and restores to a point in time depend on it',
    );
  };
  const offsetOf = ({ scrape }: MemberFacts): Observed<number> =>
    scrape instanceof Missing ? scrape : scrape.clockOffsetMs;
  return eachMember(facts, offsetOf, judge, ADD_METRICS);
}
