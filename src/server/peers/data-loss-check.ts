/**
 * Decides whether a member that starts without data has run before. Such a member has forgotten its vote and the entries it
 * acknowledged. If it voted again, a candidate without a committed entry could win.
 *
 * Peers know a member's client URLs once it has served. A lagging peer may not, so the member counts as new only when every
 * possible quorum contains a peer that has never seen it serve. An initial member also counts as new while no member has served
 * and no log has an entry of a leader: a new cluster must not wait for initial members that are still to be started.
 *
 * The member may have acknowledged entries before it first served. The longest log of those peers holds all that have
 * committed. A joining member takes its end as the vote floor (core/raft/rejoining.ts). An initial member already runs, and
 * admits only the peers that hold that log, until a quorum does. docs/internals/raft.md, "Checking", has the limits.
 */
import { messageOf } from '#core/base/thrown.ts';
import type { Member } from '#core/membership/member.ts';
import type { Clock } from '#core/ports/clock.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import { NONE, type LogPosition } from '#core/raft/types.ts';
import { BOOTSTRAP_TERM } from '../raft/bootstrap.ts';
import { endsWithin } from '../sleep.ts';
import { type KnownMembers, newest, votersAmong } from './known-members.ts';
import type { MemberProgress, PeerCalls, PeerMembers } from './peer-transport.ts';
import type { StreamQueries } from './stream-queries.ts';

export type Finding =
  /** Enough peers have confirmed that this member never ran, or the cluster itself is new. */
  | { readonly kind: 'new'; readonly voteFloor?: LogPosition | undefined }
  /** A peer lists this member's client URLs, so it has run. */
  | { readonly kind: 'has-run' }
  /** Poll again. The `trusted` peers hold all that this member may have acknowledged, so it may follow them meanwhile. */
  | { readonly kind: 'undecided'; readonly trusted: ReadonlySet<bigint> };

type Responses = ReadonlyMap<bigint, KnownMembers>;
type LogEnd = Pick<MemberProgress, 'logTerm' | 'lastIndex'>;

const TOO_FEW_RESPONSES: Finding = { kind: 'undecided', trusted: new Set() };

export interface DataLossCheckDeps {
  readonly memberId: bigint;
  readonly calls: PeerCalls;
  /** Reaches the peers to which `calls` fail. A joining member has no streams yet. */
  readonly streams?: StreamQueries | undefined;
  readonly clock: Clock;
  /** Set for a member that joins a running cluster: the response in which it found itself. */
  readonly joined?: PeerMembers | undefined;
  /** What an initial member has applied in this run. It may be ahead of all peers that remain. */
  readonly applied?: (() => KnownMembers) | undefined;
  /** The member has passed the check and runs, so the peers may list its client URLs. Only the vote floor is wanted. */
  readonly isRepeated?: boolean;
}

/** A peer that is down must not delay the check. The timeout doubles each time it expires, so that slow peers are heard too. */
const TIMEOUT_MS_MIN = 500;
const TIMEOUT_MS_MAX = 8000;

export class DataLossCheck {
  readonly #deps: DataLossCheckDeps;
  /** The most up-to-date log among the voters' responses, fixed when enough peers first responded, for as long as one holds it. */
  #furthest: LogEnd | undefined;
  #timeoutMs = TIMEOUT_MS_MIN;
  /** The responses received in the last poll(). */
  responses: readonly KnownMembers[] = [];
  /** The voters that did not respond in the last poll(), or whose response proves nothing. */
  awaited: readonly Member[] = [];
  /** Why the last call to a peer failed, by its ID. */
  readonly errors = new Map<bigint, string>();

  constructor(deps: DataLossCheckDeps) {
    this.#deps = deps;
  }

  /** Whether applying up to `appliedIndex` covers every entry that this member may have acknowledged. */
  isCoveredBy(appliedIndex: number): boolean {
    return this.#furthest?.lastIndex !== undefined && appliedIndex >= this.#furthest.lastIndex;
  }

