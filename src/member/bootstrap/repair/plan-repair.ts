/**
 * Chooses the next step of a repair from the verdicts on a member's files. repair.ts gathers the facts and takes the step.
 *
 * A repair runs on all members at once, and the fault may pass. So these rules hold:
 * - A failed read proves nothing. A file is replaced only if its reads keep failing while the storage reads new files.
 * - A database is only renamed until its replacement has arrived, and returns if it turns out to be sound.
 * - A log never returns, so it is given up only while the other voters can do without it.
 * - Each source is tried once, the nearest first.
 */

export type Verdict = 'sound' | 'damaged' | 'unreadable';

export type DatabaseFacts =
  /** A missing database is a sound one at index 0. */
  | { readonly verdict: 'sound'; readonly appliedIndex: number }
  | { readonly verdict: 'damaged' | 'unreadable'; readonly areRevisionsSound: boolean }
  /** `outvoted`: its results differ from the majority's. `foreign`: it belongs to another member than the WAL does. */
  | { readonly verdict: 'outvoted' | 'foreign' };

/** `report`: --auto-repair=false. `forced`: --force-new-cluster. `copy`: an offline command reads a copy. */
export type RepairMode = 'automatic' | 'report' | 'forced' | 'copy';

export interface RepairFacts {
  readonly mode: RepairMode;
  readonly database: DatabaseFacts;
  readonly wal: Verdict;
  /** The entries after the WAL's last fault. undefined: the end of the log, the term and the vote are uncertain. */
  readonly tail: { readonly continuesFrom: number; readonly lastIndex: number } | undefined;
  /** Set if a file is unreadable. Once that is no longer `recent`, it concerns that `file` or all of the `storage`. */
  readonly readFailure: 'recent' | 'file' | 'storage' | undefined;
  /** A peer's snapshot is stored, and awaits its installation. */
  readonly hasSnapshot: boolean;
  /**
   * The database that an open repair has renamed. `appliedIndex` is set if it has just passed a verification, and
   * `isRebuildable` if only its indexes have failed.
   */
  readonly setAside:
    | { readonly isUnreadable: boolean; readonly appliedIndex: number | undefined; readonly isRebuildable?: boolean }
    | undefined;
  /** Only the majority's state can complete the open repair. The member's own data would repeat its results. */
  readonly wasOutvoted: boolean;
  /** A live leader has ignored the requests for its state, as etcd does. */
  readonly needsLeaderSnapshot: boolean;
  /** The other members, as last recorded. */
  readonly peers: 'none' | 'learners' | 'voters';
  /** What they can supply now; undefined until they were asked. */
  readonly offered: { readonly state: boolean; readonly log: boolean } | undefined;
  readonly hasBackup: boolean;
  readonly tried: ReadonlySet<RepairStep>;
}

/** Steps that change no file. */
const PASSIVE_STEPS = [
  'open',
  'ask-peers',
  'retry-read',
  'await-peers',
  'refuse-unreadable',
  'refuse-no-source',
  'refuse-disabled',
] as const;

export type RepairStep =
  | (typeof PASSIVE_STEPS)[number]
  /** These yield a database, which is then verified. `resume` puts back the one that was set aside. */
  | 'restore-meta-page'
  | 'rebuild-indexes'
  | 'restore-backup'
  | 'resume'
  /** These keep the log, and set the database aside. */
  | 'replay-wal'
  | 'await-state'
  /** These replace the WAL: without loss; keeping the vote; and losing entries and the vote. */
  | 'restart-wal'
  | 'discard-log'
  | 'replace-lost-log';

export function planRepair(facts: RepairFacts): RepairStep {
  const step = nextStep(facts);
  if (facts.mode !== 'report' || step === 'resume') return step;
  const isPassive = step !== 'await-peers' && (PASSIVE_STEPS as readonly RepairStep[]).includes(step);
  return isPassive ? step : 'refuse-disabled';
}

function nextStep(facts: RepairFacts): RepairStep {
  const { database, wal, tail, readFailure, tried, wasOutvoted } = facts;
  if (readFailure === 'recent') return 'retry-read';
  if (readFailure === 'storage') return facts.peers === 'voters' ? 'retry-read' : 'refuse-unreadable';
  if (database.verdict === 'foreign') return 'open';
  if (database.verdict === 'damaged' || database.verdict === 'unreadable') {
    // This drops the newest commit for good. Without proof of damage, the WAL must be able to repeat it.
    const mayDropCommit = database.verdict === 'damaged' || wal === 'sound';
    if (mayDropCommit && !tried.has('restore-meta-page')) return 'restore-meta-page';
    if (database.areRevisionsSound && !tried.has('rebuild-indexes')) return 'rebuild-indexes';
  }
  const applied = database.verdict === 'sound' ? database.appliedIndex : undefined;
  if (facts.hasSnapshot && wal === 'sound') return applied === undefined ? 'await-state' : 'open';
  if (tail === undefined || (applied ?? 0) > tail.lastIndex) return giveUpLog(facts, 'replace-lost-log');
  const continues = (index: number | undefined): boolean =>
    index !== undefined && index >= tail.continuesFrom && index <= tail.lastIndex;
  if (continues(applied) && !(wasOutvoted && applied === 0)) return wal === 'sound' ? 'open' : 'restart-wal';
  if (applied === 0 && !wasOutvoted && continues(facts.setAside?.appliedIndex)) return 'resume';
  if (wal === 'sound' && continues(0) && !wasOutvoted) return 'replay-wal';
  if (applied === 0 && !wasOutvoted && facts.setAside?.isRebuildable === true && !tried.has('rebuild-indexes'))
    return 'rebuild-indexes';
  return replaceState(facts);
}

/** The end of the log is intact, and the member has no state from which the log continues. */
function replaceState(facts: RepairFacts): RepairStep {
  const { mode, database, wal, peers, offered, setAside, tried } = facts;
  if (facts.hasBackup && peers !== 'voters' && !tried.has('restore-backup')) return 'restore-backup';
  if (mode === 'copy') return giveUpLog(facts, 'replace-lost-log');
  if (wal !== 'sound') return giveUpLog(facts, 'discard-log');
  if (peers === 'none' || mode === 'forced') return 'refuse-no-source';
  if (facts.needsLeaderSnapshot && database.verdict === 'sound') {
    // The leader is the source. But a database that is only unreadable may return, and would then need this log.
    if (setAside?.isUnreadable !== true) return 'discard-log';
    return offered === undefined ? 'ask-peers' : offered.log ? 'discard-log' : 'await-state';
  }
  // A waiting member would not return to these databases, although their data may be complete.
  const isSecondUnreadable = database.verdict === 'unreadable' && setAside !== undefined;
  const isRebuildable = database.verdict === 'damaged' && database.areRevisionsSound;
  if (!(isSecondUnreadable || isRebuildable) || offered?.state === true) return 'await-state';
  return offered === undefined ? 'ask-peers' : peers === 'voters' ? 'await-peers' : 'refuse-no-source';
}

function giveUpLog({ mode, database, wal, peers, offered }: RepairFacts, step: RepairStep): RepairStep {
  const hasState = database.verdict === 'sound' && database.appliedIndex > 0;
  if (mode !== 'copy' && peers !== 'voters') return 'refuse-no-source';
  // The operator has chosen this member's data.
  if (mode === 'copy' || mode === 'forced') return hasState && wal !== 'unreadable' ? step : 'refuse-no-source';
  if (offered === undefined) return 'ask-peers';
  return offered.log ? step : 'await-peers';
}
