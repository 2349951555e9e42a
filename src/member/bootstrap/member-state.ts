/**
 * Opens a member's data directory: the log, the database, and the state machines loaded from it.
 *
 * A start locks the directory, and then repeats: inspect it, ask start-plan.ts for the next step, execute that step.
 * The steps after `check` or `repair` run inside openChecked(), which repeats them if they meet damage.
 *
 * Invariants:
 * - No file changes before the directory is locked.
 * - Each step runs at most once on the same files, so the loop ends.
 * - A start that fails has closed and released everything, and can be repeated.
 */
import { join } from 'node:path';
import { keepDatabase } from './repair/damaged-files.ts';
import type { SnapshotMetadata } from '#core/gen/raftpb.ts';
import { tooOldFor } from '#core/membership/versions.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import { WriteProgress } from '#server/disk/write-progress.ts';
import type { PeerNetwork } from '#server/peers/peer-transport.ts';
import type { Scope } from '#server/scope.ts';
import type { StorageWorker } from '#server/state/storage-worker.ts';
import type { Readers } from '#server/state/readers.ts';
import type { StatVolume } from '#core/ports/volume.ts';
import type { LogLock, WalMetrics, WalOptions } from '#adapters/storage/wal/wal-options.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { CLUSTER_VERSION_MAX } from '#adapters/config/version.ts';
import { readApplied, type AppliedState } from '#server/state/applied-state.ts';
import { copyCheck } from '#server/integrity/copy-check.ts';
import { defragAtStart } from './defrag-at-start.ts';
import { keepEtcdOut } from '../migrate/etcd-aside.ts';
import { forceLog, noteForced } from './forced-start.ts';
import { checkIdentity } from '../migrate/foreign-data.ts';
import { listedInitialCluster, type FindInitialCluster, type InitialCluster } from './initial-members.ts';
import { importHere, type ImportDatabase } from '../migrate/import-database.ts';
import { openLogAtSnapshot, openLogWithoutState } from './awaited-snapshot.ts';
import { beginsAtFirstEntry, lostDatabase } from './lost-database.ts';
import { plannedCluster, type PlannedCluster } from './planned-cluster.ts';
import { openChecked } from './repair/checked-open.ts';
import { KnownPeers, type KnownCluster } from './repair/known-peers.ts';
import type { BackupSource } from './repair/repair.ts';
import { RepairRecord } from './repair/repair-record.ts';
import { RunMark } from './repair/run-mark.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import { StartTraces } from './directory/start-traces.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import { readStateMachines, type StateMachines } from '#server/state/state-machines.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { installFormatGuard } from '../migrate/format-guard.ts';
import { upgradeDirectory } from '../migrate/upgrade.ts';
import { removeDatabaseFiles } from '#adapters/storage/atomic-files.ts';
import { DataDirectory, type DirectoryState } from './directory/data-directory.ts';
import { assert, must } from '#core/base/assert.ts';
import {
  discardIncoming,
  importIncoming,
  incomingMembers,
  removeLeftovers,
  type IncomingDeps,
} from '../snapshot/incoming-snapshot.ts';
import { closeOnFailure, createLog, markSnapshotInWal, reopenLog, type LogDeps, type OpenedLog } from './open-log.ts';
import type { Markers } from './directory/markers.ts';
import { SkippedMarkers } from './directory/skipped-markers.ts';
import { StartLock, type LockPlatform } from './directory/start-lock.ts';
import {
  hasLostDatabase,
  isReplacingDatabase,
  planStart,
  type Action,
  type LogStep,
  type StartConfig,
} from './start-plan.ts';

const LOG_MEMORY_BYTES = 16 * 1024 ** 2;

/** The small files from which a repair starts. */
interface RepairFiles {
  readonly repairs: RepairRecord;
  readonly knownPeers: KnownPeers;
  readonly runMark: RunMark;
}

