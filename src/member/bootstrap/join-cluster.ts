/** What a member without data finds out before it joins a running cluster: its ID, and whether it has run before. */
import { messageOf } from '#core/base/thrown.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { CLUSTER_VERSION_MAX } from '#adapters/config/version.ts';
import { resolveUrl } from '#adapters/discovery/advertised-match.ts';
import { idText } from '#core/membership/cluster.ts';
import { memberId } from '#core/membership/ids.ts';
import type { Member } from '#core/membership/member.ts';
import { initialClusterEntries } from '#core/membership/peer-urls.ts';
import { INITIAL_CLUSTER_VERSION, canJoin } from '#core/membership/versions.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import type { InitialMember } from '#server/raft/bootstrap.ts';
import { DataLossCheck } from '#server/peers/data-loss-check.ts';
import { newest } from '#server/peers/known-members.ts';
import type { PeerCalls, PeerMembers } from '#server/peers/peer-transport.ts';
import { sleep } from '#server/sleep.ts';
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
  readonly signal?: AbortSignal | undefined;
}

interface FoundCluster extends PeerMembers {
  readonly self: Member;
}

export interface PreparedJoin extends FoundCluster {
  readonly rejoining: RejoiningOptions;
}

interface Discovered {
  readonly found: FoundCluster;
  readonly responses: readonly PeerMembers[];
}

/** A failure that a later attempt may not meet: a peer did not respond, or the peers that did may be lagging. */
class TransientJoinError extends Error {
  override readonly name = 'TransientJoinError';
}

/** Rejects with an Error of one line. Waits for as long as it cannot be decided whether this member has run before. */
export async function prepareJoin(
  config: ServerConfig,
  initialCluster: InitialCluster,
  deps: JoinDeps,
): Promise<PreparedJoin> {
  const { found, responses } = await findWithRetries(config, initialCluster, deps);
  const { self } = found;
  // An initial member began with a log. Any other member publishes its client URLs when it first runs.
  const hasRun =
    self.id === memberId(sha1, self.peerURLs, initialCluster.token) ||
    responses.flatMap((each) => each.members).some(({ id, clientURLs }) => id === self.id && clientURLs.length > 0);
  if (hasRun) return { ...found, rejoining: { isCertain: true } };
  const check = new DataLossCheck({ memberId: self.id, calls: deps.calls, clock: deps.clock, joined: found });
  const rejoining = await awaitFinding(check, found, deps);
  return rejoining === undefined ? prepareJoin(config, initialCluster, deps) : { ...found, rejoining };
}

/**
 * A lagging member may not know that this one has run, so enough voters must confirm that it has not (data-loss-check.ts).
 * Resolves with undefined if none of them lists this ID any more.
 */
async function awaitFinding(
  check: DataLossCheck,
  { members, self }: FoundCluster,
  { clock, logger, signal }: JoinDeps,
): Promise<RejoiningOptions | undefined> {
  const others = members.filter(({ id }) => id !== self.id);
  const urls = new Map(others.map(({ id, peerURLs }) => [id, peerURLs]));
  const wait = backoff(clock, signal);
  for (;;) {
    const finding = await check.poll(urls);
    if (finding.kind === 'has-run') return { isCertain: true };
    if (finding.kind === 'new') return { isCertain: false, voteFloor: finding.voteFloor };
    const lists = check.responses.map((response) => response.members);
    if (lists.length > 0 && !lists.flat().some(({ id }) => id === self.id)) return undefined;
    // The first contacts may all be removed before the check ends.
    for (const { id, peerURLs } of newest(check.responses).flatMap((response) => response.members))
      if (!members.some((first) => first.id === id)) urls.set(id, peerURLs);
    await wait(() =>
      logger.warn('waiting for a quorum of the other voters to confirm that this member has never run', {
        member: self.id.toString(16),
        'waiting-for': check.awaited.map(({ id, name, peerURLs }) => `${name || id.toString(16)}=${peerURLs.join()}`),
        hint: 'start these members; if they or their data are lost, restart the newest survivor with --force-new-cluster and add this member again',
      }),
    );
  }
}

