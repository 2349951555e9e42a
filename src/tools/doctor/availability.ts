/** Checks of which members serve, and of how many more may fail. */
import { humanDuration } from '#core/base/human-duration.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import {
  ANY_WAY_OUT,
  FORCE_NEW_CLUSTER,
  RECOVER,
  REJOINING_WAIT,
  rejoiningAdvice,
} from '#core/raft/rejoining-advice.ts';
import { SAVE_FIRST, SEE_DELETED_WAL, WAL_DELETED } from './deleted-wal.ts';
import { isStalled } from './disk.ts';
import {
  CATCH_UP_MS,
  isLinkedTo,
  known,
  metric,
  type ClusterFacts,
  type MemberFacts,
  type StrayEndpoint,
} from './facts.ts';
import {
  about,
  ADD_METRICS,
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

/** Without a quorum, no member can be removed or replaced. */
const RESTORE_QUORUM = 'start or reconnect the missing voters; if that does not help, see the check "quorum"';

const BRING_BACK = 'bring the others back before you restart any member';

/** `hidden`: this machine cannot reach the member, which does not prove that it is down. */
type Condition = 'serving' | 'not-serving' | 'down' | 'hidden';

function conditionOf({ members }: ClusterFacts, member: MemberFacts): Condition {
  const { id, ports, isLearner } = member;
  // A sole voter still serves reads.
  if (hasDeletedWal(member)) return 'not-serving';
  // A learner serves no linearizable reads.
  if (ports.some(({ readError }) => isLearner || readError === undefined)) return 'serving';
  if (ports.length > 0) return 'not-serving';
  const links = members
    .flatMap((peer) => (peer.id === id ? [] : (known(peer.scrape) ?? [])))
    .map((scrape) => isLinkedTo(scrape, id));
  return links.length > 0 && !links.includes(true) ? 'down' : 'hidden';
}

function votersIn(facts: ClusterFacts, condition: Condition): MemberFacts[] {
  return facts.members.filter((member) => !member.isLearner && conditionOf(facts, member) === condition);
}

function hasLostQuorum(facts: ClusterFacts): boolean {
  return votersIn(facts, 'serving').length === 0 && votersIn(facts, 'not-serving').length > 0;
}

function hasDeletedWal({ state }: MemberFacts): boolean {
  return known(state)?.isWalDeleted === true;
}

/** Replaces all other advice on a lost quorum, which would stop such a member. */
function lastCopyAdvice(facts: ClusterFacts): string | undefined {
  const names = facts.members.filter(hasDeletedWal).map(({ name }) => name);
  if (names.length === 0 || votersIn(facts, 'serving').length > 0) return undefined;
  return `the WAL of ${names.join(', ')} was deleted. On each such member, ${SAVE_FIRST}. Then ${SEE_DELETED_WAL}`;
}

function restoreQuorum(facts: ClusterFacts): string {
  return lastCopyAdvice(facts) === undefined ? RESTORE_QUORUM : 'stop no member yet: see the check "quorum"';
}

function wayOut(facts: ClusterFacts): string {
  const { local } = facts;
  if (lastCopyAdvice(facts) !== undefined) return restoreQuorum(facts);
  if (local === undefined) return ANY_WAY_OUT;
  return local.canRecover
    ? RECOVER
    : `give \`quorate recover\` the CA's key with --ca-key. Without that key, ${FORCE_NEW_CLUSTER}`;
}

function quorumAdvice(facts: ClusterFacts): string {
  return (
    `start or reconnect the missing voters; if they are lost, or all run and none serves, ${wayOut(facts)}. ` +
    'See "Quorum loss" in docs/operations.md. A backup may be newer than the survivors: compare them with `quorate inspect DIR --backup URL`'
  );
}

export function checkMembers(facts: ClusterFacts): Findings {
  const { members, strays, missingList } = facts;
  const findings = [
    ...splitFindings(facts),
    ...members.flatMap((member) => (hasDeletedWal(member) ? [] : about(member, memberFinding(facts, member)))),
    ...strays.map((stray) => strayFinding(stray, facts)),
  ].map((each) =>
    each.status === 'failure' && each.members.length > 0 && hasLostQuorum(facts)
      ? { ...each, next: restoreQuorum(facts) }
      : each,
  );
  const advice = lastCopyAdvice(facts) === undefined ? 'the others serve, so replace it:' : `${SAVE_FIRST}. Then`;
  for (const member of members.filter(hasDeletedWal))
    findings.push(...about(member, failure(WAL_DELETED, `${advice} ${SEE_DELETED_WAL}`)));
  if (missingList === undefined || members.length === 0) return findings;
  const next = 'name a voter in --endpoints; with authentication, give --user, which needs a quorum';
  return [...findings, unknown(`cannot list the members: ${missingList.reason}`, next)];
}

/** A member that was started with --force-new-cluster keeps its IDs, so only its leader and its list reveal it. */
function splitFindings({ differingViews, members }: ClusterFacts): Finding[] {
  const nameOf = (id: string): string => members.find((member) => member.id === id)?.name ?? id;
  return differingViews.map(({ memberId, leaderId, memberIds }) => {
    const names = memberIds?.map(nameOf).sort().join(', ') ?? 'unknown members';
    const evidence = `the members form different clusters: this one has ${names}, led by ${nameOf(leaderId ?? 'an unknown member')}`;
    const next = 'stop the clients, save a snapshot of each side, and stop the side that must not go on';
    return { ...failure(evidence, next), members: [nameOf(memberId)] };
  });
}

function strayFinding({ kind, reason }: StrayEndpoint, facts: ClusterFacts): Finding {
  const { members, rightsAdvice } = facts;
  const hasMembers = members.length > 0;
  if (kind === 'foreign') return failure(reason, "remove it from the clients' endpoints, and examine it separately");
  if (kind === 'proxy') return (hasMembers ? note : unknown)(reason, 'name a member itself in --endpoints');
  if (kind === 'unidentified') return unknown(reason, 'give --user if authentication is on; otherwise read its log');
  const next = 'start the member, or correct the URL and the TLS flags';
  if (hasMembers) return warning(reason, next);
  // A member that has started without a quorum serves no client.
  return failure(reason, rightsAdvice ?? `${next}; if the quorum is lost for good, ${wayOut(facts)}`);
}

function memberFinding(facts: ClusterFacts, member: MemberFacts): Findings {
  const { id, hasStarted, isLearner, ports, deadUrls } = member;
  if (!hasStarted) return warning('was added, but has not started', `start it, or run \`etcdctl member remove ${id}\``);
  const scrape = known(member.scrape);
  if (scrape !== undefined && metric(scrape, 'quorate_rejoining') > 0) {
    const next =
      votersIn(facts, 'serving').length > 0
        ? 'wait until it has caught up, and check its peer port'
        : rejoiningAdvice(wayOut(facts));
    return warning(`has lost its log, and does not vote yet: ${REJOINING_WAIT}`, next);
  }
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
      if (deadUrls.length === 0) return facts.differingViews.length > 0 ? [] : ok('serving');
      return note(`serving, but not at an advertised URL: ${dead}`, 'check its --advertise-client-urls');
  }
}

