/** What all API services share: proposing requests to Raft, linearizable reads, response headers and the quota. */
import { isCompactionMark, txnCost } from '#core/apply/quota-cost.ts';
import type { Alarms } from '#core/apply/alarms.ts';
import type { AnyResponse, Responses } from '#core/apply/applier.ts';
import type { Command } from '#core/apply/command.ts';
import { composed, encodeProposal, type Kind, type Proposal } from '#core/apply/proposal.ts';
import type { ResponseMemory } from '#core/apply/response-memory.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { etcdError, walDeleted } from '#core/base/etcd-error.ts';
import type { ConfChange } from '#core/gen/raftpb.ts';
import { AlarmAction, AlarmType, type ResponseHeader, type ResponseHeaderInit } from '#core/gen/rpc.ts';
import { NOBODY, type AuthInfo } from '#core/auth/auth-info.ts';
import type { AuthStore } from '#core/auth/auth-store.ts';
import type { Lessor } from '#core/lease/lessor.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import type { Backend } from '#core/mvcc/backend.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Space } from '#core/base/shortage.ts';
import type { ApplyLoop } from './state/apply-loop.ts';
import type { Authenticator } from './callers/authenticator.ts';
import type { Caller } from './callers/caller.ts';
import type { StallDetector } from './disk/stall-detector.ts';
import type { JobRunner } from './job-runner.ts';
import type { MemoryPlan } from './memory-plan.ts';
import type { PeerCalls, PeerTransport } from './peers/peer-transport.ts';
import type { Proposals } from './raft/proposals.ts';
import type { RaftNode } from './raft/raft-node.ts';
import type { RequestIds } from './raft/request-ids.ts';
import type { RangeGate } from './state/range-gate.ts';
import type { Readers } from './state/readers.ts';
import type { StorageWorker } from './state/storage-worker.ts';
import { COMMIT_FACTOR, type VolumeGuard } from './state/volume-guard.ts';
import { may } from './status.ts';

export interface CoreLimits extends Pick<MemoryPlan, 'leasesMax' | 'writeBytesMax'> {
  /** An encoded log entry may not be larger (max-request-bytes). */
  readonly requestBytesMax: number;
  readonly txnOpsMax: number;
  /** A RangeStream message ends with the KeyValue that brings it to this size. */
  readonly rangeChunkBytes: number;
  /** Infinity when there is no quota. */
  readonly quotaBytes: number;
  /** Whether NOSPACE is cleared automatically, when space is free again or for a write that leads to freeing some. */
  readonly autoDisarm: boolean;
  /** Timeout of a request that needs other members. */
  readonly requestMs: number;
  readonly electionMs: number;
  readonly strictReconfigCheck: boolean;
  readonly learnersMax: number;
  /** Clients' lease revocations bypass the write queues (feature gate PriorityRequest). */
  readonly hasPriorities: boolean;
  /** Lease renewals do not wait for the apply backlog (feature gate FastLeaseKeepAlive). */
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
  readonly pendingDataBytes: () => number;
  readonly disk: StallDetector;
  /** undefined: free disk space is not checked. */
  readonly volumes: VolumeGuard | undefined;
  /** undefined: all ranges are read on the main thread. */
  readonly readers?: Readers | undefined;
  readonly rangeGate?: RangeGate | undefined;
  /** undefined: the main thread does all storage work. */
  readonly storage?: StorageWorker | undefined;
}

/**
 * The core and its dependencies. Classes take a `Pick` of this type, so that a constructor shows what its class uses.
 */
export interface Server extends CoreDeps {
  readonly core: ServerCore;
}

interface Submission {
  readonly caller?: Caller;
  readonly memory?: ResponseMemory | undefined;
  readonly ownTerm?: number | undefined;
}

export class ServerCore {
  readonly #deps: CoreDeps;
  #stopping = false;
  /**
   * IDs of members whose NOSPACE alarm counts as raised automatically, not by an operator who wants to block writes.
   */
  readonly raisedNoSpace = new Set<bigint>();

  constructor(deps: CoreDeps) {
    this.#deps = deps;
  }

  /** Whether clients are sent to other members because of a stalled disk or a deleted WAL. Those of a sole voter have nowhere to go. */
  get isUnavailable(): boolean {
    const { disk, node } = this.#deps;
    return !may({ isStalled: disk.isStalled, isWalDeleted: disk.isWalDeleted, isSoleVoter: node.isSoleVoter }, 'serve');
  }

  /** Builds a response header. `revision` must be the revision at which the request read or wrote. */
  header(revision: number): ResponseHeader {
    const { clusterId, memberId, node } = this.#deps;
    return { clusterId, memberId, revision, raftTerm: node.term, leaderId: node.leader };
  }

