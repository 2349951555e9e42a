/** Asks the peers whether they can replace this member's database or log. Silence counts as no. */
import type { Member } from '#core/membership/member.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import { newest, votersAmong, type KnownMembers } from '../peers/known-members.ts';
import type { PeerCalls, PeerCondition } from '../peers/peer-transport.ts';

export interface PeerSources {
  /** A healthy peer has a state from which this member's log continues. */
  readonly state: boolean;
  /** The other voters can elect a leader that holds all committed entries, without this member's log. */
  readonly log: boolean;
}

export interface SourceQuery {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** As this member last knew them. */
  readonly members: readonly Member[];
  /** This member's log continues from a state at this index or a later one. */
  readonly indexMin: number;
  /** Its data is unreadable and may return, so that waiting is better than a doubtful source. */
  readonly mayRecover: boolean;
}

export async function askForSources(calls: Pick<PeerCalls, 'members'>, query: SourceQuery): Promise<PeerSources> {
  const responses = new Map<bigint, KnownMembers>();
  const asked = new Set<string>();
  const ask = async ({ id, peerURLs }: Member): Promise<void> => {
    const address = `${id} ${peerURLs.join()}`;
    if (id === query.memberId || asked.has(address)) return;
    asked.add(address);
    const response = await calls.members(peerURLs).catch(() => undefined);
    if (response?.clusterId !== query.clusterId) return;
    responses.set(id, response);
    // Members may have been added or moved since.
    await Promise.all(response.members.map(ask));
  };
  await Promise.all(query.members.map(ask));
  return sourcesAmong(responses, query);
}

/** etcd members report no conditions. A member without a database lists no members. */
export function sourcesAmong(responses: ReadonlyMap<bigint, KnownMembers>, query: SourceQuery): PeerSources {
  const { memberId, indexMin, mayRecover } = query;
  const isFreeOf = (id: bigint, condition: PeerCondition): boolean =>
    responses.has(id) && responses.get(id)?.progress?.conditions?.includes(condition) !== true;
  const listing = [...responses].filter(([, { members }]) => members.length > 0);
  const healthy = listing.filter(([id]) => isFreeOf(id, 'no-database')).map(([, response]) => response);
  const holdsLog = ({ id }: Member): boolean =>
    isFreeOf(id, 'no-log') && (!mayRecover || isFreeOf(id, 'reconfiguring'));
  const hasQuorum = ({ members }: KnownMembers): boolean => {
    const voters = votersAmong(members);
    const others = voters.filter(({ id }) => id !== memberId);
    const needed = others.length === 1 ? 1 : quorumSize(voters.length);
    return others.filter(holdsLog).length >= needed;
  };
  return {
    state: healthy.some(({ progress }) => (progress?.appliedIndex ?? Infinity) >= indexMin),
    // A peer that offers no database, such as a stalled one, may be the only one that knows of a new voter.
    log: newest(healthy).some(hasQuorum) && newest(listing.map(([, response]) => response)).some(hasQuorum),
  };
}
