/** What a member without data finds out before it joins a running cluster: its ID, and whether it has run before. */
import { messageOf } from '../base/thrown.ts';
import type { ServerConfig } from '../config/server-config.ts';
import { ETCD_COMPAT_VERSION } from '../config/version.ts';
import { memberId } from '../membership/ids.ts';
import type { Member } from '../membership/member.ts';
import { INITIAL_CLUSTER_VERSION, canJoin } from '../membership/versions.ts';
import { sha1 } from '../platform/sha1.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { RejoiningOptions } from '../raft/types.ts';
import type { InitialMember } from '../server/raft/bootstrap.ts';
import { DataLossCheck } from '../server/peers/data-loss-check.ts';
import { newest, roleOf } from '../server/peers/known-members.ts';
import type { PeerCalls, PeerMembers } from '../server/peers/peer-transport.ts';
import type { InitialCluster } from './initial-members.ts';

/** Under write load a follower is often a few entries behind for a moment, so the first retries come quickly. */
const RETRY_MS_MIN = 5;
const RETRY_MS_MAX = 250;
const FIRST_WARNING_MS = 1000;
const NEXT_WARNING_MS = 10_000;

export interface JoinDeps {
  readonly calls: PeerCalls;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface FoundCluster extends PeerMembers {
  readonly self: Member;
}

export interface PreparedJoin extends FoundCluster {
  readonly rejoining: RejoiningOptions;
}

/** Rejects with an Error of one line. Waits for as long as it cannot be decided whether this member has run before. */
export async function prepareJoin(
  config: ServerConfig,
  initialCluster: InitialCluster,
  deps: JoinDeps,
): Promise<PreparedJoin> {
  const { found, responses } = await findCluster(config, initialCluster, deps.calls);
  const { members, self } = found;
  await checkVersions(
    members.filter(({ id }) => id !== self.id),
    deps.calls,
  );
  const learners = members.filter(({ isLearner }) => isLearner).length;
  if (learners > config.learnersMax) throw new Error(`too many learner members in cluster: ${learners}`);
  // An initial member began with a log. Any other member publishes its client URLs when it first runs.
  const hasRun =
    self.id === memberId(sha1, self.peerURLs, initialCluster.token) ||
    responses.flatMap((each) => each.members).some(({ id, clientURLs }) => id === self.id && clientURLs.length > 0);
  if (hasRun) return { ...found, rejoining: { isCertain: true, ...roleOf(self, responses) } };
  const check = new DataLossCheck({ memberId: self.id, calls: deps.calls, clock: deps.clock, joined: found });
  const isNew = await isConfirmedNew(check, found, deps);
  if (isNew === undefined) return prepareJoin(config, initialCluster, deps);
  return { ...found, rejoining: { isCertain: !isNew, ...roleOf(self, [...responses, ...check.responses]) } };
}

/**
 * A lagging member may not know that this one has run, so enough voters must confirm that it has not (data-loss-check.ts).
 * Resolves with false as soon as one of them knows better, and with undefined if none of them lists this ID any more.
 */
async function isConfirmedNew(
  check: DataLossCheck,
  { members, self }: FoundCluster,
  { clock, logger }: JoinDeps,
): Promise<boolean | undefined> {
  const others = members.filter(({ id }) => id !== self.id);
  const urls = new Map(others.map(({ id, peerURLs }) => [id, peerURLs]));
  let warnAtMs = clock.monotonicMs() + FIRST_WARNING_MS;
  for (let retryMs = RETRY_MS_MIN; ; retryMs = Math.min(2 * retryMs, RETRY_MS_MAX)) {
    const finding = await check.poll(urls);
    if (finding.kind !== 'undecided') return finding.kind === 'new';
    const lists = check.responses.map((response) => response.members);
    if (lists.length > 0 && !lists.flat().some(({ id }) => id === self.id)) return undefined;
    if (clock.monotonicMs() >= warnAtMs) {
      warnAtMs = clock.monotonicMs() + NEXT_WARNING_MS;
      logger.warn('waiting for a quorum of the other voters to confirm that this member has never run', {
        member: self.id.toString(16),
        'waiting-for': check.awaited.map(({ id, name, peerURLs }) => `${name || id.toString(16)}=${peerURLs.join()}`),
        hint: 'start these members; if they are lost, restart the newest survivor with --force-new-cluster and add this member again',
      });
    }
    await new Promise<void>((resolve) => void clock.after(retryMs, resolve));
  }
}

/**
 * Asks all members, and takes the newest list that matches the flags. A lagging member may list an earlier, removed member
 * at the same URLs, or may stay behind until this one has joined and there is a quorum again.
 */
async function findCluster(
  { name }: ServerConfig,
  initialCluster: InitialCluster,
  calls: PeerCalls,
): Promise<{ readonly found: FoundCluster; readonly responses: readonly PeerMembers[] }> {
  const urls = initialCluster.members.filter((member) => member.name !== name).flatMap(({ peerURLs }) => [...peerURLs]);
  if (urls.length === 0) throw new Error('--initial-cluster-state=existing: --initial-cluster names no other member');
  const outcomes = await Promise.allSettled(urls.map((url) => calls.members([url])));
  const responses = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
  const matching: FoundCluster[] = [];
  let mismatch: unknown;
  for (const response of responses.filter(({ members }) => members.length > 0)) {
    try {
      matching.push({ ...response, self: matchMembers(initialCluster.members, response.members, name) });
    } catch (error) {
      mismatch ??= error;
    }
  }
  const [found] = newest(matching);
  if (found !== undefined) return { found, responses };
  if (mismatch !== undefined) throw mismatch;
  const [first] = outcomes;
  const cause = first?.status === 'rejected' ? messageOf(first.reason) : `${urls[0]} has not heard of any member yet`;
  throw new Error(`cannot fetch cluster info from peer urls: ${cause}`);
}

/** Finds this member in the cluster's list. Throws if --initial-cluster differs from that list. */
function matchMembers(initial: readonly InitialMember[], members: readonly Member[], name: string): Member {
  if (initial.length !== members.length) {
    throw new Error(
      `error validating peerURLs: member count is unequal: --initial-cluster has ${initial.length}, ` +
        `the cluster ${members.length}`,
    );
  }
  let self: Member | undefined;
  for (const member of members) {
    const known = [...member.peerURLs].sort().join();
    const found = initial.find(({ peerURLs }) => [...peerURLs].sort().join() === known);
    if (found === undefined) {
      const id = member.id.toString(16);
      throw new Error(`error validating peerURLs: PeerURLs: no match found for existing member (${id}, [${known}])`);
    }
    if (found.name === name) self = member;
  }
  if (self === undefined) throw new Error(`member ${name} is not in the initial cluster`);
  return self;
}

/** Throws if this member cannot serve the cluster's version. */
async function checkVersions(others: readonly Member[], calls: PeerCalls): Promise<void> {
  const versions = await Promise.all(
    others.map(({ peerURLs }) =>
      calls.versions(peerURLs).then(
        // A cluster without a version yet accepts any member: it may need this one to agree on a version.
        ({ cluster }) => cluster ?? INITIAL_CLUSTER_VERSION,
        () => undefined,
      ),
    ),
  );
  if (canJoin(versions, ETCD_COMPAT_VERSION)) return;
  const found = versions.map((version) => version ?? 'unknown').join(', ');
  throw new Error(
    `incompatible with current running cluster: its members say ${found}, this one is ${ETCD_COMPAT_VERSION}`,
  );
}
