/**
 * A run as data: its settings, the clients' operations, and the faults with their times. All other randomness comes
 * from `seed`, so a plan always gives the same run. Shrinking can remove individual operations and faults.
 */

export interface Plan {
  readonly seed: number;
  /** Selects other delays for the network, the disks and the timers, as a change to the server would. Default: 0. */
  readonly schedule?: number;
  readonly knobs: Knobs;
  readonly clients: readonly ClientPlan[];
  /** In any order. */
  readonly faults: readonly Fault[];
}

export interface Knobs {
  /** When leaders let their followers commit. Default: never. */
  readonly announcerMode?: 'always' | 'measured';
  /** The machine with this number declares no support for announcements. */
  readonly earlierRelease?: number;
  /** Whether the leader must or must not announce between `fromMs` and the horizon. */
  readonly expectsAnnouncements?: { readonly fromMs: number; readonly isExpected: boolean };
  /** Some forwarded proposals arrive late, and some members treat them as etcd does (world/proposal-paths.ts). */
  readonly variesProposalPaths?: boolean;
  /** Some writes are cancelled or reach their deadline (workload/timeouts.ts). */
  readonly clientsGiveUp?: boolean;
  /** Set in runs with damage. `ignoresNotes`: the members treat each other's requests for a state as etcd members do. */
  readonly damage?: { readonly scrubMs: number; readonly ignoresNotes: boolean };
  /** How many members there are. */
  readonly members: number;
  /** When the faults stop. */
  readonly horizonMs: number;
  readonly electionMs: number;
  readonly heartbeatMs: number;
  readonly batchIntervalMs: number;
  readonly snapshotCount: number;
  readonly catchupEntries: number;
  readonly segmentBytes: number;
  readonly walFilesMax: number;
  readonly fillAhead: boolean;
  /** How long a sync and a commit of the database usually take. */
  readonly syncMs: number;
  readonly commitMs: number;
  /** The maximum virtual time that one read of the clock takes. */
  readonly lookCostMs: number;
  readonly networkMs: number;
  /** Views of the database see a commit before it is done. */
  readonly visibleAtOnce: boolean;
  /** 0: no limit. */
  readonly quotaBytes: number;
  /** Watch responses are fragmented at this size plus 0.5 MiB. */
  readonly requestBytesMax: number;
  readonly progressMs: number;
  /** Each queued byte of a stream counts as this many bytes of backlog, so that small streams cause backpressure. */
  readonly backlogWeight: number;
  /** How the members go down for the final restart of the run. */
  readonly lastRestart: 'stop' | 'kill' | 'powerLoss';
  /**
   * The cluster is restored from a snapshot with this many changes. One initial member may mistakenly start with an
   * empty directory.
   */
  readonly restored?: { readonly changes: number; readonly emptyFounder?: number | undefined };
  /** With `restored`, by initial member: which lease its database holds that no log entry granted; 0 for none. */
  readonly strayLeases?: readonly number[];
  /** Refuses membership changes that would leave the running members without a quorum. Default: off. */
  readonly strictReconfig?: boolean;
  /** The interval of lease checkpoints. Default: none. */
  readonly leaseCheckpointMs?: number;
  /**
   * The size of a member's in-memory log, chosen to be smaller than the databases. Default: more than any run writes.
   */
  readonly logBytes?: number;
  /** Writes of more than `keysMax` keys are applied in slices of `units`, `pauseMs` apart. Default: no slicing. */
  readonly largeWrites?: { readonly keysMax: number; readonly units: number; readonly pauseMs: number };
  /** Compactions then pause after every few rows, so that they last long enough to use it. */
  readonly hasStorageThread?: boolean;
  /** See WriteAdmissionDeps. */
  readonly writeWindowBytes?: number;
  /** The size of the index of missed watch events. Default: 0, so all history is read from the store. */
  readonly missedEventBytes?: number;
}

export interface ClientPlan {
  readonly operations: readonly Operation[];
}

interface OperationBase {
  /** How long the client waits before the operation. */
  readonly afterMs: number;
}

/** Revisions are offsets back from the newest known revision. A negative offset is in the future. */
export type Operation = OperationBase & Action;

