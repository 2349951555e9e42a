/** What this member does for the others: takes in Raft's messages, and answers what they ask. */
import { etcdError } from '../../base/etcd-error.ts';
import { MessageType, type Message, type SnapshotMetadata } from '../../gen/raftpb.ts';
import type {
  HashKVResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '../../gen/rpc.ts';
import type { Member } from '../../membership/member.ts';
import { storageVersionOf } from '../../membership/versions.ts';
import { ownVersion } from './member-versions.ts';
import type { ClusterApi } from '../api/cluster-api.ts';
import type { Server } from '../core.ts';
import { hashKv } from '../state/worker-job.ts';
import type { PeerAdmission } from './peer-admission.ts';
import type { HistoryGuard } from './history-guard.ts';
import type { LeaseApi } from '../api/lease-api.ts';
import type { MemberProgress, PeerHandler, PeerVersions } from './peer-transport.ts';

/** How long a member that wants to join waits for an answer that is certain. */
const QUORUM_PATIENCE_MS = 500;

export interface StoredSnapshot {
  /** A start begins with it from now on; durable when it returns. */
  commit(): void;
  /** It is of no use. */
  discard(): void;
}

export interface PeerServiceDeps {
  readonly server: Pick<
    Server,
    | 'applyLoop'
    | 'authenticator'
    | 'clock'
    | 'cluster'
    | 'clusterId'
    | 'core'
    | 'jobs'
    | 'logger'
    | 'memberId'
    | 'node'
    | 'readers'
    | 'serverVersion'
    | 'store'
  >;
  /** Looks at members before they are listened to, where that is necessary. */
  readonly peerAdmission?: PeerAdmission | undefined;
  readonly historyGuard: Pick<HistoryGuard, 'admits' | 'dialedBy'>;
  /** Called with the sender of each Raft message that the guard admits. */
  readonly onMessage: (from: bigint) => void;
  readonly cluster: ClusterApi;
  readonly leases: LeaseApi;
  /** Of the images of databases that this member can open. */
  readonly imageForm?: string | undefined;
  /** Stores a snapshot; durable when it resolves. */
  readonly storeSnapshot: (
    metadata: SnapshotMetadata,
    database: AsyncIterable<Uint8Array>,
    isImage: boolean,
  ) => Promise<StoredSnapshot>;
  /** The log begins at it, durably: the database has to follow. */
  readonly onSnapshotTaken: (metadata: SnapshotMetadata) => void;
  /** This member is no part of the cluster any more. */
  readonly onRemoved: () => void;
}

export class PeerService implements PeerHandler {
  readonly #deps: PeerServiceDeps;
  #isReceiving = false;

  constructor(deps: PeerServiceDeps) {
    this.#deps = deps;
  }

  process(message: Message): void {
    // A snapshot comes with its database, or is of no use.
    if (message.type === MessageType.MsgSnap) return;
    const { server, peerAdmission, historyGuard, onMessage } = this.#deps;
    if (!historyGuard.admits(message)) return;
    onMessage(message.from);
    if (peerAdmission === undefined) server.node.step(message);
    else peerAdmission.take(message);
  }

  isRemoved(id: bigint): boolean {
    return this.#deps.server.cluster.isRemoved(id);
  }

  reportUnreachable(id: bigint): void {
    this.#deps.server.node.reportUnreachable(id);
  }

  reportGone(id: bigint): void {
    this.#deps.server.node.reportGone(id);
  }

  reportUnknownPeer(id: bigint): void {
    this.#deps.historyGuard.dialedBy(id);
  }

  reportSnapshot(id: bigint, ok: boolean): void {
    this.#deps.server.node.reportSnapshot(id, ok);
  }

  async receiveSnapshot(message: Message, database: AsyncIterable<Uint8Array>, isImage = false): Promise<void> {
    const { node, memberId } = this.#deps.server;
    const metadata = message.snapshot?.metadata;
    if (metadata?.confState === undefined) throw new Error('the snapshot says nothing of the members');
    if (!this.#deps.historyGuard.admits(message)) throw new Error('the sender may have a conflicting history');
    this.#checkTerm(message);
    if (node.holds(metadata.index, metadata.term)) {
      // Raft tells the leader so.
      for await (const _ of database);
      node.step(message);
      return;
    }
    const { voters, learners } = metadata.confState;
    if (!voters.includes(memberId) && !learners.includes(memberId)) throw new Error('the snapshot lacks this member');
    if (this.#isReceiving) throw new Error('another snapshot is being received');
    this.#isReceiving = true;
    try {
      if ((await this.#deps.peerAdmission?.admits(message.from)) === false)
        throw new Error('it may be of another cluster');
      const store = (): Promise<StoredSnapshot> => this.#deps.storeSnapshot(metadata, database, isImage);
      await this.#take(message, metadata, store);
    } finally {
      this.#isReceiving = false;
    }
  }

  /**
   * The leader gets its answer when the log begins at the snapshot: it sends the next entry at once, and another snapshot if
   * that is refused.
   */
  async #take(message: Message, metadata: SnapshotMetadata, store: () => Promise<StoredSnapshot>): Promise<void> {
    const { server, onSnapshotTaken } = this.#deps;
    const { node, logger } = server;
    const { index, term } = metadata;
    const stored = await store();
    if (!node.mayFollow(message.term) || node.holds(index, term)) {
      stored.discard();
      this.#checkTerm(message);
      // The entries came in meanwhile.
      node.step(message);
      return;
    }
    stored.commit();
    if (!(await node.installSnapshot(message))) throw new Error('the snapshot was refused');
    logger.info('stored a snapshot from the leader', { index, term });
    onSnapshotTaken(metadata);
  }

  #checkTerm({ term }: Message): void {
    if (!this.#deps.server.node.mayFollow(term)) throw new Error('the snapshot is of a former leader');
  }

  removedFromCluster(): void {
    this.#deps.onRemoved();
  }

  members(): readonly Member[] {
    return this.#deps.server.cluster.members();
  }

  progress(): MemberProgress {
    const { node, applyLoop } = this.#deps.server;
    return { ...node.logEnd, appliedIndex: applyLoop.appliedIndex };
  }

  versions(): PeerVersions {
    const { cluster } = this.#deps.server;
    return {
      ...ownVersion(this.#deps.server),
      cluster: cluster.version,
      storage: storageVersionOf(cluster.version),
      imageForm: this.#deps.imageForm,
    };
  }

  async promoteMember(id: bigint, authorization: string | undefined): Promise<readonly Member[]> {
    const caller = { token: authorization, commonName: undefined, cancelled: false };
    await this.#deps.server.authenticator.requireAdmin(caller);
    await this.#deps.cluster.promoteAsLeader(id);
    return this.members();
  }

  async hashKv(revision: number): Promise<HashKVResponse> {
    const { store, clusterId, memberId, node } = this.#deps.server;
    const currentRev = store.currentRev;
    const { hash, compactRevision, hashRevision } = await hashKv(this.#deps.server, revision);
    const header = { clusterId, memberId, revision: currentRev, raftTerm: node.term };
    return { header, hash, compactRevision, hashRevision };
  }

  async renewLease({ ID }: LeaseKeepAliveRequest): Promise<LeaseKeepAliveResponse> {
    const ttl = await this.#deps.leases.renewAsLeader(ID);
    const { clusterId, memberId, node, store } = this.#deps.server;
    const header = { clusterId, memberId, revision: store.currentRev, raftTerm: node.term };
    return { header, ID, TTL: ttl };
  }

  async leaseTimeToLive(request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponse> {
    const { clusterId, memberId, node, store } = this.#deps.server;
    const found = await this.#deps.leases.timeToLiveAsLeader(request);
    if (found === undefined) throw etcdError('LeaseNotFound');
    const header = { clusterId, memberId, revision: store.currentRev, raftTerm: node.term };
    return { header, ID: request.ID, TTL: found.TTL, grantedTTL: found.grantedTTL, keys: found.keys };
  }

  /**
   * For members that want to join. Those of etcd 3.5 would look for a cluster that is still at the version above theirs; this
   * one is at theirs as soon as the downgrade has begun, so that they find what they need without it. Where a quorum is missing,
   * the one who asks may be the one who is needed for it: then what is applied here has to do.
   */
  async isDowngradeEnabled(): Promise<boolean> {
    const { core, clock, cluster } = this.#deps.server;
    await new Promise<void>((resolve) => {
      const cancel = clock.after(QUORUM_PATIENCE_MS, resolve);
      Promise.resolve(core.linearizable())
        .catch(() => {})
        .finally(() => {
          cancel();
          resolve();
        });
    });
    const { downgrade, version } = cluster;
    return downgrade.isEnabled && downgrade.targetVersion !== version;
  }
}