  /** Completes the header of a response from the applier. */
  withHeader<T extends { header?: ResponseHeaderInit | undefined }>(response: T): T {
    return { ...response, header: this.header(response.header?.revision ?? this.#deps.store.currentRev) };
  }

  /**
   * Bytes that count against the quota: the stored rows, and those that are not flushed yet. etcd needs more for the
   * same rows, so a member never raises NOSPACE for data that fits the same quota in etcd.
   */
  quotaUsedBytes(): number {
    return this.#deps.backend.dataBytes() + this.#deps.pendingDataBytes();
  }

  /** What is left before NOSPACE, by the quota or the disk. Unlike hasRoom(), it is an estimate, and reserves nothing. */
  space(): Space {
    const { limits, volumes, pendingDataBytes } = this.#deps;
    const usedBytes = this.quotaUsedBytes();
    const onDiskBytes = (volumes?.estimatedFreeBytes ?? Infinity) - COMMIT_FACTOR * pendingDataBytes();
    const freeBytes = Math.max(0, Math.min(limits.quotaBytes - usedBytes, onDiskBytes));
    return { freeBytes, totalBytes: usedBytes + freeBytes };
  }

  /** Whether a write of this cost fits both the quota and the disk. */
  hasRoom(costBytes: number): boolean {
    const { limits, volumes } = this.#deps;
    if (this.quotaUsedBytes() + costBytes >= limits.quotaBytes) return false;
    return volumes === undefined || volumes.hasRoom(costBytes);
  }

  /** Whether several writes of this total cost would fit, so that NOSPACE may be cleared. */
  hasRoomToResume(costBytes: number): boolean {
    const { limits, volumes } = this.#deps;
    return this.quotaUsedBytes() + costBytes < limits.quotaBytes && volumes?.hasRoomToResume(costBytes) !== false;
  }

  /**
   * Proposes a client's request and resolves to the result of applying it. Throws or rejects with an EtcdError:
   * InvalidAuthToken, RequestTooLarge, TooManyRequests, Timeout, Stopped, or the applier's error. Without `memory`, the
   * response must be known to be small.
   */
  propose<K extends Kind & keyof Responses>(
    caller: Caller,
    proposal: Proposal<K>,
    memory?: ResponseMemory,
  ): Promise<Responses[K]> {
    // A login creates credentials, so any that come with it are ignored: they may have expired.
    const who = proposal.kind === 'authenticate' ? NOBODY : this.#deps.authenticator.identify(caller);
    if (who instanceof Promise)
      return who.then((found) => this.#submit(found, proposal, { caller, memory })) as Promise<Responses[K]>;
    return this.#submit(who, proposal, { caller, memory }) as Promise<Responses[K]>;
  }

  /**
   * Like propose(), for this member's own requests. With `ownTerm`, rejects with NotLeader unless this member is the
   * leader of that term. Pass it for decisions that become wrong once another member leads. A lease checkpoint is
   * always such a decision: the next leader has taken the lease's expiry from the checkpoints before its term.
   */
  async proposeInternal(proposal: Proposal, ownTerm?: number): Promise<AnyResponse | undefined> {
    const { authenticator, node } = this.#deps;
    const term = ownTerm ?? (proposal.kind === 'leaseCheckpoint' ? node.term : undefined);
    return this.#submit(authenticator.self(), proposal, { ownTerm: term });
  }

  /** Proposes a membership change. Resolves once it is applied; rejects with the reason if it is refused. */
  async proposeConfChange(change: Omit<ConfChange, 'id'>, caller?: Caller): Promise<void> {
    const { node, proposals, clock } = this.#deps;
    const id = this.#admit();
    const outcome = proposals.add(id, { kind: 'none' }, clock.monotonicMs(), EMPTY, undefined, caller);
    node.proposeConfChange({ ...change, id });
    await outcome;
  }

  /** The monotonic deadline of a request that arrives now. */
  requestDeadlineMs(): number {
    return this.#deps.clock.monotonicMs() + this.#deps.limits.requestMs;
  }

  /** Waits before a retry. Rejects with Timeout if `deadlineMs` has passed, and with Stopped. */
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
   * Marks the NOSPACE alarms from before this start as automatic. Call once all entries committed before the start are
   * applied. Their origin is unknown, and clearing one is better than leaving it raised forever. Only an alarm with
   * member ID 0 is certain to be an operator's.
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

  /** Returns the new proposal's ID. `client` is undefined for a request that bypasses the queues. */
  #admit(client?: Caller, kind?: Command['kind']): bigint {
    const { disk, node, requestIds } = this.#deps;
    if (this.#stopping) throw etcdError('Stopped');
    // A login stores nothing, and the snapshot that saves the data may need one.
    if (disk.isWalDeleted && kind !== 'authenticate') throw walDeleted();
    node.admission.check(client);
    return requestIds.next();
  }

  /** Whether a client's request keeps the cluster working, so that it must not wait behind other writes. */
  #isUrgent(command: Command): boolean {
    if (command.kind === 'txn') return isCompactionMark(command.request) && txnCost(command.request) > 0;
    if (command.kind === 'leaseRevoke') return this.#deps.limits.hasPriorities;
    return command.kind === 'compaction' || command.kind === 'alarm';
  }

  #submit(
    who: AuthInfo,
    proposal: Proposal,
    { caller, memory, ownTerm }: Submission,
  ): Promise<AnyResponse | undefined> {
    const { limits, node, proposals, clock } = this.#deps;
    const command = proposal as Command;
    const client = this.#isUrgent(command) ? undefined : caller;
    const id = this.#admit(client, command.kind);
    const header = { ID: id, username: who.username, authRevision: who.revision };
    const data = encodeProposal(proposal, header);
    if (data.length > limits.requestBytesMax) throw etcdError('RequestTooLarge');
    const startMs = clock.monotonicMs();
    const outcome = proposals.add(id, command, startMs, data, header, caller, memory);
    if (client === undefined) node.propose(id, data, ownTerm);
    else node.proposeFairly({ id, data, command, caller: client, startMs });
    return outcome;
  }
}