export interface MemberState extends OpenedLog, StateMachines, RepairFiles {
  readonly directory: DataDirectory;
  /** As the start has left them. Reading them again could fail, which only the start retries. */
  readonly markers: Markers;
  readonly unlock: () => void;
  readonly logLock: LogLock;
  readonly backend: StoredBackend;
  readonly buffer: WriteBuffer;
  readonly applied: AppliedState;
  /** Set while this member has or may have lost its log, and has not caught up. */
  readonly rejoining: RejoiningOptions | undefined;
  /** A leader's snapshot at which the log begins, and which is still to be installed: see snapshot/install.ts. */
  readonly awaited: SnapshotMetadata | undefined;
  /** Set if the database was damaged, and a peer must supply a state at this index or a later one. */
  readonly wantedIndexMin: number | undefined;
  readonly walProgress: WriteProgress;
  /** Where a temporary copy of the database may be put. */
  readonly databaseDir: string;
}

/** The machine that a member runs on, real or simulated. */
export interface Platform extends LockPlatform {
  readonly files: FileSystem;
  readonly openBackend: (path: string, noSync: boolean) => StoredBackend;
  /** Loads the index of the database at `path`, if there is one, into the page cache. Default: it is read on demand. */
  readonly warmIndex?: ((path: string) => Promise<void>) | undefined;
  /** Opens worker threads for large range reads. Default: ranges are read on the main thread. */
  readonly openReaders?:
    ((backend: StoredBackend, threads: number | undefined, logger: Logger) => Readers | undefined) | undefined;
  /** Default: the main thread does all storage work. */
  readonly openStorageWorker?: ((backend: StoredBackend, logger: Logger) => StorageWorker | undefined) | undefined;
  /** The memory that the process may use. Default: unlimited. */
  readonly memoryBytes?: number | undefined;
  /** For tests with few clients: see WriteAdmissionDeps. */
  readonly writeWindowBytes?: number | undefined;
  /** Default: the files are neither scrubbed nor repaired. */
  readonly verifier?: Verifier | undefined;
  /** Converts a database on a worker thread. Default: it is converted on the main thread. */
  readonly importDatabase?: ImportDatabase | undefined;
  /** Returns the size and free space of a directory's volume. Default: free space is not monitored. */
  readonly volume?: ((dir: string) => ReturnType<StatVolume>) | undefined;
  /** About how much of the log is kept in memory. Default: 16 MiB. */
  readonly logMemoryBytes?: number | undefined;
  /** Settings of the log that no flag sets; tests use them. */
  readonly wal?: Pick<WalOptions, 'segmentBytes' | 'fillAhead'> | undefined;
}

export interface RepairOptions {
  /** The member's continuous backup, as a source for a repair. */
  readonly backupSource?: BackupSource | undefined;
  /** See RepairDeps.onLoss. With it, the files are always verified. */
  readonly onLoss?: ((warning: string) => void) | undefined;
  /** Called once the directory records this run, which may be long before the member is open. */
  readonly onRunMark?: ((mark: RunMark) => void) | undefined;
}

/** Both functions are called with the directory locked. */
interface Restorer {
  readonly cleanUp: () => void;
  /** Must await `leaveMember` before it replaces `member/`. */
  readonly restore: (leaveMember: () => Promise<void>) => Promise<void>;
}

/** The steps for a member without data, which higher layers implement. Each is set if its flag is. */
export interface DataSources {
  /** --restore-from. */
  readonly restorer?: Restorer | undefined;
  /** --bootstrap-configmap. Its result replaces --initial-cluster-state. */
  readonly askRecord?: (() => Promise<ServerConfig['initialClusterState']>) | undefined;
  /** --backup-to. Rejects if the cluster must not be bootstrapped. */
  readonly checkBackup?: ((cluster: PlannedCluster) => Promise<void>) | undefined;
}

export interface StateDeps extends RepairOptions, DataSources {
  /**
   * Every wait of the start obeys its signal. Closing it closes the WAL and the database and releases the locks, unless the
   * caller has already done so. That does not record a clean stop: only `unlock()` does.
   */
  readonly scope: Scope;
  readonly config: ServerConfig;
  readonly platform: Platform;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly walMetrics: WalMetrics;
  /** Called when the WAL is waiting for free disk space. */
  readonly onDiskFull?: (() => void) | undefined;
  readonly network: PeerNetwork;
  /** Installs a stored snapshot during startup instead of in the background. */
  readonly installAtOnce?: boolean | undefined;
  /** Reads have failed for `readRetryMs`: see skipped-markers.ts. */
  readonly isOverdue?: boolean | undefined;
  /** Called if there is no log yet. Default: the initial cluster that the flags list. */
  readonly findInitialCluster?: FindInitialCluster | undefined;
}

