/**
 * Keeps Raft from following a peer whose history conflicts with this member's.
 *
 * Cluster and member IDs derive from the flags. A first member that lost its disk therefore bootstraps again under the same IDs,
 * and writes other entries at the same index and term. Raft cannot tell the two logs apart, so this guard filters its input.
 *
 * A message from a member that is neither current nor removed here has two explanations: this member lags, or the histories
 * differ. A member can run only after its addition has committed, which gives two proofs of a conflict:
 *
 * 1. This member completes a linearizable read, and still does not know the sender. A sole voter cannot lag, so it never admits
 *    an unknown sender and needs no other proof.
 * 2. The sender has applied its own addition and does not know one of the members here, not even as removed. In a common history
 *    that member was added before the sender. This proof needs no quorum; the sender is admitted only once it has failed.
 *
 * A third proof covers known senders: the logs of a leader and its follower disagree about an entry that the follower has committed.
 *
 * All requests are ones that etcd members answer.
 */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { isFromLeader } from '#core/raft/messages.ts';
import type { RaftNode } from '../raft/raft-node.ts';
import type { PeerCalls, PeerTransport } from './peer-transport.ts';

export interface HistoryConflict {
  readonly peer: bigint;
  readonly peerURLs: readonly string[];
  /** The proof, for the operator. */
  readonly reason: string;
  /** The peer is a member here too (proof 3), so the conflict is within this cluster. */
  readonly isMember: boolean;
}

export interface HistoryGuardDeps {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly cluster: Pick<Cluster, 'isRemoved' | 'member' | 'members'>;
  readonly node: Pick<
    RaftNode,
    'commitIndex' | 'isLeader' | 'isSoleVoter' | 'lastIndex' | 'linearizable' | 'term' | 'termAt'
  >;
  readonly transport: Pick<PeerTransport, 'peers' | 'remoteUrls'>;
  readonly calls: Pick<PeerCalls, 'knowsMember' | 'members'>;
  /** True while committed entries of the last run are not applied, so the member list may lack entries that the log has. */
  readonly isReplaying: () => boolean;
  /** True while the member is being given the leader's state: its own may be an early one in which it was the sole voter. */
  readonly isCatchingUp: () => boolean;
  /** Either stops the member or returns; the peer is rejected in both cases. Repeated while the peer keeps sending. */
  readonly onConflict: (conflict: HistoryConflict) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A sender that is neither a current nor a removed member here. */
interface UnknownPeer {
  /** Its messages reach Raft. Never true together with `conflict`. */
  isAdmitted: boolean;
  conflict: HistoryConflict | undefined;
  /** Consecutive comparisons in which it did not know one of the members here. */
  mismatches: number;
  /** Monotonic time of the next comparison of members; Infinity while one is in flight. */
  nextComparisonMs: number;
  /** Likewise, of the next linearizable read. */
  nextReadMs: number;
  nextReportMs: number;
}

/** Anyone who reaches the peer port can claim any ID. The oldest entry is evicted. */
const UNKNOWN_PEERS_MAX = 16;
const RETRY_MS = 200;
const REPORT_MS = 60_000;
/** A peer that restarts between the two requests of a comparison answers the second from an older state. */
const MISMATCHES_MIN = 2;

export class HistoryGuard {
  readonly #deps: HistoryGuardDeps;
  readonly #unknown = new Map<bigint, UnknownPeer>();
  /** A known member whose log conflicted in this term. It may return later with an empty disk and the same ID. */
  #rejectedMember: { readonly id: bigint; readonly term: number } | undefined;

  constructor(deps: HistoryGuardDeps) {
    this.#deps = deps;
  }

  /** Whether the message may reach Raft. Raft's senders repeat what is dropped here. */
  admits(message: Message): boolean {
    const { type, from } = message;
    if (this.#isKnown(from)) return this.#matchesLog(message);
    // Only a member that has applied its own addition campaigns or leads.
    if (isFromLeader(type) || type === MessageType.MsgVote || type === MessageType.MsgPreVote) this.#examine(from);
    return this.#unknown.get(from)?.isAdmitted === true && this.#matchesLog(message);
  }

  /** An unknown member tried to open a stream. Learners and followers send nothing else to a member that does not lead them. */
  dialedBy(id: bigint): void {
    if (this.#isKnown(id)) return;
    const peer = this.#track(id);
    if (peer.conflict !== undefined) this.#report(peer, peer.conflict);
    else void this.#readBarrier(id, peer, () => this.#listsBoth(id));
  }

  /** A dial claims less than a Raft message does: a member that replays its log also dials members that its cluster has removed. */
  async #listsBoth(id: bigint): Promise<boolean> {
    const members = await this.#membersOf(id);
    return members !== undefined && members.has(id) && members.has(this.#deps.memberId);
  }

  /** A member that is still catching up has peers that its applied state does not list yet. */
  #isKnown(id: bigint): boolean {
    const { cluster, transport } = this.#deps;
    return cluster.member(id) !== undefined || cluster.isRemoved(id) || transport.peers().includes(id);
  }

  #matchesLog(message: Message): boolean {
    const { from, term } = message;
    if (this.#rejectedMember?.id === from && this.#rejectedMember.term === term) return false;
    const index = term < this.#deps.node.term ? undefined : this.#conflictingIndex(message);
    if (index === undefined) return true;
    this.#rejectedMember = { id: from, term };
    this.#deps.onConflict(this.#conflictWith(from, `its log differs at the committed index ${index}`));
    return false;
  }

  /** Proof 3. A leader holds every entry that is committed in its own or an earlier term (leader completeness). */
  #conflictingIndex({ type, term, reject, index, logTerm, entries }: Message): number | undefined {
    const { node } = this.#deps;
    if (type === MessageType.MsgAppResp) {
      // A leader that restarted is a follower of its old term, and may have lost entries that it had sent.
      return node.isLeader && term === node.term && !reject && index > node.lastIndex ? index : undefined;
    }
    const { commitIndex } = node;
    if (type !== MessageType.MsgApp || index > commitIndex) return undefined;
    const differs = (at: number, leaderTerm: number): boolean => (node.termAt(at) ?? leaderTerm) !== leaderTerm;
    if (differs(index, logTerm)) return index;
    for (const entry of entries) {
      if (entry.index > commitIndex) break;
      if (differs(entry.index, entry.term)) return entry.index;
    }
    return undefined;
  }

