/**
 * Opens a member's data directory: the log, the database, and the state machines loaded from it.
 *
 * A start locks the directory, and then repeats: inspect it, ask start-plan.ts for the next step, execute that step.
 * If a step fails, the start closes the database and the WAL, and the plan decides whether to look for damage.
 *
 * Invariants:
 * - No file changes before the directory is locked.
 * - Each step runs at most once on the same files, so the loop ends.
 * - No step begins after an abort. An aborted step leaves the files as a failed one does.
 * - A start that fails has closed and released everything, and can be repeated.
 */
import { join } from 'node:path';
import { assert, must } from '#core/base/assert.ts';
import type { SnapshotMetadata } from '#core/gen/raftpb.ts';
import { tooOldFor } from '#core/membership/versions.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { WriteProgress } from '#server/disk/write-progress.ts';
import { copyCheck } from '#server/integrity/copy-check.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import type { Scope } from '#server/scope.ts';
import { abortable } from '#server/sleep.ts';
import { readApplied } from '#server/state/applied-state.ts';
import { readStateMachines, type StateMachines } from '#server/state/state-machines.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { CLUSTER_VERSION_MAX } from '#adapters/config/version.ts';
import { removeDatabaseFiles } from '#adapters/storage/atomic-files.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import type { WalOptions } from '#adapters/storage/wal/wal-options.ts';
import { keepEtcdOut, moveEarlierOriginals } from '../migrate/etcd-aside.ts';
import { checkIdentity } from '../migrate/foreign-data.ts';
import { whyForeign } from '../migrate/foreign-database.ts';
import { installFormatGuard } from '../migrate/format-guard.ts';
import type { ImportDatabase } from '../migrate/import-database.ts';
import { upgradeDirectory } from '../migrate/upgrade.ts';
import { discardIncoming, importIncoming, incomingMembers, removeLeftovers } from '../snapshot/incoming-snapshot.ts';
import { openLogAtSnapshot, openLogWithoutState } from './awaited-snapshot.ts';
import { defragAtStart } from './defrag-at-start.ts';
import { DataDirectory, type DirectoryState } from './directory/data-directory.ts';
import { SkippedMarkers } from './directory/skipped-markers.ts';
import { StartLock } from './directory/start-lock.ts';
import { StartTraces } from './directory/start-traces.ts';
import { forceLog, noteForced } from './forced-start.ts';
import { listedInitialCluster, type InitialCluster } from './initial-members.ts';
import { beginsAtFirstEntry } from './lost-database.ts';
import {
  importTools,
  logMemoryBytes,
  type CloseHooks,
  type MemberState,
  type RepairFiles,
  type StateDeps,
} from './member-state.ts';
import { mixCheck } from './mix-check.ts';
import { createLog, markSnapshotInWal, reopenLog, type LogDeps, type OpenedLog } from './open-log.ts';
import { plannedCluster } from './planned-cluster.ts';
import { keepDatabase } from './repair/damaged-files.ts';
import { KnownPeers, type KnownCluster } from './repair/known-peers.ts';
import type { RepairMode } from './repair/plan-repair.ts';
import { RepairRecord } from './repair/repair-record.ts';
import { Repair } from './repair/repair.ts';
import { RunMark } from './repair/run-mark.ts';
import {
  doneOnSameFiles,
  isReplacingDatabase,
  planStart,
  type Action,
  type LogStep,
  type StartConfig,
  type StartFailure,
  type StartState,
} from './start-plan.ts';
import { nextIteration } from './waits.ts';

/** Opens or creates the data directory. Throws a one-line Error if it cannot be used. */
export async function openMemberState(deps: StateDeps): Promise<MemberState> {
  return await new Start(deps).run();
}

interface OpenedDatabase extends StateMachines, Pick<MemberState, 'backend' | 'buffer' | 'applied'> {}

/** What the start has opened and read since the files were last replaced. */
interface OpenFiles {
  /** Owns the database and the WAL. */
  readonly scope: Scope;
  database?: OpenedDatabase;
  walBeginsAtFirstEntry?: boolean;
}

