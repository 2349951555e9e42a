/**
 * Decides which peers' messages reach Raft while this member holds only its initial state. Raft compares logs, and all
 * initial members have the same log whatever their data is. Two cases need a check (docs/internals/raft.md):
 *
 * - A restored member has data that a member started empty with the same flags lacks. They could elect each other and
 *   diverge. The restored member therefore admits only peers with the same HashKV, until it applies its first new
 *   entry. From then on a peer that lacks the data is sent a snapshot.
 * - An initial member may have run before and lost its data, while no peer was reachable at startup to report that. It
 *   therefore queries its peers (data-loss-check.ts). Until the result is certain, it admits only peers that hold
 *   everything it may have acknowledged.
 *
 * Both checks use requests that etcd members also serve.
 */
import { isEtcdError } from '#core/base/etcd-error.ts';
import type { Message } from '#core/gen/raftpb.ts';
import { MessageType } from '#core/gen/raftpb.ts';
import type { Member } from '#core/membership/member.ts';
import type { HashKv } from '#core/mvcc/hash-kv.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { differing } from '../background/corruption-rules.ts';
import { DataLossCheck, type Finding } from './data-loss-check.ts';
import { requestHash } from './peer-hashes.ts';
import type { PeerCalls } from './peer-transport.ts';
import type { StreamQueries } from './stream-queries.ts';

export interface PeerAdmissionDeps {
  readonly memberId: bigint;
  /** The peer URLs of the other members, by ID. */
  readonly others: ReadonlyMap<bigint, readonly string[]>;
  /** The peer URLs of a member that is not in `others` but has contacted this one. */
  readonly laterUrls: (id: bigint) => readonly string[] | undefined;
  /** Whether this member started from a restored snapshot. */
  readonly isRestored: boolean;
  /** Whether this member has never seen a leader. If so, a peer that lists its client URLs proves an earlier run. */
  readonly hasNeverSeenLeader: boolean;
  readonly appliedIndex: () => number;
  /** The members that this member has applied. */
  readonly members?: () => readonly Member[];
  /** Whether this member has applied an entry beyond its initial state. */
  readonly isOver: () => boolean;
  /** Hashes all of this member's data. */
  readonly hash: () => Promise<HashKv>;
  readonly calls: PeerCalls;
  readonly streams?: StreamQueries | undefined;
  readonly deliver: (message: Message) => void;
  /** Stops this member. */
  readonly onFatal: (error: Error) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface PeerState {
  isAdmitted: boolean;
  /** Messages held until the peer is admitted. On overflow the oldest are dropped, which Raft tolerates. */
  held: Message[];
  comparison: Promise<void> | undefined;
  /** The earliest time for the next HashKV request. */
  nextMs: number;
}

const HELD_MAX = 64;
const LATER_MAX = 16;
const BOOTSTRAPPED_HINT = 'empty its data directory, and start it with --initial-cluster-state=existing';
const COMPARE_RETRY_MS = 200;
/** Retry delay after a data mismatch, which is unlikely to change soon. */
const MISMATCH_RETRY_MS = 2000;
/** Retry delay after an undecided data-loss check. It is short, because the cluster may be waiting for this member. */
const UNDECIDED_RETRY_MS = 500;
/** Minimum interval between two warnings. */
const WARN_INTERVAL_MS = 10_000;

export class PeerAdmission {
  readonly #deps: PeerAdmissionDeps;
  readonly #others = new Map<bigint, PeerState>();
  /** Peer URLs of members that joined later. They are queried too, because the initial members may all be gone. */
  readonly #later = new Map<bigint, readonly string[]>();
  #hash: Promise<HashKv> | undefined;
  #isOver = false;
  /** Whether it is certain that this member has lost nothing. */
  #isNew: boolean;
  readonly #dataLossCheck: DataLossCheck;
  /** The peers that may be admitted while `#isNew` is false. */
  #trusted: ReadonlySet<bigint> = new Set();
  #isPolling = false;
  #nextCheckMs = 0;
  #nextWarningMs = 0;

