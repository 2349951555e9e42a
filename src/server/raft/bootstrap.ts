/** Derives a new cluster's IDs, and the entries that every initial member's log starts with. */
import type { Entry, HardState } from '#core/gen/raftpb.ts';
import { ConfChangeType, encodeConfChange, EntryType } from '#core/gen/raftpb.ts';
import { clusterId, memberId, type Sha1 } from '#core/membership/ids.ts';
import { encodeMember, type Member } from '#core/membership/member.ts';

/** The term of the bootstrap entries. An entry with a later term comes from an elected leader. */
export const BOOTSTRAP_TERM = 1;

/** One `name=url,url` group of --initial-cluster. */
export interface InitialMember {
  readonly name: string;
  readonly peerURLs: readonly string[];
}

export interface Bootstrap {
  readonly clusterId: bigint;
  /** Ascending by id; without client URLs, which members publish once they run. */
  readonly members: readonly Member[];
  readonly self: Member;
  /** One conf change per member, indexes from 1, term 1: the same on every member. */
  readonly entries: readonly Entry[];
  /** Marks all bootstrap entries as committed. */
  readonly hardState: HardState;
}

/** `selfName` must be among the members. */
export function bootstrap(
  sha1: Sha1,
  initialMembers: readonly InitialMember[],
  token: string,
  selfName: string,
): Bootstrap {
  const named = initialMembers.map(({ name, peerURLs }) => ({ name, member: newMember(sha1, name, peerURLs, token) }));
  const members = named.map(({ member }) => member).sort((a, b) => (a.id < b.id ? -1 : 1));
  const self = named.find(({ name }) => name === selfName)?.member;
  if (self === undefined) throw new Error(`member ${selfName} is not in the initial cluster`);
  const entries = members.map((member, at) => ({
    type: EntryType.EntryConfChange,
    term: BOOTSTRAP_TERM,
    index: at + 1,
    data: encodeConfChange({
      id: 0n,
      type: ConfChangeType.ConfChangeAddNode,
      nodeId: member.id,
      context: encodeMember(member),
    }),
  }));
  return {
    clusterId: clusterId(
      sha1,
      members.map(({ id }) => id),
    ),
    members,
    self,
    entries,
    hardState: { term: BOOTSTRAP_TERM, vote: 0n, commit: entries.length },
  };
}

function newMember(sha1: Sha1, name: string, peerURLs: readonly string[], token: string): Member {
  const sorted = [...peerURLs].sort();
  return { id: memberId(sha1, sorted, token), name, peerURLs: sorted, clientURLs: [], isLearner: false };
}