class Start {
  readonly #deps: StateDeps;
  readonly #directory: DataDirectory;
  readonly #traces: StartTraces;
  readonly #skipped: SkippedMarkers;
  /** Owns the lock, and the scope of `#open`. */
  readonly #scope: Scope;
  readonly #signal: AbortSignal;
  readonly #lock: StartLock;
  readonly #walProgress = new WriteProgress();
  readonly #done: Action[] = [];
  #config: ServerConfig & StartConfig;
  #open: OpenFiles;
  #failure: StartFailure | undefined;
  /** Found once, because discovery may wait for the other members. */
  #initialCluster: InitialCluster | undefined;
  /** Set by `check`, `verify` or `repair`. */
  #repairFiles: RepairFiles | undefined;
  #closeHooks: CloseHooks | undefined;

  constructor(deps: StateDeps) {
    this.#deps = deps;
    this.#config = startConfigOf(deps);
    this.#directory = new DataDirectory(deps.platform.files, deps.config);
    this.#traces = new StartTraces(this.#directory);
    this.#skipped = new SkippedMarkers(this.#directory);
    this.#scope = deps.scope.child();
    this.#signal = this.#scope.signal;
    this.#lock = new StartLock(this.#directory, { ...deps, signal: this.#signal });
    this.#scope.defer(() => this.#lock.release());
    // The files are closed by then. Closing them again only repeats a failure, which skips the hook.
    this.#scope.defer(() => this.#open.scope.close().then(this.#closeHooks?.afterDatabase));
    this.#open = { scope: this.#scope.child() };
  }

