/** What a start (start.ts) needs, and what it returns. */
import type { SnapshotMetadata } from '#core/gen/raftpb.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import type { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { StatVolume } from '#core/ports/volume.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import type { WriteProgress } from '#server/disk/write-progress.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import type { TimeBudget } from '#core/ports/time-budget.ts';
import { AMPLE_MEMORY, type MemoryPlan } from '#server/memory-plan.ts';
import type { PeerNetwork } from '#server/peers/peer-transport.ts';
import type { Scope } from '#server/scope.ts';
import type { AppliedState } from '#server/state/applied-state.ts';
import type { Readers } from '#server/state/readers.ts';
import type { StateMachines } from '#server/state/state-machines.ts';
import type { StorageWorker } from '#server/state/storage-worker.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { LogLock, WalMetrics, WalOptions } from '#adapters/storage/wal/wal-options.ts';
import { importHere, type ImportDatabase } from '../migrate/import-database.ts';
import type { IncomingDeps } from '../snapshot/incoming-snapshot.ts';
import type { DataDirectory } from './directory/data-directory.ts';
import type { Markers } from './directory/markers.ts';
import type { LockPlatform } from './directory/start-lock.ts';
import type { FindInitialCluster } from './initial-members.ts';
import type { OpenedLog } from './open-log.ts';
import type { PlannedCluster } from './planned-cluster.ts';
import type { KnownPeers } from './repair/known-peers.ts';
import type { RepairRecord } from './repair/repair-record.ts';
import type { BackupSource } from './repair/repair.ts';
import type { RunMark } from './repair/run-mark.ts';

/** The small files from which a repair starts. */
export interface RepairFiles {
  readonly repairs: RepairRecord;
  readonly knownPeers: KnownPeers;
  readonly runMark: RunMark;
}

/** The scope calls these as it closes the state. The directory is still locked. */
export interface CloseHooks {
  /** The WAL is closed, and the database is open. */
  readonly afterWal?: () => void;
  /** Both are closed. Not called if closing has failed. */
  readonly afterDatabase?: () => void;
}

export interface MemberState extends OpenedLog, StateMachines, RepairFiles {
  readonly directory: DataDirectory;
  /** As the start has left them. Reading them again could fail, which only the start retries. */
  readonly markers: Markers;
  readonly onClose: (hooks: CloseHooks) => void;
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
  readonly warmIndex?: ((path: string, signal: AbortSignal) => Promise<void>) | undefined;
  /** Opens worker threads for large range reads. Default: ranges are read on the main thread. */
  readonly openReaders?:
    ((backend: StoredBackend, plan: MemoryPlan, logger: Logger) => Readers | undefined) | undefined;
  /** Default: the main thread does all storage work. */
  readonly openStorageWorker?: ((backend: StoredBackend, logger: Logger) => StorageWorker | undefined) | undefined;
  /** Default: AMPLE_MEMORY. */
  readonly memory?: MemoryPlan | undefined;
  /** Set if the backend's commits take part in it. Default: the member makes one. */
  readonly time?: TimeBudget | undefined;
  /** Returns 64 random bits. Default, for deterministic tests: only the clock distinguishes the runs of a member. */
  readonly nonce?: (() => bigint) | undefined;
  /** For tests with few clients: see WriteAdmissionDeps. */
  readonly writeWindowBytes?: number | undefined;
  /** Default: the files are neither scrubbed nor repaired. */
  readonly verifier?: Verifier | undefined;
  /** Converts a database on a worker thread. Default: it is converted on the main thread. */
  readonly importDatabase?: ImportDatabase | undefined;
  /** Returns the size and free space of a directory's volume. Default: free space is not monitored. */
  readonly volume?: ((dir: string) => ReturnType<StatVolume>) | undefined;
  /** About how much of the log is kept in memory. Default: as the memory plan says. */
  readonly logMemoryBytes?: number | undefined;
  /** Settings of the log that no flag sets. */
  readonly wal?: Pick<WalOptions, 'segmentBytes' | 'fillAhead' | 'checkGarbage'> | undefined;
}

export interface RepairOptions {
  /** The member's continuous backup, as a source for a repair. */
  readonly backupSource?: BackupSource | undefined;
  /**
   * For a copy of a directory: its files are always verified, and the entries that a damaged WAL has lost are given up.
   * Default: the flags decide.
   */
  readonly repairMode?: 'copy' | undefined;
  /** See RepairDeps.onLoss. */
  readonly onLoss?: ((warning: string) => void) | undefined;
  /** Called once the directory records this run, which may be long before the member is open. */
  readonly onRunMark?: ((mark: RunMark) => void) | undefined;
}

/** Both functions are called with the directory locked. */
interface Restorer {
  readonly cleanUp: () => void;
  /** Must await `leaveMember` before it replaces `member/`. */
  readonly restore: (leaveMember: () => Promise<void>, signal: AbortSignal) => Promise<void>;
}

/** The steps for a member without data, which higher layers implement. Each is set if its flag is. */
export interface DataSources {
  /** --restore-from. */
  readonly restorer?: Restorer | undefined;
  /** --bootstrap-configmap. Its result replaces --initial-cluster-state. */
  readonly askRecord?: (() => Promise<ServerConfig['initialClusterState']>) | undefined;
  /** --backup-to. Rejects if the cluster must not be bootstrapped. */
  readonly checkBackup?: ((cluster: PlannedCluster, signal: AbortSignal) => Promise<void>) | undefined;
}

export interface StateDeps extends RepairOptions, DataSources {
  /** Every wait of the start obeys its signal. Closing it closes the WAL and the database, and releases the locks. */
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

export function memoryOf(platform: Platform): MemoryPlan {
  return platform.memory ?? AMPLE_MEMORY;
}

export function logMemoryBytes(platform: Platform): number {
  return platform.logMemoryBytes ?? memoryOf(platform).retainedLogBytes;
}

/** The functions that build a database from a bbolt file. */
export function importTools(platform: Platform): Pick<IncomingDeps, 'open' | 'importDatabase'> {
  const open = (path: string): StoredBackend => platform.openBackend(path, false);
  const here: ImportDatabase = (options) =>
    importHere(platform.files, open)({ ...options, workingBytes: platform.memory?.importBytes });
  return { open, importDatabase: platform.importDatabase ?? here };
}