/** Opens or creates the data directory. Throws a one-line Error if it cannot be used. */
export async function openMemberState(deps: StateDeps): Promise<MemberState> {
  return await new Start(deps).run();
}

interface OpenedDatabase extends StateMachines, Pick<MemberState, 'backend' | 'buffer' | 'applied'> {}

class Start {
  readonly #deps: StateDeps;
  readonly #directory: DataDirectory;
  readonly #lock: StartLock;
  readonly #traces: StartTraces;
  readonly #skipped: SkippedMarkers;
  readonly #walProgress = new WriteProgress();
  #config: ServerConfig & StartConfig;
  #done = new Set<Action>();
  /** Found once, because discovery may wait for the other members. */
  #initialCluster: Promise<InitialCluster> | undefined;
  /** Set by `check` or `repair`. */
  #repairFiles: RepairFiles | undefined;
  /** Set by `open-database`. */
  #database: OpenedDatabase | undefined;
  /** The parts of the database that are open, in the order of closing. */
  readonly #handles: { close(): void }[] = [];

  constructor(deps: StateDeps) {
    this.#deps = deps;
    this.#config = startConfigOf(deps);
    this.#directory = new DataDirectory(deps.platform.files, deps.config);
    this.#lock = new StartLock(this.#directory, deps);
    this.#traces = new StartTraces(this.#directory);
    this.#skipped = new SkippedMarkers(this.#directory);
  }

