/** --force-new-cluster: turns a member's log into that of a single-member cluster, after permanent quorum loss. */
import { EMPTY } from '#core/base/bytes.ts';
import {
  ConfChangeType,
  decodeConfChange,
  encodeConfChange,
  EntryType,
  type ConfChange,
  type ConfState,
  type Entry,
  type HardState,
} from '#core/gen/raftpb.ts';
import { encodeMember, encodePromotion, type Member } from '#core/membership/member.ts';

export interface ForcedClusterInput {
  readonly self: bigint;
  /** Used to add this member if the log ends before its addition. */
  readonly peerURLs: readonly string[];
  /** The configuration at `appliedIndex`. */
  readonly confState: ConfState;
  readonly appliedIndex: number;
  readonly hardState: HardState;
  /** The log. It may begin before `appliedIndex`. */
  readonly entries: readonly Entry[];
}

export interface ForcedCluster {
  /** The existing entries, followed by `changes`. */
  readonly entries: readonly Entry[];
  /** Committed changes that make this member a voter if necessary, and remove all others. IDs do not change. */
  readonly changes: readonly Entry[];
  readonly hardState: HardState;
}

/**
 * Commits the entire log. This member may not have learned of a commit that was acknowledged to a client, and the
 * members that would know are lost.
 */
export function forceNewCluster({ self, peerURLs, ...input }: ForcedClusterInput): ForcedCluster {
  const { confState, appliedIndex, hardState } = input;
  const lastIndex = Math.max(hardState.commit, input.entries.at(-1)?.index ?? 0);
  const { voters, learners } = membersAfter(
    confState,
    input.entries.filter(({ index }) => index > appliedIndex),
  );
  const changes: Entry[] = [];
  const change = (type: number, nodeId: bigint, context: Uint8Array): void => {
    const index = lastIndex + changes.length + 1;
    const data = encodeConfChange({ id: 0n, type, nodeId, context });
    changes.push({ type: EntryType.EntryConfChange, term: hardState.term, index, data });
  };
  // This change comes first, because a configuration must always have a voter.
  if (learners.has(self)) change(ConfChangeType.ConfChangeAddNode, self, encodePromotion(self));
  else if (!voters.has(self)) change(ConfChangeType.ConfChangeAddNode, self, encodeMember(newcomer(self, peerURLs)));
  const others = [...voters, ...learners].filter((id) => id !== self).sort((a, b) => (a < b ? -1 : 1));
  for (const id of others) change(ConfChangeType.ConfChangeRemoveNode, id, EMPTY);
  return {
    entries: [...input.entries, ...changes],
    changes,
    hardState: { ...hardState, commit: lastIndex + changes.length },
  };
}

/** No request has proposed a forced removal, so it has no ID. etcd writes it in the same way. */
export function isForcedRemoval({ type, id }: ConfChange): boolean {
  return type === ConfChangeType.ConfChangeRemoveNode && id === 0n;
}

/** The members that `entries` remove by force. Such entries are committed when they are written. */
export function forcedOut(entries: readonly Pick<Entry, 'type' | 'data'>[]): Set<bigint> {
  const changes = entries
    .filter(({ type }) => type === EntryType.EntryConfChange)
    .map(({ data }) => decodeConfChange(data));
  return new Set(changes.filter(isForcedRemoval).map(({ nodeId }) => nodeId));
}

/** The voters and learners after the configuration changes in `entries`. */
export function membersAfter(
  { voters: firstVoters, learners: firstLearners }: ConfState,
  entries: readonly Pick<Entry, 'type' | 'data'>[],
): { voters: Set<bigint>; learners: Set<bigint> } {
  const voters = new Set(firstVoters);
  const learners = new Set(firstLearners);
  for (const { type, data } of entries) {
    if (type !== EntryType.EntryConfChange) continue;
    const { type: kind, nodeId } = decodeConfChange(data);
    if (kind === ConfChangeType.ConfChangeUpdateNode) continue;
    voters.delete(nodeId);
    learners.delete(nodeId);
    if (kind === ConfChangeType.ConfChangeAddNode) voters.add(nodeId);
    else if (kind === ConfChangeType.ConfChangeAddLearnerNode) learners.add(nodeId);
  }
  return { voters, learners };
}

function newcomer(id: bigint, peerURLs: readonly string[]): Member {
  return { id, name: '', peerURLs: [...peerURLs].sort(), clientURLs: [], isLearner: false };
}
