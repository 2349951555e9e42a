/**
 * Decides what a start does next. A data directory may be empty, come from etcd or an earlier release, or have been
 * interrupted in any step, so every decision is made here, as a pure function of the recorded state and the flags.
 * member-state.ts executes one step, inspects the directory again, and asks for the next.
 *
 * Invariants:
 * - A WAL is never replaced by a restore, a join or a bootstrap. Neither is a database that has applied an entry.
 * - Only `force` gives a member its vote back.
 * - Progress is not stored. After a crash the plan begins again, and reaches the same result.
 *
 * The first rule that matches wins. ARCHITECTURE.md, "Start-up", has the diagram.
 * 1. planWithoutData: find a source for a member that has no data.
 * 2. planFiles: bring the files to the current format, then check or repair them.
 * 3. planDatabase: open the database.
 * 4. planLog: open or create the log, which ends the start.
 */
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import type { DirectoryState } from './directory/data-directory.ts';
import { divergedMessage } from './history-conflict.ts';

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
  /** Verifies all files, and repairs them. */
  | 'repair'
  /** Repairs only if a verification after an abnormal exit, or a later step, finds damage. */
  | 'check'
  | 'install-snapshot'
  | 'open-database'
  /** Removes a stored snapshot that the database has reached. */
  | 'discard-snapshot'
  | LogStep;

export type StartStep = { readonly kind: Action } | { readonly kind: 'refuse'; readonly reason: string };

export interface StartState extends DirectoryState {
  /** The steps that this start has executed. */
  readonly done: ReadonlySet<Action>;
  /** Known once the database is open. */
  readonly appliedIndex: number | undefined;
}

export interface StartConfig extends Pick<
  ServerConfig,
  'dataDir' | 'walDir' | 'forceNewCluster' | 'initialClusterState' | 'isRepairRestart'
> {
  readonly hasRestoreFrom?: boolean;
  /** The flags name no other member, and no discovery. */
  readonly isAlone?: boolean;
  readonly hasBootstrapRecord?: boolean;
  readonly checksBackup?: boolean;
  /** The member's own backup can repair it. */
  readonly hasBackup?: boolean;
  /** For a copy of a directory, whose member never runs. */
  readonly installAtOnce?: boolean;
  readonly alwaysVerifies?: boolean;
}

export function planStart(state: StartState, config: StartConfig): StartStep {
  if (config.isRepairRestart === true && !state.hasWal)
    return refuse(`the WAL in ${config.walDir} has disappeared during a restart for a repair: check the volume`);
  const isChecked = state.done.has('check') || state.done.has('repair');
  if (!isChecked) return planWithoutData(state, config) ?? planFiles(state, config);
  return planDatabase(state, config) ?? planLog(state, config);
}

function planWithoutData(state: StartState, config: StartConfig): StartStep | undefined {
  const { done, database, appliedIndex } = state;
  if (config.hasRestoreFrom && !done.has('clean-up')) return { kind: 'clean-up' };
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
  if (config.hasRestoreFrom && config.isAlone && !done.has('restore')) return 'restore';
  if (config.hasBootstrapRecord && !done.has('ask-record')) return 'ask-record';
  return config.checksBackup && !done.has('check-backup') ? 'check-backup' : undefined;
}

function planFiles(state: StartState, config: StartConfig): StartStep {
  const { database, etcdDatabase, markers } = state;
  if (markers.diverged !== undefined) return refuse(divergedMessage(config, markers.diverged));
  if (!state.hasDatabaseDir) return { kind: 'create' };
  if (state.needsUpgrade) return { kind: 'upgrade' };
  // A database of etcd beside quorate's is not migrated, because the WAL holds its writes.
  if (state.isMigrating || (database === undefined && etcdDatabase !== 'none')) return { kind: 'migrate' };
  const hasSource = config.hasBackup || (markers.peers?.members.length ?? 0) > 1;
  const isDue =
    markers.repairs?.pending !== undefined || config.alwaysVerifies || (hasLostDatabase(state) && hasSource);
  return { kind: state.hasWal && isDue ? 'repair' : 'check' };
}

function planDatabase({ snapshot, appliedIndex, done }: StartState, config: StartConfig): StartStep | undefined {
  if (appliedIndex !== undefined) {
    return snapshot !== undefined && snapshot.index <= appliedIndex ? { kind: 'discard-snapshot' } : undefined;
  }
  // --force-new-cluster rewrites the log from the applied state, so the snapshot must be installed first.
  const installs = snapshot !== undefined && (config.forceNewCluster || config.installAtOnce);
  return { kind: installs && !done.has('install-snapshot') ? 'install-snapshot' : 'open-database' };
}

function planLog(state: StartState, config: StartConfig): StartStep {
  const { snapshot, appliedIndex, markers } = state;
  const { dataDir, walDir, forceNewCluster } = config;
  const lacksState = isReplacingDatabase(state) && appliedIndex === 0 && snapshot === undefined;
  const awaitsLeader = markers.repairs?.rejoining?.step !== undefined;
  const forces = forceNewCluster && markers.forced === undefined;
  if (forces && (lacksState || awaitsLeader)) return refuse(forcedWithoutState(dataDir));
  if (lacksState) return { kind: 'await-state' };
  if (snapshot !== undefined) return { kind: 'await-snapshot' };
  if (state.hasWal) return { kind: forces ? 'force' : 'reopen' };
  if (appliedIndex !== 0) return refuse(`the database in ${dataDir} is there, but its WAL in ${walDir} is not`);
  if (config.initialClusterState === 'existing') return { kind: 'join' };
  // Leftover files may have passed for data until now.
  return { kind: config.checksBackup && !state.done.has('check-backup') ? 'check-backup' : 'bootstrap' };
}

/** Whether a repair has set the database aside. */
export function isReplacingDatabase({ markers }: DirectoryState): boolean {
  return markers.repairs?.pending?.step !== undefined;
}

/** Whether the WAL's database is missing, and no replacement is on its way. */
export function hasLostDatabase(state: DirectoryState): boolean {
  return state.hasWal && state.database === undefined && state.snapshot === undefined && !isReplacingDatabase(state);
}

function refuse(reason: string): StartStep {
  return { kind: 'refuse', reason };
}

function forcedWithoutState(dataDir: string): string {
  return (
    `--force-new-cluster: the database in ${dataDir} was damaged, and no peer has replaced it yet. Force a healthy member ` +
    `instead, or save what is readable with \`quorate snapshot save --data-dir ${dataDir} --salvage FILE\``
  );
}
