/** Applies committed membership changes to Raft, the database and the peer transport. */
import { EtcdError } from '#core/base/etcd-error.ts';
import { ConfChangeType, type ConfChange, type ConfState } from '#core/gen/raftpb.ts';
import type { Cluster, MemberChange } from '#core/membership/cluster.ts';
import { decodeMember, type Member } from '#core/membership/member.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { isForcedRemoval } from './forced-cluster.ts';

export interface MembershipDeps {
  readonly memberId: bigint;
  readonly cluster: Cluster;
  readonly learnersMax: number;
  readonly transport: PeerTransport;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly applyToRaft: (change: ConfChange) => ConfState;
  readonly isLeader: () => boolean;
  /** The longest that a removed member keeps running while the others may still need it. */
  readonly leaveMs: number;
  readonly onRemoved: () => void;
  readonly initial: ConfState;
  /** Members that the database may know nothing of yet. */
  readonly contacts: readonly Member[];
  /**
   * Members that the log removes by force. They may continue as a cluster of their own, whose leader would depose this
   * member. They are therefore no peers even while the earlier log is replayed.
   */
  readonly forcedOut: ReadonlySet<bigint>;
}

/** The least that a removed member keeps running, so that its responses and the commit index go out. */
const LEAVE_DELAY_MS = 1000;
/** How often it then checks whether it may exit. */
const LEAVE_POLL_MS = 100;
/** How long a removed member stays a peer. If it is the leader, it needs responses to choose a successor. */
const PEER_REMOVAL_DELAY_MS = 1000;

export class Membership {
  readonly #deps: MembershipDeps;
  #confState: ConfState;
  #cancelLeaving: (() => void) | undefined;
  /** Whether a peer has reported this member's removal. */
  #isRemovalKnown = false;

  constructor(deps: MembershipDeps) {
    this.#deps = deps;
    this.#confState = deps.initial;
    // The flags may be older than the cluster's last update of this member's peer URLs.
    const self = deps.cluster.member(deps.memberId);
    if (self !== undefined) deps.transport.updateSelf(self.peerURLs);
    for (const member of [...deps.contacts, ...deps.cluster.members()]) this.#addPeer(member);
  }

  /** The configuration at the applied index. */
  get confState(): ConfState {
    return this.#confState;
  }

  isRemoved(id: bigint): boolean {
    return this.#deps.forcedOut.has(id) || this.#deps.cluster.isRemoved(id);
  }

  /** Adds peers from a leader's snapshot. Until the snapshot is installed, the database may not list the leader. */
  meet(members: readonly Member[]): void {
    for (const member of members) this.#addPeer(member);
  }

  /** Call after a snapshot has replaced the membership. */
  restart(confState: ConfState): void {
    const { cluster, transport, memberId } = this.#deps;
    this.#confState = confState;
    const self = cluster.member(memberId);
    if (self !== undefined) transport.updateSelf(self.peerURLs);
    this.meet(cluster.members());
    for (const id of transport.peers()) if (cluster.member(id) === undefined) transport.removePeer(id);
  }

  /** Returns the error if the change is rejected. Every member rejects it alike, and it has no effect. */
  apply(conf: ConfChange): EtcdError | undefined {
    const { cluster, learnersMax, applyToRaft } = this.#deps;
    const change = changeOf(conf);
    try {
      cluster.checkChange(change, learnersMax);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#confState = applyToRaft({ ...conf, nodeId: 0n });
      return error;
    }
    this.#confState = applyToRaft(conf);
    this.#applyChange(change);
    if (isForcedRemoval(conf)) this.#deps.transport.removePeer(conf.nodeId);
    return undefined;
  }

  /** A peer has reported that this member was removed. Schedules the exit. */
  leave(): void {
    this.#isRemovalKnown = true;
    this.#leaveWhenPossible();
  }

  stop(): void {
    this.#cancelLeaving?.();
    this.#cancelLeaving ??= () => {};
  }

  #leaveWhenPossible(): void {
    if (this.#cancelLeaving !== undefined) return;
    const { clock, logger, leaveMs } = this.#deps;
    logger.warn('this member was removed from the cluster');
    this.#awaitLeaving(LEAVE_DELAY_MS, clock.monotonicMs() + leaveMs);
  }

  #awaitLeaving(waitMs: number, untilMs: number): void {
    const { clock, onRemoved } = this.#deps;
    this.#cancelLeaving = clock.after(waitMs, () => {
      if (this.#isNeeded && clock.monotonicMs() < untilMs) this.#awaitLeaving(LEAVE_POLL_MS, untilMs);
      else onRemoved();
    });
  }

  /**
   * A leader must transfer leadership first. Until a peer reports the removal, none may know that it is committed, not
   * even a new leader. They then still count this member in their quorum.
   */
  get #isNeeded(): boolean {
    return this.#deps.isLeader() || !this.#isRemovalKnown;
  }

  #applyChange(change: MemberChange): void {
    const { cluster, transport, memberId, clock, logger } = this.#deps;
    const { kind, member } = change;
    const id = member.id.toString(16);
    cluster.apply(change);
    switch (kind) {
      case 'add':
        this.#addPeer(member);
        logger.info('added member', { id, 'peer-urls': member.peerURLs, learner: member.isLearner });
        return;
      case 'promote':
        logger.info('promoted member', { id });
        return;
      case 'update':
        if (member.id === memberId) transport.updateSelf(member.peerURLs);
        else transport.updatePeer(member.id, member.peerURLs);
        logger.info('updated member', { id, 'peer-urls': member.peerURLs });
        return;
      case 'remove':
        logger.info('removed member', { id });
        if (member.id === memberId) this.#leaveWhenPossible();
        else clock.after(PEER_REMOVAL_DELAY_MS, () => transport.removePeer(member.id));
    }
  }

  #addPeer({ id, peerURLs }: Member): void {
    const { transport, memberId, forcedOut } = this.#deps;
    if (id !== memberId && !forcedOut.has(id)) transport.addPeer(id, peerURLs);
  }
}

export function changeOf(conf: ConfChange): MemberChange {
  if (conf.type === ConfChangeType.ConfChangeRemoveNode) {
    const member = { id: conf.nodeId, name: '', peerURLs: [], clientURLs: [], isLearner: false };
    return { kind: 'remove', member };
  }
  const { isPromote, ...member } = decodeMember(conf.context);
  if (isPromote) return { kind: 'promote', member };
  return { kind: conf.type === ConfChangeType.ConfChangeUpdateNode ? 'update' : 'add', member };
}
