/**
 * The server's interface to its peers. src/adapters/peer implements it with etcd's protocol over HTTP/1.1.
 *
 * Guarantees:
 * - A message is delivered at most once. The transport reports the losses it notices with reportUnreachable(). Raft
 *   detects the others from its responses.
 * - Messages of one kind (MsgApp, or all others) to one peer arrive in order as long as its streams stay up.
 * - Sending never blocks. Queues are bounded, and a message that does not fit is dropped and reported.
 */
import type { Message } from '#core/gen/raftpb.ts';
import type {
  HashKVResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '#core/gen/rpc.ts';
import type { Member } from '#core/membership/member.ts';
import type { MemberVersion } from '#core/membership/versions.ts';

export interface PeerTransport {
  /**
   * Binds the listen URLs. Rejects with an Error that names the URL that cannot be bound. Connections wait until
   * start().
   */
  listen(): Promise<void>;
  /** Starts serving, and dials all current and future peers. */
  start(handler: PeerHandler): void;
  /** Briefly lets queued messages drain, then frees all resources. No handler method is called after it resolves. */
  stop(): Promise<void>;

  /** Connects to a peer, or updates the URLs of a known one. `id` must not be this member. */
  addPeer(id: bigint, urls: readonly string[]): void;
  /** Sets the URLs that this member advertises, from the next dial on. */
  updateSelf(urls: readonly string[]): void;
  /** Takes effect with the next dial. Established connections are kept. */
  updatePeer(id: bigint, urls: readonly string[]): void;
  /** Briefly lets queued messages drain. Unknown IDs are ignored. */
  removePeer(id: bigint): void;
  peers(): readonly bigint[];

  /**
   * Sends each message to its `to` without blocking. The caller must not modify the messages afterwards. May call
   * reportUnreachable() and reportSnapshot() synchronously. Messages to ID 0 or to unknown members are dropped
   * silently.
   */
  send(messages: readonly Message[]): void;
  /**
   * Sends a MsgSnap (metadata, and data if the receiver needs it) followed by the database. The outcome is reported
   * with reportSnapshot(). A second concurrent snapshot to the same peer fails immediately.
   */
  sendSnapshot(message: Message, source: OutgoingSnapshot): void;

  /** The monotonic time since which the peer has been continuously active; undefined while it is inactive. */
  activeSince(id: bigint): number | undefined;
  roundTrip(id: bigint): RoundTrip | undefined;
  /** Why a connection to this peer is down, for the log; undefined if none is. */
  problemWith(id: bigint): string | undefined;
  /** The URLs advertised by a member that is not a peer yet but has sent a request. */
  remoteUrls(id: bigint): readonly string[] | undefined;
}

/** A database file to send. */
export interface OutgoingSnapshot {
  /** True for an image of quorate's own database file; otherwise it is a bbolt file. */
  readonly isImage?: boolean | undefined;
  readonly sizeBytes: number;
  /** Called at most once. Must yield exactly `sizeBytes` bytes. The transport takes ownership of each chunk. */
  chunks(): AsyncIterable<Uint8Array>;
  /** Called exactly once, when the chunks are no longer needed. `ok`: the peer accepted the snapshot. */
  done(ok: boolean): void;
}

/** What probing a peer showed. */
export interface RoundTrip {
  /** A moving average; undefined until a probe has succeeded. */
  readonly smoothedMs: number | undefined;
  readonly isHealthy: boolean;
  readonly probes: number;
  readonly lost: number;
  /** How far the peer's clock is ahead of this one; negative if it is behind. */
  readonly clockAheadMs: number;
}

/** The response to GET /version. */
export interface PeerVersions extends MemberVersion {
  /** undefined as long as the cluster has not decided. */
  readonly cluster: string | undefined;
  /** undefined if the member does not report it (etcd up to 3.5) or does not know it. */
  readonly storage: string | undefined;
  /** The format of the database images that the member can open; undefined if it accepts only bbolt files. */
  readonly imageForm?: string | undefined;
}

/**
 * The server's callbacks for peer traffic. Promises reject with an EtcdError where etcd defines one. The handlers for
 * Raft traffic must not throw: an exception ends the process.
 */
export interface PeerHandler {
  /** A message from another member, addressed to this one. */
  process(message: Message): void;
  /** Whether `id` was removed from the cluster. The transport refuses such a sender and reports the removal to it. */
  isRemoved(id: bigint): boolean;
  /** A message to `id` was lost, or its connection. */
  reportUnreachable(id: bigint): void;
  /** An established connection to `id` ended and all its addresses refuse new ones, so its process has exited. */
  reportGone(id: bigint): void;
  /** An unknown member requested a stream that is addressed to this member. remoteUrls() has its address. */
  reportUnknownPeer?(id: bigint): void;
  /** How sending a MsgSnap to `id` went. */
  reportSnapshot(id: bigint, ok: boolean): void;
  /**
   * Stores a leader's snapshot and then passes the message to Raft. The iterator throws if the sender disconnects.
   * Resolves when the transport may acknowledge the snapshot. For `isImage`, see OutgoingSnapshot.
   */
  receiveSnapshot(message: Message, database: AsyncIterable<Uint8Array>, isImage?: boolean): Promise<void>;
  /**
   * A peer says that this member was removed from the cluster. May be called more than once. `isReplaced`: the peer
   * belongs to the cluster that a recovery has put in the place of this one.
   */
  removedFromCluster(isReplaced?: boolean): void;

  /** For GET /members: the membership at the applied index. */
  members(): readonly Member[];
  /** Sent with the response to GET /members. */
  progress(): MemberProgress;
  versions(): PeerVersions;
  /** As leader; `authorization` is the caller's token. Returns all members. */
  promoteMember(id: bigint, authorization: string | undefined): Promise<readonly Member[]>;
  /** Revision 0: the current one. */
  hashKv(revision: number): Promise<HashKVResponse>;
  /** As leader. For `confirmingTerm`, see PeerCalls.renewLease(). */
  renewLease(request: LeaseKeepAliveRequest, confirmingTerm?: number): Promise<LeaseKeepAliveResponse>;
  /** As leader. */
  leaseTimeToLive(request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponse>;
  isDowngradeEnabled(): Promise<boolean>;
}

/**
 * Requests to other members. Each call tries `urls` in order until one responds. It rejects with the EtcdError that the
 * response encodes, or with a PeerCallError if no URL gave a valid response.
 */
export interface PeerCalls {
  members(urls: readonly string[]): Promise<PeerMembers>;
  /** Whether the member at `urls` knows `id` as one of its peers, or as a removed member. */
  knowsMember(urls: readonly string[], id: bigint): Promise<boolean>;
  versions(urls: readonly string[]): Promise<PeerVersions>;
  /** Rejects with FutureRev or Compacted where the member says so. */
  hashKv(urls: readonly string[], revision: number): Promise<HashKVResponse>;
  /** Rejects with MemberNotFound, MemberNotLearner, LearnerNotReady or Timeout. */
  promoteMember(urls: readonly string[], id: bigint, authorization?: string): Promise<readonly Member[]>;
  /**
   * Rejects with LeaseNotFound or Timeout. Returns the TTL in seconds. With `confirmingTerm`, the caller confirms the
   * leader of that term itself, and that leader need not. etcd and releases up to 0.7.0 ignore it.
   */
  renewLease(urls: readonly string[], id: bigint, confirmingTerm?: number): Promise<number>;
  /** Rejects with LeaseNotFound or Timeout. */
  leaseTimeToLive(urls: readonly string[], request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponse>;
  isDowngradeEnabled(urls: readonly string[]): Promise<boolean>;
  /** Closes the connections kept for later calls. */
  close(): void;
}

export interface PeerMembers {
  readonly clusterId: bigint;
  readonly members: readonly Member[];
  /** Reported by quorate members only. */
  readonly progress?: MemberProgress | undefined;
}

/**
 * Why a member is no source for a repair. `no-log`, `no-database`: it cannot promise that (status.ts).
 * `reconfiguring`: its log holds a membership change that it has not applied. `rejoining`: it has lost its log, and
 * counts in no quorum.
 */
export const PEER_CONDITIONS = ['no-log', 'no-database', 'reconfiguring', 'rejoining'] as const;
export type PeerCondition = (typeof PEER_CONDITIONS)[number];

export interface MemberProgress {
  /** Default: none. Earlier releases report none. */
  readonly conditions?: readonly PeerCondition[] | undefined;
  /** The term of the last durable entry, whether applied or not. */
  readonly logTerm: number;
  /** The index of that entry. Earlier releases do not report it. */
  readonly lastIndex?: number | undefined;
  /** The index at which the member list is current. */
  readonly appliedIndex: number;
  readonly leadership?: Leadership | undefined;
}

/** A member's state in memory, which can be ahead of its disk. */
export interface Leadership {
  readonly term: number;
  /** The leader of that term; 0 if the member knows none. */
  readonly leader: bigint;
  /** The index of its last entry. A leader sends its entries before they are durable. */
  readonly appendedIndex: number;
}

/** No URL gave a valid response. */
export class PeerCallError extends Error {
  override readonly name = 'PeerCallError';
  /** For each URL that was dialled, the code of its error, such as ECONNREFUSED; undefined for an error without one. */
  readonly codes: readonly unknown[];

  constructor(message: string, codes: readonly unknown[] = []) {
    super(message);
    this.codes = codes;
  }
}

/** Creates the peer transport and client once the member knows its identity. */
export interface PeerNetwork {
  transport(self: PeerSelf): PeerTransport;
  /** `clusterId` is undefined while this member does not know its cluster yet. */
  calls(clusterId: bigint | undefined): PeerCalls;
}

export interface PeerSelf {
  readonly id: bigint;
  readonly clusterId: bigint;
  readonly peerURLs: readonly string[];
}
