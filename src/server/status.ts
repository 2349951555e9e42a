/**
 * The status of a running member, and what the member may do in it.
 *
 * The status is derived from the components that own each condition, and is never stored. Several conditions can hold at
 * once, and each can only deny actions. A permitted action still has its ordinary preconditions: only a voter leads, a
 * start serves clients only after its first linearizable read, and a supplied state must be recent enough.
 */
import type { Raft } from '#core/raft/raft.ts';

export interface Conditions {
  /** An initial member does not know yet whether it has run before and lost its data. */
  readonly isChecking: boolean;
  /** A restored member has applied no entry yet, so its peers may lack the restored data. */
  readonly isUnconfirmed: boolean;
  /** It has no known loss, but holds no durable entry of a leader's term since it started without a log. */
  readonly isNew: boolean;
  /** It is known to have lost entries, and has not caught up. */
  readonly isRejoining: boolean;
  /** It has stored a snapshot, and has not installed it. */
  readonly awaitsSnapshot: boolean;
  /** It has set its database aside, and asks its peers for a state. */
  readonly awaitsState: boolean;
  /** It lacks data that the cluster was restored with. */
  readonly lacksData: boolean;
  /** Its results differ from a peer's, and no majority has confirmed them yet. */
  readonly isInDoubt: boolean;
  /** Its data differs from that of a peer with which it was never known to agree. */
  readonly isDiffering: boolean;
  /** The last scrub failed to read the database or the WAL. */
  readonly isUnreadable: boolean;
  /** It has requested a restart for a repair. */
  readonly isDamaged: boolean;
  /** Writes to its disk do not complete. */
  readonly isStalled: boolean;
  /** Another program has deleted its open WAL segment. It refuses writes. */
  readonly isWalDeleted: boolean;
}

export type Condition = keyof Conditions;

export interface MemberStatus extends Conditions {
  readonly isSoleVoter: boolean;
}

/** Conditions in which the database is absent, or known to be wrong. */
const WITHOUT_DATABASE = ['awaitsSnapshot', 'awaitsState', 'lacksData', 'isDamaged'] as const;

/** `isDiffering` denies nothing: a majority does not show who is right about an inherited difference. */
const DENIED_BY = {
  /**
   * Vote for any candidate that Raft's own rules accept. No caller asks for this, because the exceptions depend on the
   * candidate. PeerAdmission enforces the first two conditions, Raft's core the third (raft/rejoining.ts), and
   * RaftNode.withdraw the last, for leading too.
   */
  vote: ['isChecking', 'isUnconfirmed', 'isRejoining', 'isWalDeleted'],
  /** Campaign, or accept a leadership transfer. No caller asks for this: Raft's core enforces it (RaftState.promotable). */
  lead: [...WITHOUT_DATABASE, 'isRejoining', 'isStalled', 'isWalDeleted'],
  /**
   * Accept client requests. All members are in doubt when an inquiry begins, and shared storage is unreadable for all
   * at once, so refusing clients for either would stop the cluster without proof.
   */
  serve: ['isStalled', 'isWalDeleted'],
  /**
   * Pass /readyz, provided that a linearizable read completes. A member that lacks data passes: only an operator can
   * help it, and it would hold up the rolling upgrade that detects it.
   */
  reportReady: ['isDamaged', 'isStalled', 'isWalDeleted'],
  /**
   * Send the database to a peer that requests it. An unreadable member tries: the unreadable file may be its WAL, it may
   * have the last database, and after a failed transfer the peer asks another member.
   */
  supplyDatabase: [...WITHOUT_DATABASE, 'isInDoubt', 'isStalled', 'isWalDeleted'],
  /**
   * Count as a source of a database, on which a peer may give up its own files. That cannot be undone, so this is denied
   * whenever supplying is, and also if supplying may fail.
   */
  offerDatabase: [...WITHOUT_DATABASE, 'isInDoubt', 'isStalled', 'isWalDeleted', 'isUnreadable'],
  /** Count as a holder of all committed entries. A scrub ends at its first failed read, so either file may be unreadable. */
  offerLog: ['isNew', 'isRejoining', 'isUnreadable', 'isDamaged', 'isWalDeleted'],
} as const satisfies Record<string, readonly Condition[]>;

export type Action = keyof typeof DENIED_BY;

/**
 * Whether a member in this status may take the action. The type of `status` requires just the conditions that can deny it.
 *
 * A sole voter leads and serves on a stalled disk or a deleted WAL, because no other member could. It still fails /readyz, which alerts
 * the operator, whereas gRPC health follows `serve`, because it makes clients stop sending.
 */
export function may<A extends Action>(
  status: Pick<MemberStatus, (typeof DENIED_BY)[A][number] | 'isSoleVoter'>,
  action: A,
): boolean {
  const ignoresDisk = status.isSoleVoter && (action === 'lead' || action === 'serve');
  const conditions: readonly (typeof DENIED_BY)[A][number][] = DENIED_BY[action];
  for (const condition of conditions)
    if (status[condition] && !(ignoresDisk && (condition === 'isStalled' || condition === 'isWalDeleted')))
      return false;
  return true;
}

/** Whether the member's applied state may be an early one that the leader or a peer is about to replace or extend. */
export function isCatchingUp({ isNew, isRejoining, awaitsSnapshot, awaitsState }: Conditions): boolean {
  return isNew || isRejoining || awaitsSnapshot || awaitsState;
}

/** The owners of the conditions. */
export interface StatusSources {
  readonly raft: Pick<Raft, 'awaitsSnapshot' | 'hasLostLog' | 'isCatchingUp' | 'stateFaults'>;
  readonly node: Pick<MemberStatus, 'isSoleVoter'>;
  readonly disk: Pick<Conditions, 'isStalled' | 'isWalDeleted'>;
  /** undefined if the member started past its initial state. */
  readonly admission: Pick<Conditions, 'isChecking' | 'isUnconfirmed'> | undefined;
  readonly integrity: Pick<Conditions, 'awaitsState' | 'isDamaged' | 'isDiffering' | 'isInDoubt' | 'isUnreadable'>;
}

export function statusOf({ raft, node, disk, admission, integrity }: StatusSources): MemberStatus {
  return {
    isChecking: admission?.isChecking === true,
    isUnconfirmed: admission?.isUnconfirmed === true,
    isNew: raft.isCatchingUp && !raft.hasLostLog,
    isRejoining: raft.hasLostLog,
    awaitsSnapshot: raft.awaitsSnapshot && !integrity.awaitsState,
    awaitsState: raft.awaitsSnapshot && integrity.awaitsState,
    lacksData: raft.stateFaults.has('lacks-data'),
    isDamaged: integrity.isDamaged,
    isInDoubt: integrity.isInDoubt,
    isDiffering: integrity.isDiffering,
    isUnreadable: integrity.isUnreadable,
    isStalled: disk.isStalled,
    isWalDeleted: disk.isWalDeleted,
    isSoleVoter: node.isSoleVoter,
  };
}