/** Returns a function that waits before the next attempt, and calls `warn` when a warning is due. */
function backoff(clock: Clock, signal: AbortSignal | undefined): (warn: () => void) => Promise<void> {
  let retryMs = RETRY_MS_MIN;
  let warnAtMs = clock.monotonicMs() + FIRST_WARNING_MS;
  return (warn) => {
    signal?.throwIfAborted();
    if (clock.monotonicMs() >= warnAtMs) {
      warnAtMs = clock.monotonicMs() + NEXT_WARNING_MS;
      warn();
    }
    const delayMs = retryMs;
    retryMs = Math.min(2 * retryMs, RETRY_MS_MAX);
    return sleep(clock, delayMs, signal);
  };
}

/** Finds the cluster and checks its version. Retries transient failures for `joinRetryMs`. */
async function findWithRetries(
  config: ServerConfig,
  initialCluster: InitialCluster,
  { calls, clock, logger, signal }: JoinDeps,
): Promise<Discovered> {
  const deadlineMs = clock.monotonicMs() + config.joinRetryMs;
  const wait = backoff(clock, signal);
  for (;;) {
    try {
      const discovered = await findCluster(config, initialCluster, calls);
      await checkVersions(discovered.found, calls);
      return discovered;
    } catch (error) {
      if (!(error instanceof TransientJoinError)) throw error;
      const { message } = error;
      if (clock.monotonicMs() >= deadlineMs) {
        throw new Error(
          `cannot fetch cluster info from peer urls: ${message}; gave up after ${config.joinRetryMs / 1000} s: ` +
            'check --initial-cluster and that its members are reachable, then start this member again',
          { cause: error },
        );
      }
      await wait(() => logger.warn('cannot join the cluster yet; retrying', { error: message }));
    }
  }
}

/**
 * Asks all members, and takes the newest list that matches the flags. A lagging member may list an earlier, removed member
 * at the same URLs, or may stay behind until this one has joined and there is a quorum again.
 */
async function findCluster(
  { name, learnersMax }: ServerConfig,
  initialCluster: InitialCluster,
  calls: PeerCalls,
): Promise<Discovered> {
  const urls = initialCluster.members.filter((member) => member.name !== name).flatMap(({ peerURLs }) => [...peerURLs]);
  if (urls.length === 0) throw new Error('--initial-cluster-state=existing: --initial-cluster names no other member');
  const outcomes = await Promise.allSettled(urls.map((url) => calls.members([url])));
  const responses = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
  const matching: FoundCluster[] = [];
  let mismatch: string | undefined;
  let mayResolveLater = false;
  for (const response of responses.filter(({ members }) => members.length > 0)) {
    try {
      matching.push({ ...response, self: await matchMembers(initialCluster, response.members, name) });
    } catch (error) {
      mismatch ??= messageOf(error);
      mayResolveLater ||= error instanceof TransientJoinError;
    }
  }
  const [found] = newest(matching);
  if (found !== undefined) {
    const learners = found.members.filter(({ isLearner }) => isLearner).length;
    if (learners <= learnersMax) return { found, responses };
    mismatch = `too many learner members in cluster: ${learners}`;
  }
  const missing = outcomes.flatMap((outcome, at) => {
    if (outcome.status === 'rejected') return [messageOf(outcome.reason)];
    return outcome.value.members.length === 0 ? [`${urls[at]} has not heard of any member yet`] : [];
  });
  // A missing list may be the newest, but only a member of the cluster can have it. Installers such as Kubespray also
  // name members that they add later, and count on this start to fail quickly.
  const own = initialCluster.members.find((member) => member.name === name)?.peerURLs ?? [];
  const heard = urls.filter((_, at) => outcomes[at]?.status === 'fulfilled' && outcomes[at].value.members.length > 0);
  const haveAllResponded = responses
    .flatMap(({ members }) => members)
    .every(({ peerURLs }) => peerURLs.some((url) => heard.includes(url) || own.includes(url)));
  if (mismatch !== undefined && (missing.length === 0 || haveAllResponded) && !mayResolveLater)
    throw new Error(mismatch);
  throw new TransientJoinError((mismatch === undefined ? missing : [mismatch, ...missing]).join('; '));
}