  constructor(deps: PeerAdmissionDeps) {
    this.#deps = deps;
    this.#dataLossCheck = new DataLossCheck({
      ...deps,
      applied: () => ({ members: deps.members?.() ?? [], progress: { appliedIndex: deps.appliedIndex(), logTerm: 0 } }),
    });
    this.#isNew = !deps.hasNeverSeenLeader;
    for (const id of deps.others.keys()) {
      this.#others.set(id, { isAdmitted: false, held: [], comparison: undefined, nextMs: 0 });
    }
  }

  /** See Conditions. */
  get isChecking(): boolean {
    return !this.#isNew;
  }

  /** See Conditions. */
  get isUnconfirmed(): boolean {
    return this.#deps.isRestored && !this.#hasEnded();
  }

  /** Delivers, holds or drops a peer's message. */
  take(message: Message): void {
    if (!this.#isNew) {
      this.#noteLater(message.from);
      if (this.#dataLossCheck.isCoveredBy(this.#deps.appliedIndex())) this.#onFinding({ kind: 'new' });
      else void this.#checkDataLoss();
    }
    const other = this.#unadmitted(message.from);
    const isTrusted = this.#isTrusted(message.from);
    if (other === undefined) {
      // Messages of later members are not held: Raft retransmits.
      if (isTrusted) this.#deps.deliver(message);
      return;
    }
    if (other.held.length === HELD_MAX) other.held.shift();
    other.held.push(message);
    if (isTrusted) this.#compare(message.from, other);
  }

  /** On a restored member, filters out the MsgApps to peers that are not known to hold the restored data. */
  sendable(messages: readonly Message[]): readonly Message[] {
    if (!this.isUnconfirmed) return messages;
    return messages.filter(({ type, to }) => type !== MessageType.MsgApp || this.#unadmitted(to) === undefined);
  }

  /** Whether a snapshot from member `id` may be accepted. */
  async admits(id: bigint): Promise<boolean> {
    if (!this.#isNew) await this.#checkDataLoss();
    if (!this.#isTrusted(id)) return false;
    const other = this.#unadmitted(id);
    if (other === undefined) return true;
    this.#compare(id, other);
    await other.comparison;
    return this.#unadmitted(id) === undefined;
  }

  #isTrusted(id: bigint): boolean {
    return this.#isNew || this.#trusted.has(id);
  }

  #unadmitted(id: bigint): PeerState | undefined {
    const other = this.#others.get(id);
    return other === undefined || other.isAdmitted || this.#hasEnded() ? undefined : other;
  }

  #hasEnded(): boolean {
    this.#isOver ||= this.#deps.isOver();
    return this.#isOver;
  }

  #noteLater(id: bigint): void {
    if (this.#others.has(id) || this.#later.size >= LATER_MAX) return;
    const urls = this.#deps.laterUrls(id);
    if (urls !== undefined) this.#later.set(id, urls);
  }

  async #checkDataLoss(): Promise<void> {
    const { clock } = this.#deps;
    if (this.#isPolling || clock.monotonicMs() < this.#nextCheckMs) return;
    this.#isPolling = true;
    const finding = await this.#dataLossCheck.poll(new Map([...this.#deps.others, ...this.#later]));
    this.#isPolling = false;
    this.#nextCheckMs = clock.monotonicMs() + UNDECIDED_RETRY_MS;
    this.#onFinding(finding);
  }

  #onFinding(finding: Finding): void {
    const { memberId, onFatal } = this.#deps;
    if (finding.kind === 'has-run') {
      // The peers may have learned the client URLs from this run: the member publishes them once it hears a leader.
      if (this.#trusted.size > 0) return;
      return onFatal(new Error(`member ${memberId.toString(16)} has already been bootstrapped: ${BOOTSTRAPPED_HINT}`));
    }
    if (finding.kind === 'new') this.#isNew = true;
    else {
      this.#trusted = finding.trusted;
      this.#warnWaiting();
    }
    for (const [id, other] of this.#others) if (this.#isTrusted(id)) this.#admitOrCompare(id, other);
  }

  #warnWaiting(): void {
    const { clock, logger } = this.#deps;
    if (clock.monotonicMs() < this.#nextWarningMs) return;
    this.#nextWarningMs = clock.monotonicMs() + WARN_INTERVAL_MS;
    const errors = [...this.#dataLossCheck.errors].map(([id, error]) => `${id.toString(16)}: ${error}`);
    logger.warn('waiting for more initial members to confirm that this member has never run', { errors });
  }

  #admitOrCompare(id: bigint, other: PeerState): void {
    if (!this.#deps.isRestored) this.#admit(other);
    else if (other.held.length > 0) this.#compare(id, other);
  }

  #admit(other: PeerState): void {
    other.isAdmitted = true;
    for (const message of other.held.splice(0)) this.#deps.deliver(message);
  }

  #compare(id: bigint, other: PeerState): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (other.comparison !== undefined || nowMs < other.nextMs) return;
    other.nextMs = nowMs + COMPARE_RETRY_MS;
    other.comparison = this.#differenceTo(id).then(
      (objection) => this.#onCompared(id, other, objection),
      () => {
        // The peer is unreachable. Its next message triggers a retry.
        other.comparison = undefined;
      },
    );
  }

  #onCompared(id: bigint, other: PeerState, objection: string | undefined): void {
    const { clock, logger } = this.#deps;
    other.comparison = undefined;
    if (objection === undefined) return this.#admit(other);
    other.held = [];
    other.nextMs = clock.monotonicMs() + MISMATCH_RETRY_MS;
    logger.warn('rejecting a peer that lacks the restored data', { member: id.toString(16), objection });
  }

  /** Compares the peer's HashKV with this member's. Returns the reason to reject the peer, or undefined. */
  async #differenceTo(id: bigint): Promise<string | undefined> {
    const { hash: ownHash, calls, others } = this.#deps;
    this.#hash ??= ownHash();
    const own = await this.#hash;
    try {
      const response = await requestHash(calls, others.get(id) ?? [], own.hashRevision);
      return differing(own, [{ id, response }]).length > 0
        ? 'the peer has different data at the same revision'
        : undefined;
    } catch (error) {
      if (isEtcdError(error, 'FutureRev')) return `the peer has not reached revision ${own.hashRevision}`;
      // The peer has moved past this revision. Its leader will send what this member lacks.
      if (isEtcdError(error, 'Compacted')) return undefined;
      throw error;
    }
  }
}