export type Action =
  | PutAction
  | { readonly kind: 'delete'; readonly key: string; readonly end?: string; readonly prevKv?: boolean }
  | RangeAction
  /** Reads the key, then puts it if it was not changed since. */
  | { readonly kind: 'swap'; readonly key: string }
  | TxnAction
  /** Puts `count` consecutively numbered keys in one transaction. */
  | { readonly kind: 'fill'; readonly from: number; readonly count: number }
  | { readonly kind: 'compact'; readonly back: number; readonly physical?: boolean }
  /** `slot` names the lease for other operations. The server picks the id if `anyId`. */
  | { readonly kind: 'grant'; readonly slot: number; readonly ttl: number; readonly anyId?: boolean }
  | { readonly kind: 'keepAlive'; readonly slot: number }
  | { readonly kind: 'revoke'; readonly slot: number }
  | { readonly kind: 'timeToLive'; readonly slot: number }
  | { readonly kind: 'leases' }
  | WatchAction
  | { readonly kind: 'cancelWatch'; readonly watch: number }
  | { readonly kind: 'askProgress' }
  /** Breaks the client's watch connection. The server keeps running. */
  | { readonly kind: 'hangUp' }
  | { readonly kind: 'hash'; readonly back?: number }
  | { readonly kind: 'defragment' }
  /** The client disconnects after `giveUpMs`. */
  | { readonly kind: 'snapshot'; readonly giveUpMs?: number }
  | { readonly kind: 'status' }
  /** Transfers leadership to the member with this number. */
  | { readonly kind: 'moveLeader'; readonly to: number }
  /** Adds a new machine, which starts once it is a member. */
  | { readonly kind: 'addMember'; readonly learner: boolean }
  /** Promotes the first learner. */
  | { readonly kind: 'promoteMember' }
  /** Removes the current member with this number. With `replace`, adds a new one afterwards. */
  | { readonly kind: 'removeMember'; readonly which: number | 'leader'; readonly replace?: boolean }
  /** Changes the member's peer URL. */
  | { readonly kind: 'updateMember'; readonly which: number }
  | { readonly kind: 'listMembers'; readonly linearizable: boolean }
  | LockAction
  /** Compacts, defragments and disarms the alarm, as an operator does after NOSPACE. */
  | { readonly kind: 'disarm' };

export interface PutAction {
  readonly kind: 'put';
  readonly key: string;
  readonly bytes?: number;
  readonly slot?: number;
  readonly prevKv?: boolean;
  readonly ignoreValue?: boolean;
  readonly ignoreLease?: boolean;
}

export interface RangeAction {
  readonly kind: 'range';
  readonly key: string;
  readonly end?: string;
  readonly back?: number;
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  readonly serializable?: boolean;
  /** The plan's faults end well within the request timeout. */
  readonly mustNotTimeOut?: boolean;
  /** Uses RangeStream. */
  readonly stream?: boolean;
  /** The member reads the response in chunks, slowly. */
  readonly chunked?: boolean;
  /** This many clients request the same range in quick succession. */
  readonly askers?: number;
  /** The delay between the askers, none of which waits for an earlier one's response. */
  readonly apartMs?: number;
}

export interface TxnAction {
  readonly kind: 'txn';
  /** The transaction's condition tests whether this key exists. */
  readonly ifKey: string;
  readonly exists: boolean;
  readonly success: readonly TxnStep[];
  readonly failure: readonly TxnStep[];
}

export type TxnStep =
  | { readonly put: string; readonly slot?: number; readonly prevKv?: boolean }
  | { readonly delete: string; readonly end?: string; readonly prevKv?: boolean }
  | { readonly range: string; readonly end?: string };

/** Acquires a lock with its own lease, as etcd's client library does, then writes under the lock and releases it. */
export interface LockAction {
  readonly kind: 'lock';
  readonly name: string;
  readonly ttl: number;
  /** The pause between two writes under the lock. */
  readonly workMs: number;
  readonly writes: number;
  /** Whether the client keeps the lease alive. If not, it keeps working until it learns that the lease has expired. */
  readonly keeps: boolean;
}

export interface WatchAction {
  readonly kind: 'watch';
  readonly key: string;
  readonly end?: string;
  /** If undefined, the watch starts at the current revision. */
  readonly back?: number;
  readonly prevKv?: boolean;
  readonly noPut?: boolean;
  readonly noDelete?: boolean;
  readonly progress?: boolean;
  readonly fragment?: boolean;
}

/**
 * `slow`: about 500 ms per sync. `verySlow`: about 4 s, so that some syncs count as stalls. `longCommits`: commits take about 6 s on a disk
 * that responds at once.
 */
export type DiskTrouble =
  'hung' | 'walHung' | 'databaseHung' | 'slow' | 'verySlow' | 'databaseVerySlow' | 'longCommits';

/** `source`: a table from which the indexes derive. `open-wal`: the WAL, without a crash of its member. */
export type DamageTarget = 'source' | 'index' | 'wal' | 'open-wal';

export interface ReadFault {
  readonly files: 'database' | 'wal' | 'markers' | 'all';
  readonly syscall: 'read' | 'open';
  /** Files that are created during the fault fail too. */
  readonly isOfStorage: boolean;
}

/** The member loses its disk after it is sent a vote request, or sends a vote, an acknowledgement or a membership change. */
export type LossTrigger = 'voteRequest' | 'vote' | 'acknowledgement' | 'change';

interface FaultBase {
  readonly atMs: number;
  /** The affected member. Default, or if there is no leader: the first member. `followers`: all but the leader. */
  readonly node?: number | 'leader' | 'followers';
}

