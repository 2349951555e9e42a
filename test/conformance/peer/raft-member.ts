/** A Raft-only member with an in-memory log and the real transport, for use as the peer of an etcd member. */
import { createHash } from 'node:crypto';
import { concatBytes } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { decodeRequest, type Request } from '#core/gen/etcdserver.ts';
import { decodeInternalRaftRequest, type InternalRaftRequest } from '#core/gen/raft-internal.ts';
import {
  ConfChangeType,
  EntryType,
  MessageType,
  decodeConfChange,
  type Entry,
  type Message,
} from '#core/gen/raftpb.ts';
import { decodeMember, type Member as ClusterMember } from '#core/membership/member.ts';
import { HttpPeerTransport } from '#adapters/peer/http-peer-transport.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { bootstrap } from '#server/raft/bootstrap.ts';
import type { MemberProgress, PeerHandler, PeerVersions, OutgoingSnapshot } from '#server/peers/peer-transport.ts';
import { confState, emptyDisk, Member, type Disk } from '../../unit/core/raft/support/member.ts';

const TICK_MS = 100;

export const sha1 = (bytes: Uint8Array): Uint8Array => createHash('sha1').update(bytes).digest();

export interface RaftMemberOptions {
  /** The name and peer URL of every member, including this one under `name`. */
  readonly cluster: Readonly<Record<string, string>>;
  readonly name: string;
  readonly listenUrl: string;
  /** Addresses to dial instead of the other members' peer URLs. */
  readonly dial?: Readonly<Record<string, string>>;
  /** Longer than etcd's election timeout, so that this member does not campaign. */
  readonly electionTicks?: number;
  readonly serverVersion?: string;
  /** Joins an existing cluster with an empty log, instead of bootstrapping one. */
  readonly join?: { readonly id: bigint; readonly clusterId: bigint; readonly members: readonly ClusterMember[] };
}

export interface SnapshotToSend {
  readonly data: Uint8Array;
  readonly source: OutgoingSnapshot;
}

/** A member's initial state. */
interface InitialState {
  readonly id: bigint;
  readonly clusterId: bigint;
  readonly members: readonly ClusterMember[];
  readonly disk: Disk;
}

function initialState({ cluster, name, join }: RaftMemberOptions): InitialState {
  const disk = emptyDisk(confState([]));
  if (join !== undefined) return { ...join, disk };
  const members = Object.entries(cluster).map(([name, url]) => ({ name, peerURLs: [url] }));
  const boot = bootstrap(sha1, members, 'etcd-cluster', name);
  disk.entries.push(...boot.entries);
  disk.hardState = boot.hardState;
  return { id: boot.self.id, clusterId: boot.clusterId, members: boot.members, disk };
}

export class RaftMember implements PeerHandler {
  readonly id: bigint;
  readonly transport: HttpPeerTransport;
  readonly member: Member;
  /** All received messages, oldest first. */
  readonly received: Message[] = [];
  readonly applied: Entry[] = [];
  readonly snapshots: { message: Message; database: Uint8Array }[] = [];
  readonly snapshotReports: { id: bigint; ok: boolean }[] = [];
  removedCalls = 0;
  /** Builds the snapshot that a follower needs. If undefined, no snapshot is sent. */
  onSnapshotDue: ((message: Message) => SnapshotToSend) | undefined;
  readonly #removed = new Set<bigint>();
  #members: readonly ClusterMember[];
  #timer: NodeJS.Timeout | undefined;
  #isSettling = false;

  constructor(options: RaftMemberOptions) {
    const { listenUrl, electionTicks = 40, serverVersion = '3.5.30' } = options;
    const { id, clusterId, members, disk } = initialState(options);
    this.id = id;
    this.#members = members;
    const tuning = { electionTicks, heartbeatTicks: 1, random: new SeededRandom(1), preVote: true, checkQuorum: true };
    const onApply = (_: unknown, entry: Entry): void => this.#apply(entry);
    this.member = new Member(id, disk, tuning, { onApply });
    this.transport = new HttpPeerTransport({
      self: {
        id,
        clusterId,
        serverVersion,
        urls: members.find((member) => member.id === id)?.peerURLs ?? [],
      },
      listenUrls: [listenUrl],
      clock: new NodeClock(),
      logger: silentLogger,
    });
    for (const { id, peerURLs } of members) {
      if (id === this.id) continue;
      this.transport.addPeer(
        id,
        peerURLs.map((url) => options.dial?.[url] ?? url),
      );
    }
  }

