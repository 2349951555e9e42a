/**
 * Decides what a start does next. A data directory may be empty, come from etcd or an earlier release, or have been
 * interrupted in any step, so every decision is made here, as a pure function of the recorded state and the flags.
 * start.ts executes one step, inspects the directory again, and asks for the next. A failed step is one more fact.
 *
 * Invariants:
 * - A WAL is never replaced by a restore, a join or a bootstrap. Neither is a database that has applied an entry.
 * - Only `force` gives a member its vote back.
 * - A start verifies all files at most once.
 * - Progress is not stored. After a crash the plan begins again, and reaches the same result.
 *
 * The first rule that matches wins. ARCHITECTURE.md, "Start-up", has the diagram.
 * 1. planAfterFailure: look for damage, or give up.
 * 2. planWithoutData: find a source for a member that has no data.
 * 3. planFiles: bring the files to the current format, then check, verify or repair them.
 * 4. planDatabase: open the database.
 * 5. planLog: open or create the log, which ends the start.
 */
import { isDamage } from '#core/base/damage.ts';
import { isReadFailure } from '#core/base/read-failure.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { WalError } from '#adapters/storage/wal/errors.ts';
import { missingWal } from '../migrate/missing-wal.ts';
import type { DirectoryState } from './directory/data-directory.ts';
import { divergedMessage } from './history-conflict.ts';
import { lostDatabase } from './lost-database.ts';
import { UNKNOWN_EXITS } from './repair/run-mark.ts';

/**
 * After one abnormal exit, a database up to this size is verified before the start, which takes a fraction of a second. A larger
 * one is scrubbed while the member serves, and delays the start only after a second exit before that scrub has ended.
 */
const QUICK_BYTES_MAX = 64 * 1024 ** 2;

/** The steps that end a start. */
export type LogStep =
  /** The log begins at a stored snapshot, which the running member installs. */
  | 'await-snapshot'
  /** The log is intact, and the running member asks a peer for the database. */
  | 'await-state'
  | 'force'
  | 'reopen'
  | 'join'
  | 'bootstrap';

/** A start takes one of these. Each first records the run in `member/running`. */
export type CheckStep =
  /** Verifies nothing. */
  | 'check'
  /** Verifies the database after an abnormal exit. Only if that is not sound, it verifies and repairs all files. */
  | 'verify'
  /** Verifies all files, and repairs them. */
  | 'repair';

export type Action =
  /** Removes the remains of an interrupted restore, whose WAL is not data. */
  | 'clean-up'
  /** Changes nothing if the backup is empty. */
  | 'restore'
  /** Asks --bootstrap-configmap whether this member has run before. */
  | 'ask-record'
  /** Refuses to bootstrap a cluster whose data is in --backup-to. */
  | 'check-backup'
  | 'create'
  | 'upgrade'
  | 'migrate'
  /** Takes the locks inside a new `member/`, the only ones that etcd takes. */
  | 'lock-member'
  | CheckStep
  /** Forgets an open repair whose files are gone. */
  | 'forget-repair'
  /** Verifies and repairs all files after a step has failed. The failure stands unless a file changes. */
  | 'recover'
  | 'install-snapshot'
  /** Finds out whether the WAL can rebuild a missing database. */
  | 'read-wal'
  | 'open-database'
  /** Removes a stored snapshot that the database has reached. */
  | 'discard-snapshot'
  | LogStep;

export type StartStep =
  | { readonly kind: Action }
  | { readonly kind: 'refuse'; readonly reason: string }
  /** Ends the start with an error that its caller may retry. */
  | { readonly kind: 'fail'; readonly error: unknown };

export interface StartFailure {
  /** `inspect`: the inspection that follows a step. */
  readonly step: Action | 'inspect';
  readonly error: unknown;
}

export interface StartState extends DirectoryState {
  /** The steps that this start has completed, in their order. It only grows. */
  readonly done: readonly Action[];
  readonly isMemberLocked: boolean;
  /** Known once the database is open. */
  readonly appliedIndex: number | undefined;
  /** Known after `read-wal`. */
  readonly walBeginsAtFirstEntry?: boolean | undefined;
  /** Set if `peers` is skipped as unreadable: the error for a start that cannot do without it. */
  readonly peersFailure?: Error | undefined;
  /** `running` is skipped as unreadable. */
  readonly areExitsUnknown?: boolean;
  /** While it is set, the database is closed, and the directory's state is that from before the failure. */
  readonly failure?: StartFailure | undefined;
}