export type Fault = FaultBase &
  (
    | { readonly kind: 'powerLoss'; readonly downMs: number }
    /** Power fails after `steps` more disk operations. */
    | { readonly kind: 'powerLossInWrite'; readonly steps: number; readonly downMs: number }
    /**
     * Power fails on the next member that receives a snapshot: while it stores it, or while it installs it at its next
     * start.
     */
    | {
        readonly kind: 'powerLossInSnapshot';
        readonly steps: number;
        readonly atStart: boolean;
        readonly downMs: number;
      }
    | { readonly kind: 'kill'; readonly downMs: number }
    /**
     * The machine returns with an empty disk, and the operator rejoins it under its old name. With `asFounder`, the
     * operator leaves the bootstrap flags in place. Skipped if it would lose committed data.
     */
    | { readonly kind: 'loseDisk'; readonly downMs: number; readonly asFounder?: boolean }
    /** The only initial member returns with an empty disk and its first flags. The others are down for a while, or (0) stay up. */
    | { readonly kind: 'bootstrapAgain'; readonly downMs: number; readonly othersDownMs: number }
    /** The next member that joins loses its disk `afterMs` after it first served, and meets only members that missed that. */
    | { readonly kind: 'emptyJoiner'; readonly afterMs: number; readonly downMs: number }
    /** The disk is copied now, and replaced by the copy `afterMs` later, or as soon after as a leader can detect that. */
    | { readonly kind: 'rollBackDisk'; readonly afterMs: number; readonly downMs: number }
    /** The database is lost but the WAL remains. Skipped if it would lose committed data. */
    | { readonly kind: 'loseDatabase'; readonly downMs: number }
    /** Bytes on the disk change, wherever the cluster must survive that. With `downMs`, the process is killed first. */
    | { readonly kind: 'damage'; readonly target: DamageTarget; readonly downMs?: number }
    /** Reads fail, and no byte changes. With `downMs`, the processes die, as they do when they read through a map. */
    | (ReadFault & {
        readonly kind: 'readError';
        readonly forMs: number;
        readonly everywhere: boolean;
        readonly downMs?: number;
      })
    /** Power fails on the next machine that starts without data, after `steps` disk operations. */
    | { readonly kind: 'powerLossInJoin'; readonly steps: number; readonly downMs: number }
    /** A second server is started on this member's data directory. */
    | { readonly kind: 'secondServer' }
    | { readonly kind: 'stop'; readonly downMs: number }
    | { readonly kind: 'slowDisk'; readonly forMs: number; readonly syncMs: number }
    /** No disk operation completes until the fault ends. */
    | { readonly kind: 'stuckDisk'; readonly forMs: number }
    /** `everywhere`: on all members at once. `isChecked`: it is the plan's only fault, and checks/disk-fault.ts applies. */
    | {
        readonly kind: 'diskTrouble';
        readonly trouble: DiskTrouble;
        readonly forMs: number;
        readonly everywhere?: boolean;
        readonly isChecked?: boolean;
      }
    | { readonly kind: 'slowCommit'; readonly forMs: number; readonly commitMs: number }
    | { readonly kind: 'syncError'; readonly forMs: number }
    | { readonly kind: 'writeError'; readonly forMs: number; readonly bytes: number }
    /**
     * Cuts the members in `side` (a bit mask; 0 means the affected member) off from the others. With `oneWay`, the
     * others still receive their messages.
     */
    | { readonly kind: 'partition'; readonly side: number; readonly forMs: number; readonly oneWay: boolean }
    /** One in `lossEvery` messages to and from the member is lost. Some are duplicated or reordered. */
    | { readonly kind: 'lossyLinks'; readonly forMs: number; readonly lossEvery: number }
    | { readonly kind: 'slowLinks'; readonly forMs: number; readonly delayMs: number }
    | { readonly kind: 'createError'; readonly forMs: number }
    | { readonly kind: 'commitError' }
    | { readonly kind: 'clockJump'; readonly byMs: number }
    | { readonly kind: 'slowCpu'; readonly forMs: number; readonly costMs: number }
    /** Pauses the process, which delays all of its work. */
    | { readonly kind: 'pause'; readonly forMs: number }
    /** Like a pause, but the monotonic clock and the timers stop too, so the process notices no delay. */
    | { readonly kind: 'suspend'; readonly forMs: number }
    /** The messages to and from the member arrive after `forMs`. With `isOvertaken`, those of the second half pass at once. */
    | { readonly kind: 'holdMessages'; readonly forMs: number; readonly isOvertaken: boolean }
    /** A disk is lost `afterMs` after the next trigger, and `againMs` after the member's return (world/timed-loss.ts). */
    | {
        readonly kind: 'timedLoss';
        readonly trigger: LossTrigger;
        /** What delays the member at the other end of the trigger, for `forMs`. */
        readonly peer: 'suspended' | 'held' | 'overtaken';
        readonly forMs: number;
        readonly afterMs: number;
        readonly downMs: number;
        readonly asFounder: boolean;
        readonly againMs?: number;
      }
    /** All watch streams stop reading. */
    | { readonly kind: 'slowWatcher'; readonly forMs: number }
  );

export type FaultKind = Fault['kind'];