  run(): Promise<MemberState> {
    return this.#scope.closeOnFailure(async () => {
      try {
        this.#signal.throwIfAborted();
        await this.#lock.acquire();
        if (this.#deps.isOverdue === true) this.#skipped.skipUnreadable();
        return await this.#followPlan();
      } catch (error) {
        await this.#abandonFiles().finally(() => {
          this.#repairFiles?.runMark.undo();
          if (this.#lock.holdsMember) this.#traces.remove();
        });
        throw error;
      }
    });
  }

  async #followPlan(): Promise<MemberState> {
    let found = this.#directory.inspect(this.#skipped.names);
    for (;;) {
      this.#signal.throwIfAborted();
      const step = planStart(this.#facts(found), this.#config);
      if (step.kind === 'refuse') throw new Error(step.reason);
      if (step.kind === 'fail') throw step.error;
      assert(!doneOnSameFiles(this.#done).includes(step.kind), 'a step of the start had no effect', step);
      this.#deps.logger.debug('start step', { step: step.kind });
      let running: StartFailure['step'] = step.kind;
      try {
        const state = await this.#execute(step.kind, found);
        if (state !== undefined) return state;
        this.#done.push(step.kind);
        running = 'inspect';
        if (this.#failure === undefined) found = this.#directory.inspect(this.#skipped.names);
      } catch (error) {
        await this.#abandonFiles();
        this.#failure = { step: running, error };
      }
    }
  }

  #facts(found: DirectoryState): StartState {
    return {
      ...found,
      done: this.#done,
      isMemberLocked: this.#lock.holdsMember,
      appliedIndex: this.#open.database?.applied.index,
      walBeginsAtFirstEntry: this.#open.walBeginsAtFirstEntry,
      peersFailure: this.#skipped.peersFailure,
      areExitsUnknown: this.#skipped.has('running'),
      failure: this.#failure,
    };
  }

  async #execute(step: Action, found: DirectoryState): Promise<MemberState | void> {
    switch (step) {
      case 'clean-up':
        return must(this.#deps.restorer, 'restorer').cleanUp();
      case 'restore':
        return this.#restore();
      case 'ask-record':
        return this.#askRecord();
      case 'check-backup':
        return this.#checkBackup();
      case 'create':
        return this.#directory.create();
      case 'lock-member':
        return this.#lock.enterMember();
      case 'upgrade':
      case 'migrate':
        return this.#convert(step, found);
      case 'check':
        return this.#beginRun();
      case 'verify':
        return this.#verify('database', 'an abnormal exit');
      case 'repair':
        return this.#verify('all', 'the database is missing');
      case 'forget-repair':
        return must(this.#repairFiles, 'checked files').repairs.dropPending();
      case 'recover':
        return this.#recover();
      case 'install-snapshot':
        return this.#installSnapshot(must(found.snapshot, 'stored snapshot'));
      case 'read-wal':
        this.#open.walBeginsAtFirstEntry = beginsAtFirstEntry(this.#directory.files, this.#config.walDir);
        return;
      case 'open-database':
        return this.#openDatabase();
      case 'discard-snapshot':
        return this.#discardSnapshot(must(found.snapshot, 'stored snapshot'));
      case 'await-snapshot':
      case 'await-state':
      case 'force':
      case 'reopen':
      case 'join':
      case 'bootstrap':
        return this.#finish(step, found);
    }
  }

  /** Call before a step replaces files. */
  async #closeFiles(): Promise<void> {
    const { scope } = this.#open;
    this.#open = { scope: this.#scope.child() };
    await scope.close();
  }

  /** After a failure. A repair must not take an empty database that this start has created for the member's own. */
  async #abandonFiles(): Promise<void> {
    await this.#closeFiles();
    this.#traces.removeEmptyDatabase();
  }

  async #restore(): Promise<void> {
    await this.#closeFiles();
    this.#traces.keep();
    await must(this.#deps.restorer, 'restorer').restore(() => this.#lock.leaveMember(), this.#signal);
  }

  async #askRecord(): Promise<void> {
    const initialClusterState = await abortable(must(this.#deps.askRecord, 'record')(), this.#signal);
    this.#config = { ...this.#config, initialClusterState };
  }

  async #checkBackup(): Promise<void> {
    const { checkBackup, config, network } = this.#deps;
    const cluster = plannedCluster(await this.#findInitialCluster(), config.name, network, this.#signal);
    await must(checkBackup, 'backup')(cluster, this.#signal);
  }

  async #findInitialCluster(): Promise<InitialCluster> {
    const { findInitialCluster } = this.#deps;
    if (findInitialCluster === undefined) return listedInitialCluster(this.#config);
    // The lookup of a host name cannot be cancelled.
    this.#initialCluster ??= await abortable(findInitialCluster(this.#config, this.#signal), this.#signal);
    return this.#initialCluster;
  }

  async #convert(step: 'upgrade' | 'migrate', { markers: { givenUp } }: DirectoryState): Promise<void> {
    const { config, platform, logger, clock } = this.#deps;
    const { files, databaseDir: dir } = this.#directory;
    const signal = this.#signal;
    const { open: openBackend, importDatabase: importer } = importTools(platform);
    const importDatabase: ImportDatabase = (options) => importer({ ...options, signal });
    const shared = { config, files, dir, logger, monotonicMs: () => clock.monotonicMs(), openBackend, importDatabase };
    // Since a rollback, another program may have replaced the state.
    this.#directory.remove('agreement');
    if (step === 'upgrade')
      return upgradeDirectory({ ...shared, verifier: this.#fileVerifier(), statVolume: () => platform.volume?.(dir) });
    const { migrateEtcdData } = await import('../migrate/etcd-data.ts');
    await migrateEtcdData({
      ...shared,
      givenUp,
      checkCluster: mixCheck(this.#deps, signal),
      pause: () => nextIteration(clock, signal),
    });
  }

  #fileVerifier(): Pick<Verifier, 'verifyFile'> | undefined {
    const { verifier } = this.#deps.platform;
    return verifier && { verifyFile: (path) => verifier.verifyFile(path, this.#signal) };
  }

  async #beginRun(): Promise<void> {
    const { clock, logger, onRunMark } = this.#deps;
    const directory = this.#directory;
    await this.#closeFiles();
    const repairs = new RepairRecord({
      marker: directory.marker('repairs'),
      keepSetAside: () => keepDatabase(directory),
      peersDiffer: this.#skipped.has('agreement') || (directory.read('agreement')?.differing.length ?? 0) > 0,
      clock,
      logger,
    });
    const knownPeers = new KnownPeers(directory.marker('peers'), this.#skipped.has('peers'));
    const runMark = new RunMark(directory, this.#skipped.has('running'));
    this.#repairFiles = { repairs, knownPeers, runMark };
    runMark.begin();
    onRunMark?.(runMark);
  }

  async #verify(files: 'all' | 'database', reason: string): Promise<void> {
    await this.#beginRun();
    const { repairs, runMark } = must(this.#repairFiles, 'checked files');
    this.#deps.logger.info('verifying the data before the start', { reason: repairs.pending?.fault ?? reason });
    await this.#newRepair().run(files);
    runMark.verified();
  }

  async #recover(): Promise<void> {
    const repair = this.#newRepair();
    await repair.run('all');
    if (repair.hasChanged) this.#failure = undefined;
  }

  #newRepair(): Repair {
    const { config, platform, clock, logger, network, backupSource: backup, repairMode, onLoss } = this.#deps;
    const { repairs: record, knownPeers } = must(this.#repairFiles, 'checked files');
    const directory = this.#directory;
    const cluster = (): KnownCluster | undefined => {
      const { peersFailure } = this.#skipped;
      if (peersFailure !== undefined) throw peersFailure;
      return knownPeers.read();
    };
    return new Repair({
      ...importTools(platform),
      mode: repairMode ?? serverRepairMode(config, directory),
      verifier: must(platform.verifier, 'verifier'),
      segmentBytes: platform.wal?.segmentBytes,
      lock: this.#lock.member,
      signal: this.#signal,
      directory,
      config,
      record,
      cluster,
      network,
      backup,
      onLoss,
      clock,
      logger,
    });
  }

  async #installSnapshot(snapshot: SnapshotMetadata): Promise<void> {
    const { platform, clock } = this.#deps;
    const { files, databaseDir: dir } = this.#directory;
    installFormatGuard(files, dir);
    removeDatabaseFiles(files, dir, DATABASE_FILE);
    // This also syncs the removal above: the old database must not reappear after the snapshot is deleted.
    const target = join(dir, DATABASE_FILE);
    await importIncoming({ files, dir, clock, ...importTools(platform) }, snapshot, target, this.#signal);
  }

  async #openDatabase(): Promise<void> {
    const { config, platform } = this.#deps;
    const { files, databaseDir } = this.#directory;
    const path = join(databaseDir, DATABASE_FILE);
    this.#traces.beforeOpen();
    installFormatGuard(files, databaseDir);
    await platform.warmIndex?.(path, this.#open.scope.signal);
    const backend = this.#open.scope.own(platform.openBackend(path, config.unsafeNoFsync));
    const buffer = this.#open.scope.own(new WriteBuffer(backend));
    const database = { backend, buffer, applied: readApplied(buffer), ...readStateMachines(buffer, config) };
    const problem =
      whyForeign(this.#directory, database.applied.index) ?? tooOldFor(database.cluster.version, CLUSTER_VERSION_MAX);
    if (problem !== undefined) throw new Error(problem);
    removeLeftovers(files, databaseDir);
    this.#open.database = database;
  }

  async #discardSnapshot(snapshot: SnapshotMetadata): Promise<void> {
    await markSnapshotInWal(this.#walOptions(), snapshot, this.#signal);
    discardIncoming(this.#directory.files, this.#directory.databaseDir, snapshot);
  }

  async #finish(step: LogStep, found: DirectoryState): Promise<MemberState> {
    const { network, logger } = this.#deps;
    const [config, directory, signal] = [this.#config, this.#directory, this.#signal];
    const database = must(this.#open.database, 'open database');
    const repairFiles = must(this.#repairFiles, 'checked files');
    const { applied } = database;
    const findInitialCluster = (): Promise<InitialCluster> => this.#findInitialCluster();
    const logDeps = { options: this.#walOptions(), directory, config, applied, network, findInitialCluster, signal };
    const { opened, indexMin } = await this.#openLog(step, logDeps, found);
    this.#open.scope.defer(() => this.#closeHooks?.afterWal?.());
    // The WAL reports its failure to the writer. Closing would only repeat it.
    this.#open.scope.defer(() => new Promise((resolve) => opened.log.close(resolve)));
    const log = step === 'force' ? await forceLog(logDeps, opened, database.cluster) : opened;
    // The previous process may have ended between the installation of a snapshot and the record of it.
    if (step !== 'await-snapshot' && step !== 'await-state') {
      repairFiles.repairs.completed(isReplacingDatabase(found) ? 'peer' : 'none');
    }
    this.#skipped.accept(logger);
    noteForced(logDeps, log, database.store.currentRev);
    moveEarlierOriginals({ config, files: directory.files, logger }, found.markers.automaticRestore?.importCopy);
    const verifier = this.#fileVerifier();
    await defragAtStart(database.backend, config.startDefragMegabytes, logger, verifier && copyCheck(verifier), signal);
    const markers = directory.readMarkers(this.#skipped.names);
    const mark = markers.rejoining;
    assert(
      mark !== undefined || found.markers.rejoining === undefined || step === 'force',
      'the start gave a vote back',
    );
    const { peers } = found.markers;
    const usesPeers = applied.index === 0 && log.contacts.length === 0 && peers?.clusterId === log.clusterId;
    return {
      ...log,
      ...database,
      ...repairFiles,
      directory,
      markers,
      databaseDir: directory.databaseDir,
      contacts: usesPeers ? peers.members : log.contacts,
      awaited: found.snapshot,
      wantedIndexMin: indexMin,
      rejoining: mark && { ...mark, onCertain: () => directory.write('rejoining', { ...mark, isCertain: true }) },
      walProgress: this.#walProgress,
      logLock: this.#lock.member,
      onClose: (hooks) => void (this.#closeHooks = hooks),
    };
  }

  async #openLog(
    step: LogStep,
    deps: LogDeps,
    found: DirectoryState,
  ): Promise<{ opened: OpenedLog; indexMin?: number }> {
    const { platform, logger } = this.#deps;
    const { files, databaseDir: dir } = this.#directory;
    const bytesMax = logMemoryBytes(platform);
    if (step === 'reopen' || step === 'force') return { opened: await reopenLog(deps) };
    if (step === 'await-state') return openLogWithoutState(deps.options, bytesMax);
    if (step === 'await-snapshot') {
      const snapshot = must(found.snapshot, 'stored snapshot');
      const members = incomingMembers({ files, dir, ...importTools(platform) }, snapshot);
      return { opened: await openLogAtSnapshot(deps.options, snapshot, members, bytesMax, deps.signal) };
    }
    if (this.#config.hasRestoreFrom && !this.#done.includes('restore')) {
      logger.warn('not restoring from the backup: this member may not be alone in its cluster');
    }
    return { opened: await createLog(deps, step) };
  }

  #walOptions(): WalOptions {
    const { config, platform, clock, logger, walMetrics, onDiskFull } = this.#deps;
    const { files, dataDir, databaseDir, walDir } = this.#directory;
    const { buffer } = must(this.#open.database, 'open database');
    return {
      ...platform.wal,
      fs: files,
      dir: walDir,
      lock: this.#lock.member,
      beforeChange: ({ nodeID = 0n, clusterID = 0n }) => {
        checkIdentity(buffer, { memberId: nodeID, clusterId: clusterID }, dataDir, walDir);
        this.#traces.keep();
        keepEtcdOut({ config, files, dir: databaseDir, logger });
      },
      clock,
      logger,
      metrics: walMetrics,
      filesMax: config.walFilesMax,
      progress: this.#walProgress,
      onDiskFull,
    };
  }
}

function startConfigOf(deps: StateDeps): ServerConfig & StartConfig {
  const { config } = deps;
  return {
    ...config,
    hasRestoreFrom: deps.restorer !== undefined,
    isAlone: config.initialCluster.length === 1 && config.discovery === undefined,
    hasBootstrapRecord: deps.askRecord !== undefined,
    checksBackup: deps.checkBackup !== undefined,
    hasBackup: deps.backupSource !== undefined,
    installAtOnce: deps.installAtOnce === true,
    hasVerifier: deps.platform.verifier !== undefined,
    alwaysVerifies: deps.repairMode === 'copy',
    verifiesAfterExits: config.scrub.intervalMs > 0,
  };
}

function serverRepairMode({ autoRepair, forceNewCluster }: ServerConfig, directory: DataDirectory): RepairMode {
  if (!autoRepair) return 'report';
  return forceNewCluster && directory.read('forced') === undefined ? 'forced' : 'automatic';
}