  /** Queries the peers once. `others` maps the IDs of the known peers to their URLs. */
  async poll(others: ReadonlyMap<bigint, readonly string[]>): Promise<Finding> {
    const responses = new Map<bigint, KnownMembers>();
    const isComplete = await endsWithin(this.#deps.clock, this.#timeoutMs, this.#queryAll(others, responses));
    if (!isComplete) this.#timeoutMs = Math.min(2 * this.#timeoutMs, TIMEOUT_MS_MAX);
    const silent = [...others.keys()].filter((id) => !responses.has(id));
    for (const [id, response] of this.#deps.streams?.poll(silent) ?? []) responses.set(id, response);
    return this.conclude(responses);
  }

  async #queryAll(others: ReadonlyMap<bigint, readonly string[]>, responses: Map<bigint, KnownMembers>): Promise<void> {
    const { memberId, calls, joined } = this.#deps;
    const query = async (id: bigint, urls: readonly string[]): Promise<void> => {
      const response = await calls.members(urls).catch((error: unknown) => void this.errors.set(id, messageOf(error)));
      if (response !== undefined) this.errors.delete(id);
      const isOtherCluster = joined !== undefined && response?.clusterId !== joined.clusterId;
      if (response !== undefined && !isOtherCluster) responses.set(id, response);
    };
    await Promise.all([...others].map(([id, urls]) => query(id, urls)));
    // Also query members that only the peers know: the initial members may have been replaced.
    const known = [...responses.values()].flatMap(({ members }) => members);
    const newer = new Map(known.map(({ id, peerURLs }) => [id, peerURLs]));
    for (const id of [memberId, ...others.keys()]) newer.delete(id);
    await Promise.all([...newer].map(([id, urls]) => query(id, urls)));
  }

  /** Decides on the responses of one poll, without any I/O. */
  conclude(responses: Responses): Finding {
    const { memberId, joined, isRepeated = false } = this.#deps;
    const all = [...responses.values()];
    this.responses = all;
    // A peer without a database lists no members, which is no sign of a new cluster.
    const informed = all.filter(({ members }) => members.length > 0);
    if (informed.length === 0 && joined === undefined) return TOO_FEW_RESPONSES;
    const served = all.flatMap(({ members }) => members.filter(({ clientURLs }) => clientURLs.length > 0));
    if (!isRepeated && served.some(({ id }) => id === memberId)) return { kind: 'has-run' };
    const hasBeenLed = all.some(({ progress }) => (progress?.logTerm ?? 0) > BOOTSTRAP_TERM);
    if (!hasBeenLed && served.length === 0 && joined === undefined) return { kind: 'new' };
    const lists = this.#voterLists(informed);
    const others = new Map(lists.flat().map((voter) => [voter.id, voter]));
    others.delete(memberId);
    // A voter that has lost its log has also forgotten what it committed with a joining member.
    const isWitness = ({ id }: Pick<Member, 'id'>): boolean =>
      responses.has(id) && (joined === undefined || !isRejoining(responses.get(id)));
    this.awaited = [...others.values()].filter((voter) => !isWitness(voter));
    if (!lists.every((voters) => intersectsEveryQuorum(voters, isWitness))) return TOO_FEW_RESPONSES;
    const ofVoters = new Map([...responses].filter(([peer]) => others.has(peer)));
    // Only a leader could bring the voters up to the log of a learner or a rejoining voter, and they may need this member
    // to elect one.
    const ofWitnesses = new Map([...ofVoters].filter(([id]) => isWitness({ id })));
    const ends = [...ofWitnesses].map(([id, response]) => sentEndOf(id, response));
    if (joined === undefined) return this.#awaitLogs(responses, lists, ends);
    // A silent voter may lead, and count an acknowledgement of entries that no responding peer has yet. While the others
    // are a quorum, they can end this wait by electing one of themselves.
    const isDispensable = lists.every((voters) => hasQuorum(voters, ({ id }) => counts(responses.get(id))));
    const mayMissLeader = ofVoters.size < others.size || followsSilentLeader(responses);
    if (isDispensable && mayMissLeader && !includesLeader(ofVoters)) return TOO_FEW_RESPONSES;
    const { lastIndex, logTerm = 0 } = furthestOf([...ends, ...endsOfNonVoters(responses, ofWitnesses)]) ?? {};
    return { kind: 'new', voteFloor: lastIndex === undefined ? undefined : { index: lastIndex, term: logTerm } };
  }

  /** Decides for an initial member whether enough voters hold all that it may have acknowledged. */
  #awaitLogs(
    responses: Responses,
    lists: readonly (readonly Member[])[],
    ends: readonly (LogEnd | undefined)[],
  ): Finding {
    // The holder of that log may have lost it since. Choosing again is safe, because a restart would do the same.
    if (!ends.some((end) => isUpToDate(end, this.#furthest))) this.#furthest = undefined;
    this.#furthest ??= furthestOf(ends);
    const caughtUp = new Set(
      [...responses].filter(([, { progress }]) => isUpToDate(progress, this.#furthest)).map(([id]) => id),
    );
    const isNew = lists.every((voters) => isEven(voters) || hasQuorum(voters, ({ id }) => caughtUp.has(id)));
    return isNew ? { kind: 'new' } : { kind: 'undecided', trusted: caughtUp };
  }

  /** Only the newest lists count: a voter that was removed would be waited for in vain. */
  #voterLists(responses: readonly KnownMembers[]): readonly (readonly Member[])[] {
    const { memberId, joined, applied } = this.#deps;
    if (joined === undefined) {
      const own = applied?.();
      const known = own === undefined || own.members.length === 0 ? responses : [...responses, own];
      return newest(known).map(({ members }) => votersAmong(members));
    }
    const current = newest(responses.filter(({ members }) => members.some(({ id }) => id === memberId)));
    const lists = current.length > 0 ? current.map(({ members }) => members) : [joined.members];
    // A learner counts as a voter: the peers that respond may have missed its promotion.
    return lists.map((members) => members.filter(({ id, isLearner }) => !isLearner || id === memberId));
  }
}

/** Whether every quorum of `voters` contains a voter that `matches`. False if no voters are known. */
function intersectsEveryQuorum(voters: readonly Member[], matches: (voter: Member) => boolean): boolean {
  const quorum = quorumSize(voters.length);
  return voters.filter(matches).length > Math.max(0, voters.length - quorum);
}

function hasQuorum(voters: readonly Member[], matches: (voter: Member) => boolean): boolean {
  return voters.filter(matches).length > voters.length / 2;
}

/** Whether a peer has responded, and counts in quorums. */
function counts(response: KnownMembers | undefined): boolean {
  return response !== undefined && response.progress?.conditions?.includes('no-log') !== true;
}

function isRejoining(response: KnownMembers | undefined): boolean {
  return response?.progress?.conditions?.includes('rejoining') === true;
}

/** Two quorums of an even number of voters share two of them, so one remembers what this member has forgotten. */
function isEven(voters: readonly Member[]): boolean {
  return voters.length % 2 === 0;
}

/**
 * Whether the leader of the latest term has responded since its election. It then holds every entry that a forgotten
 * acknowledgement can commit. Peers that report no term, such as etcd members, are assumed to include the leader.
 */
function includesLeader(responses: Responses): boolean {
  const reported = [...responses.values()].flatMap(({ progress }) => progress?.leadership ?? []);
  if (reported.length === 0) return true;
  const latestTerm = Math.max(...reported.map(({ term }) => term));
  return reported.some(({ term, leader }) => {
    const response = responses.get(leader);
    return term === latestTerm && response !== undefined && (sentEndOf(leader, response)?.logTerm ?? term) === term;
  });
}

/** Whether a peer names a leader that has not responded. A removed leader is in no list of voters. */
function followsSilentLeader(responses: Responses): boolean {
  const leaders = [...responses.values()].map(({ progress }) => progress?.leadership?.leader ?? NONE);
  return leaders.some((leader) => leader !== NONE && !responses.has(leader));
}

/**
 * What learners, removed members and rejoining voters add to the vote floor. A removed member that still leads can commit
 * all that it has sent. A peer that has applied more than any of `ofVoters` may be the only holder of what earlier voters
 * committed.
 */
function endsOfNonVoters(responses: Responses, ofVoters: Responses): (LogEnd | undefined)[] {
  const appliedByVoters = Math.max(0, ...[...ofVoters.values()].map(({ progress }) => progress?.appliedIndex ?? 0));
  return [...responses].map(([id, response]) => {
    const { progress } = response;
    if (ofVoters.has(id) || progress === undefined) return undefined;
    if (progress.leadership?.leader === id) return sentEndOf(id, response);
    const { logTerm, appliedIndex } = progress;
    return appliedIndex > appliedByVoters ? { logTerm, lastIndex: appliedIndex } : undefined;
  });
}

/** The end of the log that a peer may have sent. A leader's is ahead of its disk. */
function sentEndOf(id: bigint, { progress }: KnownMembers): LogEnd | undefined {
  if (progress?.leadership?.leader !== id) return progress;
  return { logTerm: progress.leadership.term, lastIndex: progress.leadership.appendedIndex };
}

/** The most up-to-date log (paper §5.4.1). It holds every committed entry that any of the other logs holds. */
function furthestOf(ends: readonly (LogEnd | undefined)[]): LogEnd | undefined {
  const reported = ends.filter((end) => end?.lastIndex !== undefined);
  const furthest = reported.find((end) => reported.every((other) => isUpToDate(end, other)));
  return furthest && { logTerm: furthest.logTerm, lastIndex: furthest.lastIndex };
}

/** etcd members do not report their last index; they are assumed to be up to date. */
function isUpToDate(log: LogEnd | undefined, end: LogEnd | undefined): boolean {
  if (log?.lastIndex === undefined || end?.lastIndex === undefined) return true;
  return log.logTerm > end.logTerm || (log.logTerm === end.logTerm && log.lastIndex >= end.lastIndex);
}