export interface StartConfig
  extends
    Pick<ServerConfig, 'dataDir' | 'walDir' | 'forceNewCluster' | 'initialClusterState' | 'isRepairRestart'>,
    Partial<Pick<ServerConfig, 'restoreFrom'>> {
  readonly hasRestoreFrom?: boolean;
  /** The flags name no other member, and no discovery. */
  readonly isAlone?: boolean;
  readonly hasBootstrapRecord?: boolean;
  readonly checksBackup?: boolean;
  /** The member's own backup can repair it. */
  readonly hasBackup?: boolean;
  /** For a copy of a directory, whose member never runs. */
  readonly installAtOnce?: boolean;
  /** Without a verifier, no file is verified or repaired. */
  readonly hasVerifier: boolean;
  readonly alwaysVerifies?: boolean;
  /** False if the operator has turned scrubbing off. */
  readonly verifiesAfterExits?: boolean;
}

const CHECK_STEPS: readonly Action[] = ['check', 'verify', 'repair'];
/** These close the database, and may replace any file. */
const REPLACING_STEPS: readonly Action[] = ['restore', ...CHECK_STEPS, 'recover'];

export function planStart(state: StartState, config: StartConfig): StartStep {
  const { failure, peersFailure } = state;
  if (failure !== undefined) return planAfterFailure(state, failure, config);
  if (peersFailure !== undefined && (state.database === undefined || state.appliedIndex === 0))
    return fail(peersFailure);
  if (state.hasDatabaseDir && !state.isMemberLocked) return { kind: 'lock-member' };
  if (config.isRepairRestart === true && !state.hasWal)
    return refuse(`the WAL in ${config.walDir} has disappeared during a restart for a repair: check the volume`);
  if (!isChecked(state)) return planWithoutData(state, config) ?? planFiles(state, config);
  return planDatabase(state, config) ?? planLog(state, config);
}

/** The end of `done`, from the last step that may have replaced the files. No plan repeats one of these steps. */
export function doneOnSameFiles(done: readonly Action[]): readonly Action[] {
  const last = done.findLastIndex((step) => REPLACING_STEPS.includes(step));
  return done.slice(Math.max(last, 0));
}

function isChecked({ done }: StartState): boolean {
  return done.some((step) => CHECK_STEPS.includes(step));
}

/** The error itself proves nothing. Only the verification in `recover` may lead to a change. */
function planAfterFailure(state: StartState, { step, error }: StartFailure, config: StartConfig): StartStep {
  const mayBeDamage = isDamage(error) || isReadFailure(error) || error instanceof WalError;
  const hasVerifiedAll = [...state.done, step].some((each) => each === 'repair' || each === 'recover');
  const canRecover = config.hasVerifier && state.hasWal && isChecked(state) && !hasVerifiedAll;
  return mayBeDamage && canRecover ? { kind: 'recover' } : fail(error);
}

function planWithoutData(state: StartState, config: StartConfig): StartStep | undefined {
  const { done, database, appliedIndex } = state;
  if (config.hasRestoreFrom && !done.includes('clean-up')) return { kind: 'clean-up' };
  const hasData = state.hasWal || state.hasSnapshotFiles || state.etcdDatabase === 'data';
  if (hasData || config.initialClusterState === 'existing') return undefined;
  const kind = stepBeforeBootstrap(done, config);
  if (kind === undefined) return undefined;
  if (database === undefined || appliedIndex === 0) return { kind };
  // A failed start leaves an empty database. One of format 1 is upgraded first.
  return database === DATABASE_FILE && appliedIndex === undefined ? { kind: 'open-database' } : undefined;
}

/** These come before any file is created, so that a refusal leaves the directory empty for a restore. */
function stepBeforeBootstrap(done: StartState['done'], config: StartConfig): Action | undefined {
  if (config.hasRestoreFrom && config.isAlone && !done.includes('restore')) return 'restore';
  if (config.hasBootstrapRecord && !done.includes('ask-record')) return 'ask-record';
  return config.checksBackup && !done.includes('check-backup') ? 'check-backup' : undefined;
}

