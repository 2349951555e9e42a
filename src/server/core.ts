/** What every service of the server stands on: the log, the store behind it, and how to get a request from one to the other. */
import type { Alarms } from '../apply/alarms.ts';
import type { AnyResponse, Responses } from '../apply/applier.ts';
import type { Command } from '../apply/command.ts';
import { composed, encodeProposal, type Kind, type Proposal } from '../apply/proposal.ts';
import { EMPTY } from '../base/bytes.ts';
import { etcdError } from '../base/etcd-error.ts';
import type { ConfChange } from '../gen/raftpb.ts';
import { AlarmAction, AlarmType, type ResponseHeaderInit } from '../gen/rpc.ts';
import { NOBODY, type AuthInfo } from '../auth/auth-info.ts';
import type { AuthStore } from '../auth/auth-store.ts';
import type { Lessor } from '../lease/lessor.ts';
import type { Cluster } from '../membership/cluster.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { ApplyLoop } from './state/apply-loop.ts';
import type { Authenticator } from './callers/authenticator.ts';
import type { Caller } from './callers/caller.ts';
import type { StallDetector } from './disk/stall-detector.ts';
import type { JobRunner } from './job-runner.ts';
import type { PeerCalls, PeerTransport } from './peers/peer-transport.ts';
import type { Proposals } from './raft/proposals.ts';
import type { RaftNode } from './raft/raft-node.ts';
import type { RequestIds } from './raft/request-ids.ts';
import type { Readers } from './state/readers.ts';
import type { VolumeGuard } from './state/volume-guard.ts';

/** Committed entries that may wait to be applied before new requests are refused. */
const APPLY_BACKLOG_MAX = 5000;
/** Proposals of this member under way, and their bytes; beyond, new ones are refused. */
const PROPOSALS_MAX = 65_536;
const PROPOSAL_BYTES_MAX = 512 * 1024 ** 2;

/**
 * By so much the database is larger than etcd's where both hold next to nothing: it has more tables. A quota is for data; one of a few
 * pages could otherwise be used up for good.
 */
const OWN_BYTES = 40 * 1024;

export interface CoreLimits {
  /** An encoded log entry may not be larger (max-request-bytes). */
  readonly requestBytesMax: number;
  readonly txnOpsMax: number;
  /** A message of RangeStream ends with the KeyValue with which it has so much. */
  readonly rangeChunkBytes: number;
  /** Infinity when there is no quota. */
  readonly quotaBytes: number;
  /** Whether the NOSPACE alarm is lifted without a person, where there is room or a write makes some. */
  readonly autoDisarm: boolean;
  /** How long a request may take that needs other members. */
  readonly requestMs: number;
  readonly electionMs: number;
  readonly strictReconfigCheck: boolean;
  readonly learnersMax: number;
  /** Revocations of leases may still come in when too much else waits to be applied (feature gate PriorityRequest). */
  readonly hasPriorities: boolean;
  /** Renewals do not wait for what is to be applied (feature gate FastLeaseKeepAlive). */
  readonly hasFastKeepAlive: boolean;
}

export interface CoreDeps {
  readonly memberId: bigint;
  /** The release of etcd that this member behaves like. */
  readonly serverVersion: string;
  readonly clusterId: bigint;
  readonly limits: CoreLimits;
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly lessor: Lessor;
  readonly alarms: Alarms;
  readonly cluster: Cluster;
  readonly node: RaftNode;
  readonly transport: PeerTransport;
  readonly calls: PeerCalls;
  readonly applyLoop: ApplyLoop;
  readonly proposals: Proposals;
  readonly requestIds: RequestIds;
  readonly jobs: JobRunner;
  readonly auth: AuthStore;
  readonly authenticator: Authenticator;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly pendingBytes: () => number;
  readonly disk: StallDetector;
  /** Without, nobody looks at the disk. */
  readonly volumes: VolumeGuard | undefined;
  /** Without, all ranges are read on this thread. */
  readonly readers?: Readers | undefined;
}

