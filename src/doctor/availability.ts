/** Checks of which members serve, and of how many more may fail. */
import { humanDuration } from '../base/human-duration.ts';
import { total } from '../base/metrics-text.ts';
import { CATCH_UP_MS, known, type ClusterFacts, type MemberFacts, type StrayEndpoint } from './facts.ts';
import {
  about,
  eachMember,
  failure,
  note,
  ok,
  SEE_MEMBERS,
  unknown,
  warning,
  type Finding,
  type Findings,
} from './finding.ts';

/** `hidden`: this machine cannot reach the member, which does not prove that it is down. */
type Condition = 'serving' | 'not-serving' | 'down' | 'hidden';

function conditionOf({ members }: ClusterFacts, { id, ports, isLearner }: MemberFacts): Condition {
  // A learner serves no linearizable reads.
  if (ports.some(({ readError }) => isLearner || readError === undefined)) return 'serving';
  if (ports.length > 0) return 'not-serving';
  const links = members
    .flatMap((peer) => (peer.id === id ? [] : (known(peer.scrape) ?? [])))
    .map(({ metrics }) => total(metrics, 'etcd_network_active_peers', ({ Remote }) => Remote === id) ?? 0);
  return links.length > 0 && links.every((link) => link === 0) ? 'down' : 'hidden';
}

function votersIn(facts: ClusterFacts, condition: Condition): MemberFacts[] {
  return facts.members.filter((member) => !member.isLearner && conditionOf(facts, member) === condition);
}

export function checkMembers(facts: ClusterFacts): Findings {
  const { members, strays, missingList } = facts;
  const findings = [
    ...strays.map((stray) => strayFinding(stray, members.length > 0)),
    ...members.flatMap((member) => about(member, memberFinding(facts, member))),
  ];
  if (missingList === undefined || members.length === 0) return findings;
  const next = 'name a voter in --endpoints; with authentication, give --user, which needs a quorum';
  return [...findings, unknown(`cannot list the members: ${missingList.reason}`, next)];
}

function strayFinding({ kind, reason }: StrayEndpoint, hasMembers: boolean): Finding {
  if (kind === 'foreign') return failure(reason, "remove it from the clients' endpoints, and examine it separately");
  if (kind === 'unidentified') return unknown(reason, 'give --user if authentication is on; otherwise read its log');
  return (hasMembers ? warning : failure)(reason, 'start the member, or correct the URL and the TLS flags');
}

function memberFinding(facts: ClusterFacts, member: MemberFacts): Finding {
  const { id, hasStarted, isLearner, ports, deadUrls } = member;
  if (!hasStarted) return warning('was added, but has not started', `start it, or run \`etcdctl member remove ${id}\``);
  const dead = deadUrls.map(({ reason }) => reason).join('; ') || 'it advertises no usable client URL';
  switch (conditionOf(facts, member)) {
    case 'not-serving':
      return failure(`serves no linearizable reads: ${ports[0]?.readError}`, 'read its log, and check its peer port');
    case 'down':
      return (isLearner ? warning : failure)(
        `is down or cut off, as no examined peer is connected to it: ${dead}`,
        'start it, or replace it: see "One member is lost" in docs/operations.md',
      );
    case 'hidden':
      return unknown(
        `cannot be reached from here, but no peer reports it as down: ${dead}`,
        'add a reachable URL to --endpoints; if it is starting or awaits a repair, add its --metrics-urls',
      );
    case 'serving':
      if (isLearner) return note('is a learner', `once it has caught up, run \`etcdctl member promote ${id}\``);
      if (deadUrls.length === 0) return ok('serving');
      return note(`serving, but not at an advertised URL: ${dead}`, 'check its --advertise-client-urls');
  }
}

export function checkQuorum(facts: ClusterFacts): Findings {
  if (votersIn(facts, 'serving').length > 0) {
    const leader = facts.members.find(({ state }) => known(state)?.isLeader);
    return ok(`a linearizable read succeeded${leader === undefined ? '' : `; ${leader.name} leads`}`);
  }
  const reached = votersIn(facts, 'not-serving').map(({ name }) => name);
  if (reached.length === 0) return unknown('no voter was reached', SEE_MEMBERS);
  return failure(
    `linearizable reads fail on every voter that was reached: ${reached.join(', ')}`,
    'bring the other members back; if they are lost, see "Quorum loss" in docs/operations.md',
  );
}

export function checkFaultTolerance(facts: ClusterFacts): Findings {
  if (facts.missingList !== undefined) return unknown('not all members are known', SEE_MEMBERS);
  const voters = facts.members.filter(({ isLearner }) => !isLearner).length;
  const [serving, hidden] = [votersIn(facts, 'serving').length, votersIn(facts, 'hidden').length];
  const quorum = Math.floor(voters / 2) + 1;
  const count = `${serving} of ${voters} voters ${hidden > 0 ? 'are known to ' : ''}serve, and the quorum is ${quorum}`;
  const evidence = `${count}: ${serving > quorum ? serving - quorum : 'none'} may fail`;
  if (serving + hidden < voters) return warning(evidence, 'bring the others back before you restart any member');
  if (voters === 2) return warning(evidence, 'add a third voter');
  if (hidden > 0) return unknown(count, SEE_MEMBERS);
  if (voters === 1) return note('a single voter tolerates no failure', 'run three members for high availability');
  return voters % 2 === 0 ? note(evidence, `use an odd number: ${voters - 1} voters tolerate as much`) : ok(evidence);
}

export function checkLag(facts: ClusterFacts): Findings {
  const hasQuorum = votersIn(facts, 'serving').length > 0;
  const judge = (entries: number): Finding => {
    if (entries > 0) {
      const evidence = `has not applied entries that were committed over ${humanDuration(CATCH_UP_MS)} ago: ${entries}`;
      return warning(evidence, 'unless it has just joined, check its network, disk and CPU');
    }
    return hasQuorum ? ok('caught up') : unknown("the cluster's commit index is not known", 'see the check "quorum"');
  };
  return eachMember(facts, ({ entriesBehind }) => entriesBehind, judge);
}