export function checkQuorum(facts: ClusterFacts): Findings {
  if (facts.differingViews.length > 0)
    return failure('more than one quorum serves, each with its own data', SEE_MEMBERS);
  if (votersIn(facts, 'serving').length > 0) {
    const leader = facts.members.find(({ state }) => known(state)?.isLeader);
    return ok(`a linearizable read succeeded${leader === undefined ? '' : `; ${leader.name} leads`}`);
  }
  const reached = votersIn(facts, 'not-serving').map(({ name }) => name);
  const lastCopy = lastCopyAdvice(facts);
  if (lastCopy !== undefined) return failure('no voter that was reached accepts writes', lastCopy);
  if (reached.length === 0) return unknown('no voter was reached', SEE_MEMBERS);
  return failure(`linearizable reads fail on every voter that was reached: ${reached.join(', ')}`, quorumAdvice(facts));
}

export function checkFaultTolerance(facts: ClusterFacts): Findings {
  if (facts.missingList !== undefined) return unknown('not all members are known', SEE_MEMBERS);
  if (facts.differingViews.length > 0) return unknown('the members form different clusters', SEE_MEMBERS);
  const voters = facts.members.filter(({ isLearner }) => !isLearner).length;
  const reliable = votersIn(facts, 'serving').filter(keepsUp);
  const [serving, hidden] = [reliable.length, votersIn(facts, 'hidden').length];
  const quorum = quorumSize(voters);
  const count = `${serving} of ${voters} voters ${hidden > 0 ? 'are known to ' : ''}serve, and the quorum is ${quorum}`;
  const evidence = serving < quorum ? count : `${count}: ${serving > quorum ? serving - quorum : 'none'} may fail`;
  const links = linkFindings(reliable);
  if (links.length > 0) {
    if (serving + hidden < voters) return [warning(count, BRING_BACK), ...links];
    return hidden > 0 ? [unknown(count, SEE_MEMBERS), ...links] : links;
  }
  if (serving + hidden < voters) return warning(evidence, hasLostQuorum(facts) ? restoreQuorum(facts) : BRING_BACK);
  if (voters === 2) return warning(evidence, 'add a third voter');
  if (hidden > 0) return unknown(count, SEE_MEMBERS);
  if (voters === 1) return note('a single voter tolerates no failure', 'run three members for high availability');
  return voters % 2 === 0 ? note(evidence, `use an odd number: ${voters - 1} voters tolerate as much`) : ok(evidence);
}

/** A voter that serves reads may still be unable to store a write. */
function keepsUp({ scrape, entriesBehind }: MemberFacts): boolean {
  const metrics = known(scrape);
  return (known(entriesBehind) ?? 0) === 0 && (metrics === undefined || !isStalled(metrics));
}

/** Followers that cannot reach each other serve normally, but cannot elect a successor to their leader. */
function linkFindings(voters: readonly MemberFacts[]): Finding[] {
  const reports = (from: MemberFacts, to: MemberFacts): boolean[] =>
    [known(from.scrape) ?? []].flat().map((scrape) => isLinkedTo(scrape, to.id));
  const next = 'check the network and the certificates between their peer ports, before you restart any member';
  // Two voters that both serve are connected.
  if (voters.length < 3) return [];
  return voters.flatMap((a, at) =>
    voters.slice(at + 1).flatMap((b) => {
      const [links, pair] = [[...reports(a, b), ...reports(b, a)], `${a.name} and ${b.name}`];
      if (links.length === 0) return unknown(`the connection between ${pair} is not visible`, ADD_METRICS);
      if (!links.includes(true))
        return warning(`${pair} are not connected, so the loss of another voter may cost the quorum`, next);
      // etcd may keep reporting a connection as down after it has recovered.
      return links.includes(false) ? note(`only one of ${pair} reports a connection to the other`, next) : [];
    }),
  );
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
