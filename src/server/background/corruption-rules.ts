/** Decides from the members' hashes which members are corrupt (etcd-behaviour §9.5, §2.11). */
import type { CompactionHash, HashKv } from '#core/mvcc/hash-kv.ts';
import { quorumSize } from '#core/raft/quorum.ts';

/** A peer's response to a request for its hash at a revision. */
export interface PeerHash {
  readonly id: bigint;
  /** undefined if the peer did not respond, or does not have that revision. */
  readonly response: (CompactionHash & { /** Current revision. */ readonly revision: number }) | undefined;
}

/** The member ID in an alarm when hashes differ but the corrupt member cannot be identified. */
export const UNKNOWN_MEMBER = 0n;

/** The peers that report a different hash for the same revision and compact revision. */
export function differing(own: CompactionHash, peers: readonly PeerHash[]): bigint[] {
  return peers
    .filter(({ response }) => response?.compactRevision === own.compactRevision && !agree(own, response.hash))
    .map(({ id }) => id);
}

function agree({ hash, twin }: CompactionHash, other: number): boolean {
  return other === hash || other === twin;
}

/**
 * Returns the first member whose data must be wrong, or undefined. The leader hashes its own data twice, so that
 * entries applied during the check do not incriminate a peer:
 *
 * 1. The leader hashes its data (`before`).
 * 2. The peers hash the same revision and respond.
 * 3. The leader applies everything committed so far, and hashes again (`after`).
 */
export function suspectOf(self: bigint, before: HashKv, after: HashKv, peers: readonly PeerHash[]): bigint | undefined {
  const isSameHistory = before.hashRevision === after.hashRevision && before.compactRevision === after.compactRevision;
  if (isSameHistory && before.hash !== after.hash) return self;
  const different = new Set(differing(before, peers));
  return peers.find(({ id, response }) => {
    if (response === undefined) return false;
    // No peer can have applied more than the leader has by now.
    const isAhead = response.revision > after.revision || response.compactRevision > after.compactRevision;
    return isAhead || different.has(id);
  })?.id;
}

export interface CompactionVerdict {
  /** The members to raise an alarm for; UNKNOWN_MEMBER if no hash has a majority. */
  readonly corrupt: readonly bigint[];
  /** Corruption was found or every member agreed, so earlier compactions need no check. */
  readonly isConclusive: boolean;
}

/**
 * On the leader: compares the hashes that the members computed during a compaction. The majority is taken to be right.
 */
export function compactionVerdict(self: bigint, own: CompactionHash, peers: readonly PeerHash[]): CompactionVerdict {
  const idsByHash = new Map([[own.hash, [self]]]);
  let responded = 0;
  for (const { id, response } of peers) {
    if (response?.compactRevision !== own.compactRevision) continue;
    responded++;
    const hash = agree(own, response.hash) ? own.hash : response.hash;
    idsByHash.getOrInsert(hash, []).push(id);
  }
  if (idsByHash.size === 1) return { corrupt: [], isConclusive: responded === peers.length };
  const quorum = quorumSize(peers.length + 1);
  const groups = [...idsByHash.values()];
  const most = groups.find((ids) => ids.length >= quorum);
  const corrupt = most === undefined ? [UNKNOWN_MEMBER] : groups.filter((ids) => ids !== most).flat();
  return { corrupt, isConclusive: true };
}