/**
 * The core and what it stands on. Nobody takes all of it: the type of a parameter picks what is used, so that a reader of a constructor
 * sees what the class touches.
 */
export interface Server extends CoreDeps {
  readonly core: ServerCore;
}

export class ServerCore {
  readonly #deps: CoreDeps;
  #stopping = false;
  /** Whose NOSPACE alarm is a member's own doing, as far as is known here, and not a person's who wants no writes. */
  readonly raisedNoSpace = new Set<bigint>();

  constructor(deps: CoreDeps) {
    this.#deps = deps;
  }

  /** Whether clients are sent to other members because the disk is stalled. Those of a sole voter have nowhere to go, and wait. */
  get isUnavailable(): boolean {
    return this.#deps.disk.isStalled && !this.#deps.node.isSoleVoter;
  }

  /** The header of an answer; the revision must be the one the answer was read or written at. */
  header(revision: number): ResponseHeaderInit {
    const { clusterId, memberId, node } = this.#deps;
    return { clusterId, memberId, revision, raftTerm: node.term };
  }

  /** Completes the header of an answer that apply made. */
  withHeader<T extends { header?: ResponseHeaderInit | undefined }>(response: T): T {
    return { ...response, header: this.header(response.header?.revision ?? this.#deps.store.currentRev) };
  }

  /** Bytes that count against the quota: what the backend holds, less free pages, and what is on its way there. */
  sizeBytes(): number {
    return this.#deps.backend.sizeInUseBytes() + this.#deps.pendingBytes();
  }

  /** By the quota, and on the disk. */
  hasRoom(costBytes: number): boolean {
    const { limits, volumes } = this.#deps;
    if (this.sizeBytes() - OWN_BYTES + costBytes >= limits.quotaBytes) return false;
    return volumes === undefined || volumes.hasRoom(costBytes);
  }

  /**
   * Puts a client's request through the log and returns what applying it answered. Throws (rejects with) EtcdError:
   * InvalidAuthToken, RequestTooLarge, TooManyRequests, Timeout, Stopped, and whatever applying throws.
   */
  propose<K extends Kind & keyof Responses>(caller: Caller, proposal: Proposal<K>): Promise<Responses[K]> {
    // A login makes credentials, so those that come with it, which may be out of date, mean nothing.
    const who = proposal.kind === 'authenticate' ? NOBODY : this.#deps.authenticator.identify(caller);
    if (who instanceof Promise) return who.then((found) => this.#submit(found, proposal)) as Promise<Responses[K]>;
    return this.#submit(who, proposal) as Promise<Responses[K]>;
  }

  /**
   * As propose, for requests that this member makes itself. With `ownTerm`, only as the leader of that term: for what is
   * right only as long as no other member leads. Rejects with NotLeader otherwise.
   */
  async proposeInternal(proposal: Proposal, ownTerm?: number): Promise<AnyResponse | undefined> {
    return this.#submit(this.#deps.authenticator.self(), proposal, ownTerm);
  }

  /** Puts a change of the members through the log; resolves when it is applied. Rejects with what refused it. */
  async proposeConfChange(change: Omit<ConfChange, 'id'>): Promise<void> {
    const { node, proposals, clock } = this.#deps;
    const id = this.#admit('none');
    const outcome = proposals.add(id, { kind: 'none' }, clock.monotonicMs(), EMPTY);
    node.proposeConfChange({ ...change, id });
    await outcome;
  }

  /** Until when a request that comes in now may take. */
  requestDeadlineMs(): number {
    return this.#deps.clock.monotonicMs() + this.#deps.limits.requestMs;
  }

  /** Before another attempt. Rejects with Timeout after `deadlineMs`, and with Stopped. */
  pause(ms: number, deadlineMs: number): Promise<void> {
    const { clock } = this.#deps;
    if (this.#stopping) return Promise.reject(etcdError('Stopped'));
    if (clock.monotonicMs() >= deadlineMs) return Promise.reject(etcdError('Timeout'));
    return new Promise((resolve) => void clock.after(ms, resolve));
  }

  /** Resolves when this member has applied everything that was committed when it was called. */
  linearizable(): Promise<void> | undefined {
    if (this.#stopping) throw etcdError('Stopped');
    return this.#deps.node.linearizable();
  }

  /** Resolves when a quorum has confirmed that the leader still leads. */
  confirmLeader(): Promise<void> | undefined {
    if (this.#stopping) throw etcdError('Stopped');
    return this.#deps.node.confirmLeader();
  }

  /**
   * To be called once all is applied that was committed before this start. Who raised the alarms of that time is not known: better lifted
   * than left for ever. Only one in nobody's name is certain to be a person's.
   */
  noteEarlierAlarms(): void {
    for (const { memberID } of this.#deps.alarms.list(AlarmType.NOSPACE)) {
      if (memberID !== 0n) this.raisedNoSpace.add(memberID);
    }
  }

  /** Raises the NOSPACE alarm of this member; resolves when it is set, or could not be. */
  async raiseNoSpace(): Promise<void> {
    const { memberId, logger } = this.#deps;
    this.raisedNoSpace.add(memberId);
    try {
      await this.raiseNoSpaceAlarm(memberId);
    } catch (error) {
      logger.warn('failed to raise an alarm', { alarm: 'NOSPACE', error: String(error) });
    }
  }

  /** Raises a member's NOSPACE alarm through the log. Unlike raiseNoSpace(), rejects if the proposal fails. */
  async raiseNoSpaceAlarm(memberID: bigint): Promise<void> {
    await this.#proposeNoSpaceAlarm(AlarmAction.ACTIVATE, memberID);
  }

  /** Clears a member's NOSPACE alarm through the log. Resolves to false if the alarm was not raised. */
  clearNoSpaceAlarm(memberID: bigint): Promise<boolean> {
    return this.#proposeNoSpaceAlarm(AlarmAction.DEACTIVATE, memberID);
  }

  async #proposeNoSpaceAlarm(action: number, memberID: bigint): Promise<boolean> {
    const change = composed<'alarm'>({ alarm: { action, memberID, alarm: AlarmType.NOSPACE } });
    const response = (await this.proposeInternal(change)) as Responses['alarm'];
    return response.alarms !== undefined && response.alarms.length > 0;
  }

  stop(): void {
    this.#stopping = true;
    this.#deps.proposals.failAll(etcdError('Stopped'));
  }

  #admit(kind: Kind): bigint {
    const { node, applyLoop, proposals, requestIds, limits } = this.#deps;
    if (this.#stopping) throw etcdError('Stopped');
    // What ends leases takes load off the cluster.
    const backlogMax = limits.hasPriorities && kind === 'leaseRevoke' ? 2 * APPLY_BACKLOG_MAX : APPLY_BACKLOG_MAX;
    if (node.commitIndex - applyLoop.appliedIndex > backlogMax) throw etcdError('TooManyRequests');
    if (proposals.size >= PROPOSALS_MAX) throw etcdError('TooManyRequests');
    return requestIds.next();
  }

  #submit(who: AuthInfo, proposal: Proposal, ownTerm?: number): Promise<AnyResponse | undefined> {
    const { limits, node, proposals, clock } = this.#deps;
    const id = this.#admit(proposal.kind);
    const header = { ID: id, username: who.username, authRevision: who.revision };
    const data = encodeProposal(proposal, header);
    if (data.length > limits.requestBytesMax) throw etcdError('RequestTooLarge');
    if (proposals.bytes + data.length > PROPOSAL_BYTES_MAX) throw etcdError('TooManyRequests');
    const outcome = proposals.add(id, proposal as Command, clock.monotonicMs(), data, header);
    node.propose(id, data, ownTerm);
    return outcome;
  }
}
