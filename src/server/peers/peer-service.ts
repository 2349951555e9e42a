/** The server side of the peer protocol: passes Raft messages to the node, and serves peers' requests. */
import { BOOTSTRAP_TERM } from '../raft/bootstrap.ts';
import { equalBytes } from '#core/base/bytes.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { MessageType, type Message, type SnapshotMetadata } from '#core/gen/raftpb.ts';
import type {
  HashKVResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '#core/gen/rpc.ts';
import type { Member } from '#core/membership/member.ts';
import { storageVersionOf } from '#core/membership/versions.ts';
import { ownVersion } from './member-versions.ts';
import type { ClusterApi } from '../api/cluster-api.ts';
import type { Server } from '../core.ts';
import { REQUESTED_STATE, decodeNote, isMembersNote, type ReceivedNote } from './notes.ts';
import { hashKv } from '../state/worker-job.ts';
import type { PeerAdmission } from './peer-admission.ts';
import { PeerHashes } from './peer-hashes.ts';
import type { HistoryGuard } from './history-guard.ts';
import type { LeaseApi } from '../api/lease-api.ts';
import type { StreamQueries } from './stream-queries.ts';
import type { VoteFloorCheck } from './vote-floor-check.ts';
import type { MemberProgress, PeerCondition, PeerHandler, PeerVersions } from './peer-transport.ts';

/** How long isDowngradeEnabled() waits for a linearizable read. */
const QUORUM_TIMEOUT_MS = 500;

/** How long a requested state waits for the log to reach it. A leader's snapshot cannot be received meanwhile. */
const ADOPT_TIMEOUT_MS = 3000;
const ADOPT_POLL_MS = 20;

export interface StoredSnapshot {
  /** Durably makes this the snapshot from which a restart resumes. */
  commit(): void;
  /** Deletes the stored snapshot. */
  discard(): void;
  /** Begins to install its database. Call once the log durably begins at the snapshot. */
  install(): void;
}

export interface PeerServiceDeps {
  readonly server: Pick<
    Server,
    | 'applyLoop'
    | 'authenticator'
    | 'clock'
    | 'cluster'
    | 'core'
    | 'disk'
    | 'jobs'
    | 'logger'
    | 'memberId'
    | 'node'
    | 'readers'
    | 'serverVersion'
    | 'store'
  >;
  /** Set if peers must be checked before their messages reach Raft. */
  readonly peerAdmission?: PeerAdmission | undefined;
  readonly streams: StreamQueries;
  readonly historyGuard: Pick<HistoryGuard, 'admits' | 'dialedBy'>;
  readonly voteFloorCheck: Pick<VoteFloorCheck, 'dialedBy'>;
  readonly isRemoved: (id: bigint) => boolean;
  readonly onNote: (note: ReceivedNote) => void;
  /** The lowest index at which this member accepts a requested state; undefined if it needs none. */
  readonly wantedIndexMin: () => number | undefined;
  readonly conditions: () => readonly PeerCondition[];
  readonly cluster: ClusterApi;
  readonly leases: LeaseApi;
  /** The format of the database images that this member can open. */
  readonly imageForm?: string | undefined;
  /** Stores a snapshot; durable when it resolves. */
  readonly storeSnapshot: (
    metadata: SnapshotMetadata,
    database: AsyncIterable<Uint8Array>,
    isImage: boolean,
    sender: bigint,
  ) => Promise<StoredSnapshot>;
  /** Called when a peer reports that this member was removed. */
  readonly onRemoved: () => void;
}

export class PeerService implements PeerHandler {
  readonly #deps: PeerServiceDeps;
  readonly #hashes = new PeerHashes((revision) => hashKv(this.#deps.server, revision));
  #isReceiving = false;
  #isReplaced = false;

  constructor(deps: PeerServiceDeps) {
    this.#deps = deps;
  }

  process(message: Message): void {
    // A MsgSnap is valid only together with its database: see receiveSnapshot().
    if (message.type === MessageType.MsgSnap) return;
    const { server, peerAdmission, historyGuard, onNote } = this.#deps;
    if (!historyGuard.admits(message)) return;
    const note = decodeNote(message);
    if (note !== undefined) return isMembersNote(note) ? this.#deps.streams.receive(note, this) : onNote(note);
    if (peerAdmission === undefined) server.node.step(message);
    else peerAdmission.take(message);
  }

  isRemoved(id: bigint): boolean {
    return this.#deps.isRemoved(id);
  }

  reportUnreachable(id: bigint): void {
    this.#deps.server.node.reportUnreachable(id);
  }

  reportGone(id: bigint): void {
    this.#deps.server.node.reportGone(id);
  }

  reportUnknownPeer(id: bigint): void {
    this.#deps.historyGuard.dialedBy(id);
    this.#deps.voteFloorCheck.dialedBy(id);
  }

  reportSnapshot(id: bigint, ok: boolean): void {
    this.#deps.server.node.reportSnapshot(id, ok);
  }

  async receiveSnapshot(message: Message, database: AsyncIterable<Uint8Array>, isImage = false): Promise<void> {
    const { node, memberId } = this.#deps.server;
    const metadata = message.snapshot?.metadata;
    if (metadata?.confState === undefined) throw new Error('the snapshot says nothing of the members');
    if (!this.#deps.historyGuard.admits(message)) throw new Error('the sender may have a conflicting history');
    const store = (): Promise<StoredSnapshot> => this.#deps.storeSnapshot(metadata, database, isImage, message.from);
    if (equalBytes(message.context, REQUESTED_STATE)) return this.#exclusively(() => this.#adopt(metadata, store));
    this.#checkTerm(message);
    if (node.holds(metadata.index, metadata.term)) {
      // The log already covers the snapshot. Discard the database, and let Raft respond to the leader.
      for await (const _ of database);
      node.step(message);
      return;
    }
    const { voters, learners } = metadata.confState;
    if (!voters.includes(memberId) && !learners.includes(memberId)) throw new Error('the snapshot lacks this member');
    await this.#exclusively(async () => {
      if ((await this.#deps.peerAdmission?.admits(message.from)) === false)
        throw new Error('it may be of another cluster');
      await this.#storeAndMark(message, metadata, store);
    });
  }

  async #exclusively(receive: () => Promise<void>): Promise<void> {
    if (this.#isReceiving) throw new Error('another snapshot is being received');
    this.#isReceiving = true;
    try {
      await receive();
    } finally {
      this.#isReceiving = false;
    }
  }

  /** Stores a state that this member has requested (integrity/state-request.ts). The log continues from it. */
  async #adopt(metadata: SnapshotMetadata, store: () => Promise<StoredSnapshot>): Promise<void> {
    const { server, wantedIndexMin } = this.#deps;
    const { node, core, clock, logger } = server;
    const { index, term } = metadata;
    if (index < (wantedIndexMin() ?? Infinity)) throw new Error('this member does not need that state');
    // In that term, a restored member and an empty one have the same log and different data.
    if (term <= BOOTSTRAP_TERM) throw new Error('the sender has never followed a leader');
    const stored = await store();
    try {
      const deadlineMs = clock.monotonicMs() + ADOPT_TIMEOUT_MS;
      while (!node.canAdoptSnapshot(metadata)) await core.pause(ADOPT_POLL_MS, deadlineMs);
    } catch (error) {
      stored.discard();
      throw new Error('the log of this member has not reached that state', { cause: error });
    }
    stored.commit();
    node.adoptSnapshot(metadata);
    logger.info("stored a healthy member's state", { index, term });
    stored.install();
  }

  /**
   * Resolves only once the log begins at the snapshot. The leader sends the next entry as soon as it gets the response,
   * and sends another snapshot if that entry is rejected.
   */
  async #storeAndMark(
    message: Message,
    metadata: SnapshotMetadata,
    store: () => Promise<StoredSnapshot>,
  ): Promise<void> {
    const { node, logger } = this.#deps.server;
    const { index, term } = metadata;
    const stored = await store();
    if (!node.mayFollow(message.term) || node.holds(index, term)) {
      stored.discard();
      this.#checkTerm(message);
      // The entries arrived while the snapshot was being stored.
      node.step(message);
      return;
    }
    stored.commit();
    if (!(await node.installSnapshot(message))) throw new Error('the snapshot was refused');
    logger.info('stored a snapshot from the leader', { index, term });
    stored.install();
  }

  #checkTerm({ term }: Message): void {
    if (!this.#deps.server.node.mayFollow(term)) throw new Error('the snapshot is of a former leader');
  }

  removedFromCluster(isReplaced = false): void {
    const { node, disk, logger } = this.#deps.server;
    if (isReplaced && !this.#isReplaced) {
      this.#isReplaced = true;
      // The exit takes a moment, in which the old members must not elect a leader.
      node.withdraw();
      logger.error('`quorate recover` has replaced the cluster of this member: run `quorate join` on this machine');
    }
    // An exit would destroy the open files, which may hold writes that a recovered cluster lacks.
    if (!disk.isWalDeleted) this.#deps.onRemoved();
  }

  members(): readonly Member[] {
    return this.#deps.server.cluster.members();
  }

  progress(): MemberProgress {
    const { node, applyLoop } = this.#deps.server;
    const { logEnd, leadership } = node;
    return { ...logEnd, leadership, appliedIndex: applyLoop.appliedIndex, conditions: this.#deps.conditions() };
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
    const { store, core } = this.#deps.server;
    const currentRev = store.currentRev;
    const { hash, compactRevision, hashRevision } = await this.#hashes.at(revision, currentRev);
    return { header: core.header(currentRev), hash, compactRevision, hashRevision };
  }

  async renewLease({ ID }: LeaseKeepAliveRequest, confirmingTerm?: number): Promise<LeaseKeepAliveResponse> {
    const ttl = await this.#deps.leases.renewAsLeader(ID, confirmingTerm);
    const { core, store } = this.#deps.server;
    const header = core.header(store.currentRev);
    return { header, ID, TTL: ttl };
  }

  async leaseTimeToLive(request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponse> {
    const { core, store } = this.#deps.server;
    const found = await this.#deps.leases.timeToLiveAsLeader(request);
    if (found === undefined) throw etcdError('LeaseNotFound');
    const header = core.header(store.currentRev);
    return { header, ID: request.ID, TTL: found.TTL, grantedTTL: found.grantedTTL, keys: found.keys };
  }

  /**
   * Asked by members that want to join. If the result is true, an etcd 3.5 member expects the cluster version to be one
   * above its own. quorate lowers the cluster version as soon as a downgrade begins, and returns false from then on.
   * Without a quorum the result comes from the applied state, because the joining member may be needed for the quorum.
   */
  async isDowngradeEnabled(): Promise<boolean> {
    const { core, clock, cluster } = this.#deps.server;
    await new Promise<void>((resolve) => {
      const cancel = clock.after(QUORUM_TIMEOUT_MS, resolve);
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