/** Finds this member in the cluster's list. Rejects if --initial-cluster differs from that list. */
async function matchMembers(
  { members: initial, names }: InitialCluster,
  members: readonly Member[],
  name: string,
): Promise<Member> {
  if (initial.length !== members.length) {
    // The peers may wait for this member before they serve clients, so the operator cannot ask them for the list.
    const listed = members.flatMap((member) => initialClusterEntries(idText(member.id), member.name, member.peerURLs));
    throw new Error(
      `error validating peerURLs: member count is unequal: --initial-cluster has ${initial.length}, ` +
        `the cluster ${members.length} (${listed.join(',')})`,
    );
  }
  const pairs = new Map<Member, InitialMember>();
  const pairBy = async (spell: (url: string) => string | Promise<string>): Promise<void> => {
    const keyOf = async ({ peerURLs }: InitialMember): Promise<string> =>
      (await Promise.all(peerURLs.map(async (url) => await spell(url)))).sort().join();
    const paired = new Set(pairs.values());
    const known = members.filter((member) => !pairs.has(member));
    const listed = initial.filter((member) => !paired.has(member));
    const [knownKeys, listedKeys] = await Promise.all([Promise.all(known.map(keyOf)), Promise.all(listed.map(keyOf))]);
    for (const [at, member] of known.entries()) {
      const key = knownKeys[at] ?? '';
      const found = listed[listedKeys.indexOf(key)];
      // Two members at one address cannot be told apart.
      if (found !== undefined && knownKeys.indexOf(key) === knownKeys.lastIndexOf(key)) pairs.set(member, found);
    }
  };
  // Names that are spelled alike are not looked up: those of members that are down may not resolve.
  await pairBy((url) => url);
  if (names !== undefined) {
    await pairBy((url) => resolveUrl(url, names)).catch((error: unknown) => {
      throw new TransientJoinError(`error validating peerURLs: ${messageOf(error)}`, { cause: error });
    });
  }
  const unknown = members.find((member) => !pairs.has(member));
  if (unknown !== undefined) {
    const shown = `${unknown.id.toString(16)}, [${unknown.peerURLs.toSorted().join()}]`;
    throw new Error(`error validating peerURLs: PeerURLs: no match found for existing member (${shown})`);
  }
  const self = members.find((member) => pairs.get(member)?.name === name);
  if (self === undefined) throw new Error(`member ${name} is not in the initial cluster`);
  return self;
}

/** Throws if this member cannot serve the cluster's version. */
async function checkVersions({ members, self }: FoundCluster, calls: PeerCalls): Promise<void> {
  const others = members.filter(({ id }) => id !== self.id);
  const outcomes = await Promise.allSettled(others.map(({ peerURLs }) => calls.versions(peerURLs)));
  const failures = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [messageOf(outcome.reason)] : []));
  if (failures.length === others.length) {
    throw new TransientJoinError(`no member reported its version: ${failures.join('; ')}`);
  }
  // A cluster without a version yet accepts any member: it may need this one to agree on a version.
  const versions = outcomes.map((outcome) =>
    outcome.status === 'fulfilled' ? (outcome.value.cluster ?? INITIAL_CLUSTER_VERSION) : undefined,
  );
  if (canJoin(versions, CLUSTER_VERSION_MAX)) return;
  const found = versions.map((version) => version ?? 'unknown').join(', ');
  throw new Error(
    `incompatible with current running cluster: its members say ${found}, this one supports up to ${CLUSTER_VERSION_MAX}`,
  );
}