  async run(): Promise<MemberState> {
    try {
      await this.#lock.acquire();
      if (this.#deps.isOverdue === true) this.#skipped.skipUnreadable();
      return await this.#followPlan();
    } catch (error) {
      try {
        this.#repairFiles?.runMark.undo();
        if (this.#lock.holdsMember) this.#traces.remove();
      } finally {
        this.#lock.release();
      }
      throw error;
    }
  }

  /** Closes the database if it rejects. */
  async #followPlan(): Promise<MemberState> {
    try {
      for (;;) {
        const found = this.#directory.inspect(this.#skipped.names);
        if (found.database === undefined || this.#database?.applied.index === 0) this.#skipped.requirePeers();
        // `member/` is new. Inspect it again under its own locks, the only ones that etcd and earlier releases take.
        if (found.hasDatabaseDir && !this.#lock.holdsMember) {
          await this.#lock.enterMember();
          continue;
        }
        const step = planStart(
          { ...found, done: this.#done, appliedIndex: this.#database?.applied.index },
          this.#config,
        );
        if (step.kind === 'refuse') throw new Error(step.reason);
        assert(!this.#done.has(step.kind), 'a step of the start had no effect', step);
        this.#done.add(step.kind);
        this.#deps.logger.debug('start step', { step: step.kind });
        const state = await this.#execute(step.kind, found);
        if (state !== undefined) return state;
      }
    } catch (error) {
      this.#closeDatabase();
      this.#traces.removeEmptyDatabase();
      throw error;
    }
  }

  async #execute(step: Action, found: DirectoryState): Promise<MemberState | void> {
    switch (step) {
      case 'clean-up':
        return must(this.#deps.restorer, 'restorer').cleanUp();
      case 'restore':
        return this.#restore();
      case 'ask-record':
        this.#config = { ...this.#config, initialClusterState: await must(this.#deps.askRecord, 'record')() };
        return;
      case 'check-backup':
        return this.#checkBackup();
      case 'create':
        return this.#directory.create();
      case 'upgrade':
      case 'migrate':
        return this.#convert(step);
      case 'check':
      case 'repair':
        return this.#openChecked(step === 'repair');
      case 'install-snapshot':
        return this.#installSnapshot(must(found.snapshot, 'stored snapshot'));
      case 'open-database':
        return this.#openDatabase(found);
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

  async #restore(): Promise<void> {
    this.#closeDatabase();
    this.#traces.keep();
    await must(this.#deps.restorer, 'restorer').restore(() => this.#lock.leaveMember());
  }

  async #checkBackup(): Promise<void> {
    const { checkBackup, config, network } = this.#deps;
    await must(checkBackup, 'backup')(plannedCluster(await this.#findInitialCluster(), config.name, network));
  }

  #findInitialCluster(): Promise<InitialCluster> {
    const config = this.#config;
    this.#initialCluster ??= this.#deps.findInitialCluster?.(config) ?? Promise.resolve(listedInitialCluster(config));
    return this.#initialCluster;
  }

  async #convert(step: 'upgrade' | 'migrate'): Promise<void> {
    const { config, platform, logger, clock } = this.#deps;
    const { files, databaseDir: dir } = this.#directory;
    const { open: openBackend, importDatabase } = importTools(platform);
    const shared = { config, files, dir, logger, monotonicMs: () => clock.monotonicMs(), openBackend, importDatabase };
    // Since a rollback, another program may have replaced the state.
    this.#directory.remove('agreement');
    if (step === 'upgrade')
      return upgradeDirectory({ ...shared, verifier: platform.verifier, statVolume: () => platform.volume?.(dir) });
    const { migrateEtcdData } = await import('../migrate/etcd-data.ts');
    await migrateEtcdData({ ...shared, pause: () => new Promise((resolve) => clock.soon(resolve)) });
  }

  #openChecked(isDue: boolean): Promise<MemberState> {
    const { config, platform, clock, logger, network, backupSource: backup, onLoss } = this.#deps;
    const { verifier } = platform;
    const directory = this.#directory;
    if (isDue) this.#skipped.requirePeers();
    // A repair replaces files, so none may be open.
    this.#closeDatabase();
    const record = new RepairRecord({
      marker: directory.marker('repairs'),
      keepSetAside: () => keepDatabase(directory),
      peersDiffer: this.#skipped.has('agreement') || (directory.read('agreement')?.differing.length ?? 0) > 0,
      clock,
      logger,
    });
    const knownPeers = new KnownPeers(directory.marker('peers'), this.#skipped.has('peers'));
    const runMark = new RunMark(directory, this.#skipped.has('running'));
    this.#repairFiles = { repairs: record, knownPeers, runMark };
    runMark.begin();
    this.#deps.onRunMark?.(runMark);
    const done = this.#done;
    const open = (): Promise<MemberState> => {
      this.#done = new Set(done);
      return this.#followPlan();
    };
    if (verifier === undefined) return open();
    const cluster = (): KnownCluster | undefined => {
      this.#skipped.requirePeers();
      return knownPeers.read();
    };
    const sources = { cluster, backup, onLoss, network };
    const paths = { directory, config, segmentBytes: platform.wal?.segmentBytes };
    const checks = { isDue, verifier, record, runMark, checksAfterExits: config.scrub.intervalMs > 0 };
    return openChecked(
      { ...paths, ...sources, ...checks, ...importTools(platform), lock: this.#lock.member, clock, logger },
      open,
    );
  }

  async #installSnapshot(snapshot: SnapshotMetadata): Promise<void> {
    const { platform, clock } = this.#deps;
    const { files, databaseDir: dir } = this.#directory;
    installFormatGuard(files, dir);
    removeDatabaseFiles(files, dir, DATABASE_FILE);
    // This also syncs the removal above: the old database must not reappear after the snapshot is deleted.
    await importIncoming({ files, dir, clock, ...importTools(platform) }, snapshot, join(dir, DATABASE_FILE));
  }

  async #openDatabase(found: DirectoryState): Promise<void> {
    const { config, platform } = this.#deps;
    const { files, databaseDir } = this.#directory;
    const path = join(databaseDir, DATABASE_FILE);
    if (hasLostDatabase(found) && !beginsAtFirstEntry(files, config.walDir)) throw new Error(lostDatabase(config));
    this.#traces.beforeOpen();
    installFormatGuard(files, databaseDir);
    await platform.warmIndex?.(path);
    const backend = platform.openBackend(path, config.unsafeNoFsync);
    this.#handles.unshift(backend);
    const buffer = new WriteBuffer(backend);
    this.#handles.unshift(buffer);
    this.#database = { backend, buffer, applied: readApplied(buffer), ...readStateMachines(buffer, config) };
    const problem = tooOldFor(this.#database.cluster.version, CLUSTER_VERSION_MAX);
    if (problem !== undefined) throw new Error(problem);
    removeLeftovers(files, databaseDir);
  }

  #closeDatabase(): void {
    this.#database = undefined;
    this.#done.delete('open-database');
    for (const handle of this.#handles.splice(0)) handle.close();
  }

  async #discardSnapshot(snapshot: SnapshotMetadata): Promise<void> {
    await markSnapshotInWal(this.#walOptions(), snapshot);
    discardIncoming(this.#directory.files, this.#directory.databaseDir, snapshot);
  }

  async #finish(step: LogStep, found: DirectoryState): Promise<MemberState> {
    const { network, logger } = this.#deps;
    const config = this.#config;
    const directory = this.#directory;
    const database = must(this.#database, 'open database');
    const repairFiles = must(this.#repairFiles, 'checked files');
    const { applied } = database;
    const findInitialCluster: FindInitialCluster = () => this.#findInitialCluster();
    const logDeps = { options: this.#walOptions(), directory, config, applied, network, findInitialCluster };
    const { opened, indexMin } = await this.#openLog(step, logDeps, found);
    return closeOnFailure(opened.log, async () => {
      const log = step === 'force' ? await forceLog(logDeps, opened, database.cluster.members()) : opened;
      // The previous process may have ended between the installation of a snapshot and the record of it.
      if (step !== 'await-snapshot' && step !== 'await-state') {
        repairFiles.repairs.completed(isReplacingDatabase(found) ? 'peer' : 'none');
      }
      this.#skipped.accept(logger);
      noteForced(logDeps);
      const { verifier } = this.#deps.platform;
      await defragAtStart(database.backend, config.startDefragMegabytes, logger, verifier && copyCheck(verifier));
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
        unlock: () => {
          repairFiles.runMark.end();
          this.#lock.release();
        },
      };
    });
  }

  async #openLog(
    step: LogStep,
    deps: LogDeps,
    found: DirectoryState,
  ): Promise<{ opened: OpenedLog; indexMin?: number }> {
    const { platform, logger } = this.#deps;
    const { files, databaseDir: dir } = this.#directory;
    if (step === 'reopen' || step === 'force') return { opened: await reopenLog(deps) };
    if (step === 'await-state') return openLogWithoutState(deps.options, logMemoryBytes(platform));
    if (step === 'await-snapshot') {
      const snapshot = must(found.snapshot, 'stored snapshot');
      const members = incomingMembers({ files, dir, ...importTools(platform) }, snapshot);
      return { opened: await openLogAtSnapshot(deps.options, snapshot, members, logMemoryBytes(platform)) };
    }
    if (this.#config.hasRestoreFrom && !this.#done.has('restore')) {
      logger.warn('not restoring from the backup: this member may not be alone in its cluster');
    }
    return { opened: await createLog(deps, step) };
  }

  #walOptions(): WalOptions {
    const { config, platform, clock, logger, walMetrics, onDiskFull } = this.#deps;
    const { files, dataDir, databaseDir, walDir } = this.#directory;
    const { buffer } = must(this.#database, 'open database');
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
    alwaysVerifies: deps.onLoss !== undefined,
  };
}

export function logMemoryBytes(platform: Platform): number {
  return platform.logMemoryBytes ?? LOG_MEMORY_BYTES;
}

/** The functions that build a database from a bbolt file. */
export function importTools(platform: Platform): Pick<IncomingDeps, 'open' | 'importDatabase'> {
  const open = (path: string): StoredBackend => platform.openBackend(path, false);
  return { open, importDatabase: platform.importDatabase ?? importHere(platform.files, open) };
}
