/** The inputs and outputs of the Raft core. The wire types (Entry, Message, ...) come from src/core/gen/raftpb.ts. */
import type { Random } from '../base/random.ts';
import type { ConfState, Entry, HardState, Message, Snapshot } from '../gen/raftpb.ts';
import type { Logger } from '../ports/logger.ts';

export type {
  ConfChange,
  ConfChangeSingle,
  ConfChangeV2,
  ConfState,
  Entry,
  HardState,
  Message,
  Snapshot,
  SnapshotMetadata,
} from '../gen/raftpb.ts';

/** The null member ID: no known leader, no vote, or no transfer in progress. */
export const NONE = 0n;

/** `slow`: does not accept a leadership transfer. `stalled`: does not campaign at all. */
export type DiskHealth = 'healthy' | 'slow' | 'stalled';

/** Why a member's state machine cannot be trusted. `lacks-data`: it lacks what the cluster was restored with. */
export type StateFault = 'damaged' | 'lacks-data';

/** A learner is a follower that no configuration counts as a voter. */
export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** Identifies one entry of one log: two logs that hold it agree on everything before it (log matching). */
export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

/** What a member found in its storage when it started. All of it is durable. */
export interface InitialState {
  readonly hardState: HardState;
  /** The configuration as of `applied`. */
  readonly confState: ConfState;
  /** The position just before `entries`; index 0 and term 0 for a log that was never compacted. */
  readonly snapshot: LogPosition;
  /**
   * The state at `snapshot` came from a restore, not from the log. A member that bootstrapped with the same flags holds
   * the same entry at that position, but not the state.
   */
  readonly isRestored?: boolean;
  /** The log after `snapshot`, without gaps. */
  readonly entries: readonly Entry[];
  /** The last entry whose effect the state machine holds; not below `snapshot.index`, unless `awaitsSnapshot`. */
  readonly applied: number;
  /**
   * A leader's snapshot has replaced the log, but is not installed in the state machine yet. Until snapshotInstalled()
   * reaches `snapshot.index`, no entries are offered for apply and this member does not campaign. `confState` is then
   * the snapshot's configuration.
   */
  readonly awaitsSnapshot?: boolean | undefined;
}

/** A member that lost its log and comes back under its old id: see rejoining.ts. */
export interface RejoiningOptions {
  /** False if no peer knows of an earlier run. The loss then becomes certain only if a leader counts on lost entries. */
  readonly isCertain: boolean;
  /** The term in which a rollback was detected, or in which a repair gave up the log. */
  readonly rollbackTerm?: number | undefined;
  /**
   * Set if the member gave up an intact log in `rollbackTerm`, and kept its term and vote: where that log ended. The member
   * then votes as if it still had the log.
   */
  readonly discardedEnd?: LogPosition | undefined;
  /** Set if the loss is uncertain: a log that reaches this entry holds all that the member may have acknowledged. */
  readonly voteFloor?: LogPosition | undefined;
  /** Called when an uncertain loss becomes certain. The callback must record that durably before it returns. */
  readonly onCertain?: (() => void) | undefined;
}

export interface RaftOptions {
  /** This member's id; not 0. */
  readonly id: bigint;
  /** A follower campaigns after [electionTicks, 2 * electionTicks) ticks without a message from the leader. */
  readonly electionTicks: number;
  /** The heartbeat interval in ticks; less than electionTicks. */
  readonly heartbeatTicks: number;
  readonly random: Random;
  /** Ask whether an election could be won before disturbing the term (dissertation §9.6). */
  readonly preVote: boolean;
  /**
   * A leader steps down after an election timeout without contact to a quorum (§6.2), and followers of a live leader
   * ignore vote requests (§4.2.3).
   */
  readonly checkQuorum: boolean;
  /** Size limit for the entries of one MsgApp. One entry is always allowed. */
  readonly maxSizePerMessageBytes: number;
  /** Limit on the unacknowledged MsgApps to one follower. */
  readonly inflightMessagesMax: number;
  /** Limit on the payload of those MsgApps; 0 for no limit. */
  readonly inflightBytesMax: number;
  /** Payload of the leader's uncommitted entries beyond which proposals are dropped; 0 for no limit. */
  readonly uncommittedBytesMax: number;
  /** Size limit for one Ready.committedEntries. One entry is always allowed. Default: maxSizePerMessageBytes. */
  readonly committedBytesPerReadyMax?: number | undefined;
  /** Size limit for all entries offered for apply and not yet applied. Default: 16 * committedBytesPerReadyMax. */
  readonly applyingBytesMax?: number | undefined;
  /** Linearizable reads waiting in the leader; more are refused. Default: 65,536. */
  readonly pendingReadsMax?: number | undefined;
  readonly initial: InitialState;
  /** Set when this member has lost the log that it had under this id, or may have; see rejoining.ts. */
  readonly rejoining?: RejoiningOptions | undefined;
  /** Returns the data of an entry that has no effect when applied, and that no run of any member has proposed before. */
  readonly newRejoinEntry: () => Uint8Array;
  /**
   * The leader of `term` has revealed that this member's disk was rolled back. The callback must record that durably
   * before it returns.
   */
  readonly onRollback?: ((term: number) => void) | undefined;
  readonly logger?: Logger | undefined;
}

