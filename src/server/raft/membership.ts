/** Carries out changes of the members when their entries are applied: in Raft, in the database, and towards the peers. */
import { EtcdError } from '../../base/etcd-error.ts';
import { ConfChangeType, type ConfChange, type ConfState } from '../../gen/raftpb.ts';
import type { Cluster, MemberChange } from '../../membership/cluster.ts';
import { decodeMember, type Member } from '../../membership/member.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';

export interface MembershipDeps {
  readonly memberId: bigint;
  readonly cluster: Cluster;
  readonly learnersMax: number;
  readonly transport: PeerTransport;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly applyToRaft: (change: ConfChange) => ConfState;
  readonly isLeader: () => boolean;
  readonly knowsLeader: () => boolean;
  /** How long this member stays at most after it was removed, for as long as the others may need it. */
  readonly leaveMs: number;
  readonly onRemoved: () => void;
  readonly initial: ConfState;
  /** Members that the database may know nothing of yet. */
  readonly contacts: readonly Member[];
}

/** For answers to leave, and for the others to learn that the removal is committed. */
const LEAVE_LOOK_MS = 1000;
/** How long a removed member is still answered: if it leads, it needs to know who can take over. */
const FAREWELL_MS = 1000;

export class Membership {
  readonly #deps: MembershipDeps;
  #confState: ConfState;
  #cancelLeaving: (() => void) | undefined;
  /** Others know that this member was removed. */
  #isRemovalKnown = false;

  constructor(deps: MembershipDeps) {
    this.#deps = deps;
    this.#confState = deps.initial;
    // The flags may be older than what the cluster was told since.
    const self = deps.cluster.member(deps.memberId);
    if (self !== undefined) deps.transport.updateSelf(self.peerURLs);
    for (const member of [...deps.contacts, ...deps.cluster.members()]) this.#addPeer(member);
  }

  /** Who votes after the last entry that was applied. */
  get confState(): ConfState {
    return this.#confState;
  }

  /** Members as a snapshot from the leader has them: the database may not know the leader until it is taken over. */
  meet(members: readonly Member[]): void {
    for (const member of members) this.#addPeer(member);
  }

  /** The cluster was replaced by its state at a snapshot. */
  restart(confState: ConfState): void {
    const { cluster, transport, memberId } = this.#deps;
    this.#confState = confState;
    const self = cluster.member(memberId);
    if (self !== undefined) transport.updateSelf(self.peerURLs);
    this.meet(cluster.members());
    for (const id of transport.peers()) if (cluster.member(id) === undefined) transport.removePeer(id);
  }

  /** Returns why the change is refused; then it changes nothing, on any member. */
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
    this.#carryOut(change);
    return undefined;
  }

  /** Others say that this member was removed: the process ends. */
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
    this.#awaitLeaving(clock.monotonicMs() + leaveMs);
  }

  #awaitLeaving(untilMs: number): void {
    const { clock, onRemoved } = this.#deps;
    this.#cancelLeaving = clock.after(LEAVE_LOOK_MS, () => {
      if (this.#isNeeded && clock.monotonicMs() < untilMs) this.#awaitLeaving(untilMs);
      else onRemoved();
    });
  }

  /**
   * A leader has to hand over. And where nobody leads, the others may not know yet that the removal is committed: without this
   * member's vote the other one of two could not be elected any more.
   */
  get #isNeeded(): boolean {
    const { isLeader, knowsLeader } = this.#deps;
    return isLeader() || !(knowsLeader() || this.#isRemovalKnown);
  }

  #carryOut({ kind, member }: MemberChange): void {
    const { cluster, transport, memberId, clock, logger } = this.#deps;
    const id = member.id.toString(16);
    switch (kind) {
      case 'add':
        cluster.add(member);
        this.#addPeer(member);
        logger.info('added member', { id, 'peer-urls': member.peerURLs, learner: member.isLearner });
        return;
      case 'promote':
        cluster.promote(member.id);
        logger.info('promoted member', { id });
        return;
      case 'update':
        cluster.updatePeerURLs(member.id, member.peerURLs);
        if (member.id === memberId) transport.updateSelf(member.peerURLs);
        else transport.updatePeer(member.id, member.peerURLs);
        logger.info('updated member', { id, 'peer-urls': member.peerURLs });
        return;
      case 'remove':
        cluster.remove(member.id);
        logger.info('removed member', { id });
        if (member.id === memberId) this.#leaveWhenPossible();
        else clock.after(FAREWELL_MS, () => transport.removePeer(member.id));
    }
  }

  #addPeer({ id, peerURLs }: Member): void {
    const { transport, memberId } = this.#deps;
    if (id !== memberId) transport.addPeer(id, peerURLs);
  }
}

function changeOf(conf: ConfChange): MemberChange {
  if (conf.type === ConfChangeType.ConfChangeRemoveNode) {
    const member = { id: conf.nodeId, name: '', peerURLs: [], clientURLs: [], isLearner: false };
    return { kind: 'remove', member };
  }
  const { isPromote, ...member } = decodeMember(conf.context);
  if (isPromote) return { kind: 'promote', member };
  return { kind: conf.type === ConfChangeType.ConfChangeUpdateNode ? 'update' : 'add', member };
}
