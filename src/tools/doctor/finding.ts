/** The results of checks, and the helpers that turn a missing fact into `unknown`. */
import { Missing, type ClusterFacts, type MemberFacts, type Observed, type Scrape } from './facts.ts';

/** From the least to the most severe. */
export const STATUSES = ['not-applicable', 'ok', 'note', 'unknown', 'warning', 'failure'] as const;
export type Status = (typeof STATUSES)[number];

export interface Finding {
  readonly status: Status;
  /** The names of the members that it concerns. Empty for the cluster. */
  readonly members: readonly string[];
  readonly evidence: string;
  readonly next?: string | undefined;
}

export type Findings = Finding | readonly Finding[];

function finding(status: Status): (evidence: string, next?: string) => Finding {
  return (evidence, next) => ({ status, members: [], evidence, next });
}

export const notApplicable: (evidence: string) => Finding = finding('not-applicable');
export const ok: (evidence: string) => Finding = finding('ok');
export const note: (evidence: string, next?: string) => Finding = finding('note');
export const unknown: (evidence: string, next: string) => Finding = finding('unknown');
export const warning: (evidence: string, next: string) => Finding = finding('warning');
export const failure: (evidence: string, next: string) => Finding = finding('failure');

export const ADD_METRICS = 'add its metrics port with --metrics-urls';
export const SEE_MEMBERS = 'see the check "members"';

export function about({ name }: MemberFacts, findings: Findings): Finding[] {
  return [findings].flat().map((each) => ({ ...each, members: [name] }));
}

/** Judges one fact of each member that has started. */
export function eachMember<T>(
  { members, missingList }: ClusterFacts,
  factOf: (member: MemberFacts) => Observed<T>,
  judge: (fact: T, member: MemberFacts) => Findings,
  ifMissing = 'log in with --user=root',
): Finding[] {
  const findings = members
    .filter(({ hasStarted }) => hasStarted)
    .flatMap((member) => {
      const fact = factOf(member);
      if (!(fact instanceof Missing)) return about(member, judge(fact, member));
      return about(
        member,
        member.ports.length > 0 ? unknown(fact.reason, ifMissing) : unknown('not reached', SEE_MEMBERS),
      );
    });
  return missingList === undefined ? findings : [...findings, unknown('not all members are known', SEE_MEMBERS)];
}

export function eachScrape(facts: ClusterFacts, judge: (scrape: Scrape, member: MemberFacts) => Findings): Finding[] {
  return eachMember(facts, ({ scrape }) => scrape, judge, ADD_METRICS);
}