/** The part of the state that is not persisted. */
export interface SoftState {
  /** NONE when no leader is known. */
  readonly leader: bigint;
  readonly role: Role;
}

/**
 * Once `applied >= index`, the read that was asked for with `context` can be served linearizably. If the term changes
 * before `index` is committed, the log may never reach it, and the caller must repeat the read.
 */
export interface ReadState {
  readonly index: number;
  readonly context: Uint8Array;
}

/**
 * The work that has accumulated since the previous Ready. The caller must:
 *
 * - Send `messages` at once.
 * - Write `snapshot`, `entries` and `hardState`, in this order, after the writes of all earlier Readys. If `mustSync`
 *   is set, sync and then call `appended(sequence)`. Writes may be queued: the caller can take the next Ready before
 *   they complete, and one call of appended() covers all Readys up to that sequence.
 * - Send `messagesAfterAppend` once this Ready's write, if any, and all earlier writes are durable.
 * - Install `snapshot` in the state machine once it is durable, then call `snapshotInstalled(index)`.
 * - Apply `committedEntries` in order, pass configuration changes to `applyConfChange`, then call `applied(index)`.
 *
 * A write replaces the log from its first index on.
 *
 * A MsgSnap carries no data. The caller takes a snapshot of the state machine, fills in the data and the matching
 * Raft.snapshotMetadata(), sends it, and reports the outcome with reportSnapshot().
 */
export interface Ready {
  /** Counts Readys from 1. */
  readonly sequence: number;
  /** Set when the leader or the role changed. */
  readonly softState: SoftState | undefined;
  /** Set when it changed. */
  readonly hardState: HardState | undefined;
  /** From the leader, to replace the whole log and the state machine. Its metadata is set. */
  readonly snapshot: Snapshot | undefined;
  /** Entries to persist. Each is offered once, unless another entry replaced it in between. */
  readonly entries: readonly Entry[];
  /**
   * False if at most the commit index changed and it covers no new configuration change. Losing such a write is
   * harmless, and the caller need not call appended().
   */
  readonly mustSync: boolean;
  readonly messages: readonly Message[];
  readonly messagesAfterAppend: readonly Message[];
  /** Entries to apply, each offered once. Their effect may be stored only once Raft.durableIndex has reached them. */
  readonly committedEntries: readonly Entry[];
  readonly readStates: readonly ReadState[];
}

/**
 * The result of a proposal. `accepted`: it is in this leader's log. `forwarded`: it was sent to the leader, and the
 * outcome is unknown. Any other value: it was dropped and will never commit.
 */
export type ProposalOutcome =
  | 'accepted'
  | 'forwarded'
  /** No leader is known. */
  | 'no-leader'
  /** A leadership transfer is in progress. */
  | 'transferring'
  /** This leader was removed or made a learner, and is about to transfer leadership. */
  | 'not-a-voter'
  /** uncommittedBytesMax is reached. */
  | 'too-much-uncommitted'
  /** An earlier configuration change is not applied yet, or a joint configuration has to be left first. */
  | 'conf-change-pending'
  /** The configuration change cannot be applied to the current configuration. */
  | 'conf-change-invalid';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/** What the leader knows of one member. */
export interface ProgressStatus {
  readonly match: number;
  readonly next: number;
  readonly state: ProgressState;
  readonly isLearner: boolean;
  readonly recentActive: boolean;
  readonly paused: boolean;
  readonly inflightMessages: number;
  /** The index of the snapshot being sent, or 0. */
  readonly pendingSnapshot: number;
}

export interface RaftStatus {
  readonly id: bigint;
  readonly term: number;
  readonly vote: bigint;
  readonly leader: bigint;
  readonly role: Role;
  /** NONE unless a leadership transfer is in progress. */
  readonly leadTransferee: bigint;
  readonly committed: number;
  readonly applied: number;
  readonly durable: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly confState: ConfState;
  /** Empty unless leader. */
  readonly progress: ReadonlyMap<bigint, ProgressStatus>;
}