  #examine(id: bigint): void {
    const { node, isReplaying, isCatchingUp } = this.#deps;
    const peer = this.#track(id);
    if (peer.conflict !== undefined) return this.#report(peer, peer.conflict);
    if (isReplaying()) return;
    void this.#readBarrier(id, peer);
    if (!peer.isAdmitted && (!node.isSoleVoter || isCatchingUp())) void this.#compareMembers(id, peer);
  }

  /** Proof 1. */
  async #readBarrier(id: bigint, peer: UnknownPeer, exists?: () => Promise<boolean>): Promise<void> {
    const { node, clock } = this.#deps;
    if (clock.monotonicMs() < peer.nextReadMs) return;
    peer.nextReadMs = Infinity;
    const isCurrent = (exists === undefined || (await exists())) && (await succeeds(node.linearizable()));
    peer.nextReadMs = clock.monotonicMs() + RETRY_MS;
    if (isCurrent && !this.#isKnown(id)) this.#reject(id, peer, 'it was never a member in this history');
  }

  /** Proof 2. */
  async #compareMembers(id: bigint, peer: UnknownPeer): Promise<void> {
    const { clock, logger } = this.#deps;
    if (clock.monotonicMs() < peer.nextComparisonMs) return;
    peer.nextComparisonMs = Infinity;
    const missing = await this.#membersUnknownTo(id);
    peer.nextComparisonMs = clock.monotonicMs() + RETRY_MS;
    if (missing === undefined || peer.conflict !== undefined || this.#isKnown(id)) return;
    if (missing.length === 0) {
      peer.isAdmitted = true;
      logger.info('admitted a peer that joined while this member was behind', { 'peer-id': id.toString(16) });
    } else if (++peer.mismatches >= MISMATCHES_MIN) {
      this.#reject(id, peer, `it never had member ${missing.map((each) => each.toString(16)).join(', ')}`);
    }
  }

  /** Undefined if the peer does not respond, or has not applied its own addition. */
  async #membersUnknownTo(id: bigint): Promise<bigint[] | undefined> {
    const { memberId, cluster, calls } = this.#deps;
    const own = cluster.members().filter((member) => member.id !== memberId);
    const theirs = await this.#membersOf(id);
    if (theirs?.has(id) !== true) return undefined;
    const absent = own.map((member) => member.id).filter((member) => !theirs.has(member));
    const known = await Promise.all(absent.map((member) => calls.knowsMember(this.#urlsOf(id), member))).catch(
      () => undefined,
    );
    return known && absent.filter((_, at) => known[at] === false);
  }

  async #membersOf(id: bigint): Promise<ReadonlySet<bigint> | undefined> {
    const { calls, clusterId } = this.#deps;
    const response = await calls.members(this.#urlsOf(id)).catch(() => undefined);
    return response?.clusterId === clusterId ? new Set(response.members.map((member) => member.id)) : undefined;
  }

  #reject(id: bigint, peer: UnknownPeer, reason: string): void {
    peer.isAdmitted = false;
    peer.conflict = this.#conflictWith(id, reason);
    this.#report(peer, peer.conflict);
  }

  #report(peer: UnknownPeer, conflict: HistoryConflict): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs < peer.nextReportMs) return;
    peer.nextReportMs = nowMs + REPORT_MS;
    this.#deps.onConflict(conflict);
  }

  #conflictWith(peer: bigint, reason: string): HistoryConflict {
    return { peer, peerURLs: this.#urlsOf(peer), reason, isMember: this.#isKnown(peer) };
  }

  #urlsOf(id: bigint): readonly string[] {
    const { cluster, transport } = this.#deps;
    return cluster.member(id)?.peerURLs ?? transport.remoteUrls(id) ?? [];
  }

  #track(id: bigint): UnknownPeer {
    let peer = this.#unknown.get(id);
    if (peer !== undefined) return peer;
    const [oldest] = this.#unknown.keys();
    if (oldest !== undefined && this.#unknown.size >= UNKNOWN_PEERS_MAX) this.#unknown.delete(oldest);
    peer = {
      isAdmitted: false,
      conflict: undefined,
      mismatches: 0,
      nextComparisonMs: 0,
      nextReadMs: 0,
      nextReportMs: 0,
    };
    this.#unknown.set(id, peer);
    return peer;
  }
}

async function succeeds(work: Promise<void> | undefined): Promise<boolean> {
  try {
    await work;
    return true;
  } catch {
    return false;
  }
}