  async start(): Promise<void> {
    await this.transport.listen();
    this.transport.start(this);
    this.#timer = setInterval(() => this.do((raft) => raft.tick()), TICK_MS);
    this.do(() => {});
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await this.transport.stop();
  }

  /** Runs `action` on the Raft node, then processes the resulting output. */
  do<T>(action: (raft: Member['raft']) => T): T {
    const result = action(this.member.raft);
    if (this.#isSettling) return result;
    this.#isSettling = true;
    this.member.settle();
    const outbox = this.member.outbox.splice(0);
    this.transport.send(outbox.filter(({ type }) => type !== MessageType.MsgSnap));
    for (const message of outbox) if (message.type === MessageType.MsgSnap) this.#sendSnapshot(message);
    this.#isSettling = false;
    return result;
  }

  /** The requests applied so far, decoded. */
  requests(): InternalRaftRequest[] {
    return this.#payloads().flatMap((data) => decoded(data, decodeInternalRaftRequest) ?? []);
  }

  /** The v2 requests with which etcd up to 3.5 publishes a member's attributes. */
  legacyRequests(): Request[] {
    const legacy = this.#payloads().filter((data) => decoded(data, decodeInternalRaftRequest) === undefined);
    return legacy.map(decodeRequest);
  }

  #apply(entry: Entry): void {
    this.applied.push(entry);
    if (entry.type !== EntryType.EntryConfChange) return;
    const { context, nodeId, type } = decodeConfChange(entry.data);
    if (type === ConfChangeType.ConfChangeRemoveNode) {
      this.#members = this.#members.filter(({ id }) => id !== nodeId);
      this.#removed.add(nodeId);
      if (nodeId !== this.id) this.transport.removePeer(nodeId);
    }
    const isNew = type === ConfChangeType.ConfChangeAddNode && !this.#members.some(({ id }) => id === nodeId);
    if (!isNew) return;
    const added = decodeMember(context);
    this.#members = [...this.#members, added];
    this.transport.addPeer(nodeId, added.peerURLs);
  }

  #sendSnapshot(message: Message): void {
    const snapshot = this.onSnapshotDue?.(message);
    if (snapshot === undefined) return;
    const metadata = message.snapshot?.metadata;
    this.transport.sendSnapshot({ ...message, snapshot: { data: snapshot.data, metadata } }, snapshot.source);
  }

  #payloads(): Uint8Array[] {
    const normal = this.applied.filter(({ type, data }) => type === EntryType.EntryNormal && data.length > 0);
    return normal.map(({ data }) => data);
  }

  process(message: Message): void {
    this.received.push(message);
    this.do((raft) => raft.step(message));
  }

  isRemoved(id: bigint): boolean {
    return this.#removed.has(id);
  }

  reportUnreachable(id: bigint): void {
    this.member.raft.reportUnreachable(id);
  }

  reportGone(): void {}

  reportSnapshot(id: bigint, ok: boolean): void {
    this.snapshotReports.push({ id, ok });
    this.do((raft) => raft.reportSnapshot(id, ok));
  }

  async receiveSnapshot(message: Message, database: AsyncIterable<Uint8Array>): Promise<void> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of database) chunks.push(chunk);
    this.snapshots.push({ message, database: concatBytes(...chunks) });
    this.process(message);
  }

  removedFromCluster(): void {
    this.removedCalls++;
  }

  members(): readonly ClusterMember[] {
    return this.#members;
  }

  versions(): PeerVersions {
    return { server: '3.5.30', cluster: undefined, storage: undefined };
  }

  promoteMember(): Promise<never> {
    return Promise.reject(new Error('not here'));
  }

  hashKv(): Promise<never> {
    return Promise.reject(new Error('not here'));
  }

  renewLease(): Promise<never> {
    return Promise.reject(new Error('not here'));
  }

  leaseTimeToLive(): Promise<never> {
    return Promise.reject(new Error('not here'));
  }

  progress(): MemberProgress {
    return { logTerm: 1, appliedIndex: 1 };
  }

  isDowngradeEnabled(): Promise<boolean> {
    return Promise.resolve(false);
  }
}

function decoded<T>(data: Uint8Array, decode: (data: Uint8Array) => T): T | undefined {
  try {
    return decode(data);
  } catch {
    return undefined;
  }
}