function planFiles(state: StartState, config: StartConfig): StartStep {
  const { database, etcdDatabase, markers } = state;
  if (markers.diverged !== undefined) return refuse(divergedMessage(config, markers.diverged));
  if (!state.hasDatabaseDir) return { kind: 'create' };
  if (state.needsUpgrade) return { kind: 'upgrade' };
  // A database of etcd beside quorate's is not migrated: the WAL holds its writes, or `open-database` refuses it.
  if (state.isMigrating || (database === undefined && etcdDatabase !== 'none')) return { kind: 'migrate' };
  const hasSource = config.hasBackup || (markers.peers?.members.length ?? 0) > 1;
  const isDue =
    markers.repairs?.pending !== undefined || config.alwaysVerifies || (hasLostDatabase(state) && hasSource);
  if (!state.hasWal || !config.hasVerifier) return { kind: 'check' };
  if (isDue) return state.peersFailure === undefined ? { kind: 'repair' } : fail(state.peersFailure);
  return { kind: config.verifiesAfterExits && mayHaveDiedOfDamage(state) ? 'verify' : 'check' };
}

function mayHaveDiedOfDamage({ databaseBytes, markers, areExitsUnknown }: StartState): boolean {
  const exits = areExitsUnknown ? UNKNOWN_EXITS : (markers.running ?? 0);
  return databaseBytes !== undefined && exits > (databaseBytes <= QUICK_BYTES_MAX ? 0 : 1);
}

function planDatabase(state: StartState, config: StartConfig): StartStep | undefined {
  const { snapshot, appliedIndex, markers, walBeginsAtFirstEntry } = state;
  if (appliedIndex !== undefined) {
    return snapshot !== undefined && snapshot.index <= appliedIndex ? { kind: 'discard-snapshot' } : undefined;
  }
  const hasOpenRepair = (markers.repairs?.pending ?? markers.repairs?.rejoining) !== undefined;
  if (config.hasVerifier && hasOpenRepair && !state.hasWal && state.database === undefined)
    return { kind: 'forget-repair' };
  if (hasLostDatabase(state) && walBeginsAtFirstEntry !== true)
    return walBeginsAtFirstEntry === undefined ? { kind: 'read-wal' } : refuse(lostDatabase(config));
  // --force-new-cluster rewrites the log from the applied state, so the snapshot must be installed first.
  const installs = snapshot !== undefined && (config.forceNewCluster || config.installAtOnce);
  return {
    kind: installs && !doneOnSameFiles(state.done).includes('install-snapshot') ? 'install-snapshot' : 'open-database',
  };
}

function planLog(state: StartState, config: StartConfig): StartStep {
  const { snapshot, appliedIndex, markers } = state;
  const { dataDir, forceNewCluster } = config;
  const lacksState = isReplacingDatabase(state) && appliedIndex === 0 && snapshot === undefined;
  const awaitsLeader = markers.repairs?.rejoining?.step !== undefined;
  const forces = forceNewCluster && markers.forced === undefined;
  if (forces && (lacksState || awaitsLeader)) return refuse(forcedWithoutState(dataDir));
  if (lacksState) return { kind: 'await-state' };
  if (snapshot !== undefined) return { kind: 'await-snapshot' };
  if (state.hasWal) return { kind: forces ? 'force' : 'reopen' };
  if (appliedIndex !== 0) return refuse(missingWal(config));
  if (config.initialClusterState === 'existing') return { kind: 'join' };
  // Leftover files may have passed for data until now.
  return { kind: config.checksBackup && !state.done.includes('check-backup') ? 'check-backup' : 'bootstrap' };
}

/** Whether a repair has set the database aside. */
export function isReplacingDatabase({ markers }: DirectoryState): boolean {
  return markers.repairs?.pending?.step !== undefined;
}

/** Whether the WAL's database is missing, and no replacement is on its way. */
function hasLostDatabase(state: DirectoryState): boolean {
  return state.hasWal && state.database === undefined && state.snapshot === undefined && !isReplacingDatabase(state);
}

function refuse(reason: string): StartStep {
  return { kind: 'refuse', reason };
}

function fail(error: unknown): StartStep {
  return { kind: 'fail', error };
}

function forcedWithoutState(dataDir: string): string {
  return (
    `--force-new-cluster: the database in ${dataDir} was damaged, and no peer has replaced it yet. Force a healthy member ` +
    `instead, or save what is readable with \`quorate snapshot save --data-dir ${dataDir} --salvage FILE\``
  );
}
