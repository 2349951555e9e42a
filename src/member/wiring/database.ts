/** Step 3 of building a member: the flusher, the compactor, maintenance and database snapshots. */
import { assert } from '#core/base/assert.ts';
import { AlarmType } from '#core/gen/rpc.ts';
import { storedStorageVersion } from '#core/membership/versions.ts';
import type { CopyCheck } from '#core/mvcc/backend.ts';
import type { Integrity } from '#server/integrity/integrity.ts';
import { BacklogHold } from '#server/state/backlog-hold.ts';
import { Compactor } from '#server/state/compactor.ts';
import { RevisionHolds } from '#server/state/revision-holds.ts';
import { streamSnapshot } from '#server/state/worker-snapshot.ts';
import { WorkerJob } from '#server/state/worker-job.ts';
import { Flusher } from '#server/state/flusher.ts';
import { SnapshotSpace } from '#server/state/snapshot-space.ts';
import { WalTrimmer } from '#server/state/wal-trimmer.ts';
import type { BackupWriter } from '#adapters/backup/writer.ts';
import { handOver } from '#server/api/leadership.ts';
import { MaintenanceApi } from '#server/api/maintenance-api.ts';
import { copyCheck } from '#server/integrity/copy-check.ts';
import { DatabaseSnapshots } from '#adapters/storage/bbolt/database-snapshots.ts';
import { GatheredCrc32c } from '#adapters/storage/checksums.ts';
import { appliedRows, stampApplied } from '#server/state/applied-state.ts';
import { memoryOf } from '../bootstrap/member-state.ts';
import { appliedNow } from './consensus.ts';
import type { EarlierSteps } from './integrity.ts';
import type { MemberDeps } from './member-deps.ts';
import { compactionMetrics } from './metrics/metrics.ts';
import type { Services } from './services.ts';

/** WAL writes queue behind a commit on a disk with limited IOPS, so commits are small (ADR 5). */
const FLUSH_BYTES = 512 * 1024;

/** A compaction's hash reads the entire database. Above this size it is computed only if members compare it. */
const HASHED_BYTES_MAX = 64 * 1024 ** 2;

/** Above this share of the quota a compaction runs at full speed, because a delay could raise NOSPACE. */
const PACED_QUOTA_SHARE_MAX = 0.9;

export interface Database {
  readonly flusher: Flusher;
  readonly compactor: Compactor;
  readonly maintenance: MaintenanceApi;
  readonly snapshots: DatabaseSnapshots;
  readonly snapshotSpace: SnapshotSpace | undefined;
}

export function makeDatabase(made: EarlierSteps, integrity: Integrity): Database {
  const { deps, state, consensus, services } = made;
  const { config, clock, logger, metrics, platform } = deps;
  const { store, buffer, cluster } = state;
  const { jobs, server } = services;
  const flusher = makeFlusher(made, integrity);
  const snapshotSpace = makeSnapshotSpace(made);
  return {
    flusher,
    snapshotSpace,
    compactor: new Compactor({
      jobs,
      logger: logger.child('compactor'),
      nextJob: () =>
        store.compactionJob(
          config.featureGates.CompactHashCheck || state.backend.sizeInUseBytes() <= HASHED_BYTES_MAX,
          new GatheredCrc32c(),
        ),
      holds: new RevisionHolds({
        clock,
        compactRev: () => store.compactRev,
        isShortOfSpace: () => needsSpace(services),
      }),
      flusher,
      pendingBytes: () => buffer.bytes,
      isShortOfSpace: () => services.volumes?.isNearlyFull === true,
      needsSpace: () => needsSpaceSoon(services),
      rewriteBytesMax: () => services.volumes?.rewriteBytesMax,
      writes: () => store.totals.puts + store.totals.deletes,
      lastSyncMs: () => 1000 * metrics.disk.walFsyncDuration.last,
      lastCommitMs: () => 1000 * metrics.disk.backendCommitDuration.last,
      monotonicMs: () => clock.monotonicMs(),
      metrics: compactionMetrics(metrics, clock),
      pauses: config.compactionPauses,
      onUncaught: deps.onUncaught,
    }),
    maintenance: new MaintenanceApi(
      services.server,
      flusher,
      {
        hashDuration: metrics.mvcc.hashDuration,
        hashRevDuration: metrics.mvcc.hashRevDuration,
        backendDefragDuration: metrics.disk.backendDefragDuration,
        defragInflight: metrics.disk.defragInflight,
      },
      copyCheckOf(deps),
    ),
    snapshots: new DatabaseSnapshots({
      files: platform.files,
      dir: state.databaseDir,
      buffer,
      jobs,
      clock,
      space: snapshotSpace,
      get pinnedBytesMax() {
        return memoryOf(platform).snapshotPinBytes;
      },
      threads: {
        write: (local, path, meta) =>
          server.disk.isWalDeleted ? local : new WorkerJob(server, { kind: 'snapshot', path, meta }, local),
        // A thread opens the database by its name, which may now be that of another file.
        stream: (order) => (server.disk.isWalDeleted ? undefined : streamSnapshot(server, order)),
        databaseBytes: () => state.backend.sizeBytes(),
      },
      meta: () => {
        // The buffer may hold a part of an entry. The backup's last upload, for example, must not store that.
        if (flusher.isAbandoned) throw new Error('cannot take a snapshot: the member has failed');
        return appliedRows(appliedNow(consensus), cluster.version);
      },
      version: () => storedStorageVersion(cluster.version) ?? '',
      seconds: metrics.disk.backendSnapshotDuration,
    }),
  };
}

function needsSpaceSoon(services: Services): boolean {
  const { core, limits } = services.server;
  if (needsSpace(services) || services.volumes?.isNearlyFull === true) return true;
  return core.quotaUsedBytes() > limits.quotaBytes * PACED_QUOTA_SHARE_MAX;
}

function needsSpace({ volumes, server }: Services): boolean {
  return server.alarms.isActive(AlarmType.NOSPACE) || (volumes?.availableBytes ?? Infinity) <= 0;
}

/** See QuotaMonitorOptions.rewrite. A copy that cannot be verified is not made automatically. */
export function autoDefragment(deps: MemberDeps, maintenance: MaintenanceApi): (() => Promise<void>) | undefined {
  if (!deps.config.autoDefrag || copyCheckOf(deps) === undefined) return undefined;
  return () => maintenance.rewriteDatabase();
}

function copyCheckOf({ copyVerifier, platform }: MemberDeps): CopyCheck | undefined {
  const verifier = copyVerifier ?? platform.verifier;
  return verifier && copyCheck(verifier);
}

function makeSnapshotSpace({ deps, state, services: { volumes } }: EarlierSteps): SnapshotSpace | undefined {
  const fileBytes = (): number => state.backend.sizeBytes();
  return volumes && new SnapshotSpace({ clock: deps.clock, logger: deps.logger.child('disk'), volumes, fileBytes });
}

export function makeWalTrimmer(
  { deps, state, consensus, services: { volumes } }: EarlierSteps,
  flusher: Flusher,
  backup: BackupWriter | undefined,
): WalTrimmer | undefined {
  if (volumes === undefined) return undefined;
  return new WalTrimmer({
    clock: deps.clock,
    logger: deps.logger.child('disk'),
    volumes,
    log: state.log,
    compactor: consensus.logCompactor,
    flusher,
    backedUpIndex: () => (backup !== undefined && consensus.node.isLeader ? (backup.written?.index ?? 0) : Infinity),
  });
}

export function makeBacklogHold(
  { deps, state, consensus, services: { volumes } }: EarlierSteps,
  backup: BackupWriter | undefined,
): BacklogHold | undefined {
  if (volumes === undefined || backup === undefined) return undefined;
  return new BacklogHold({
    clock: deps.clock,
    logger: deps.logger.child('disk'),
    quotaBytes: deps.config.quotaBytes,
    storageLimitBytes: deps.config.backup?.storageLimitBytes ?? Infinity,
    fileBytes: () => state.backend.sizeBytes(),
    volumes,
    log: state.log,
    storedIndex: state.applied.index,
    backup: backup.progress,
    isLeader: () => consensus.node.isLeader,
  });
}

function makeFlusher({ deps, state, consensus, services }: EarlierSteps, integrity: Integrity): Flusher {
  const { config, clock, metrics, onFatal } = deps;
  const { backend, buffer, cluster, store } = state;
  const { applyLoop, logCompactor } = consensus;
  const { volumes, server } = services;
  const { readers } = server;
  /** The applied state of the running flush. */
  let flushing = state.applied;
  let hasChanges = false;
  const flusher: Flusher = new Flusher(
    {
      intervalMs: config.backendBatchIntervalMs,
      flushBytes: FLUSH_BYTES,
      get pendingBytesMax() {
        return memoryOf(deps.platform).writeBufferBytes;
      },
    },
    {
      backend,
      buffer,
      clock,
      log: consensus.logBarrier,
      stamp: () => {
        flushing = appliedNow(consensus);
        hasChanges = buffer.bytes > 0;
        stampApplied(buffer, flushing, cluster.version);
        return { appliedIndex: flushing.index };
      },
      onFlushed: (index) => {
        assert(flushing.index === index, 'a flush of another index', { index, stamped: flushing.index });
        volumes?.committed();
        logCompactor.flushed(index, flushing.confState);
        // The pages that a commit frees become reusable only after the next, and under NOSPACE no client may cause one.
        if (hasChanges && volumes?.isTight === true) flusher.flushLater();
        if (readers !== undefined && store.keyCount > readers.keysMin) readers.prepare();
        integrity.savePeers();
        applyLoop.resume();
      },
      hasRoom: () => volumes?.hasSpaceToCommit() !== false,
      onNoSpace: (error, lastedMs) => onNoSpaceChange(deps, services, error, lastedMs),
      onError: (error) => onFatal('failed to write the database', error),
      metrics: metrics.disk,
      progress: services.commitProgress,
    },
  );
  return flusher;
}

/**
 * Handles FlusherDeps.onNoSpace. With `error`, commits have been failing for `lastedMs`. Without, they succeed again.
 */
function onNoSpaceChange(
  deps: MemberDeps,
  { volumes, server }: Services,
  error: Error | undefined,
  lastedMs: number,
): void {
  const logger = deps.logger.child('backend');
  const after = `${Math.round(lastedMs / 1000)}s`;
  if (volumes !== undefined) volumes.isRefused = error !== undefined;
  if (error !== undefined) deps.onNoSpace?.(error);
  if (error === undefined) {
    logger.info('the disk takes the database again', { after });
    return;
  }
  if (lastedMs > 0) {
    logger.error('the disk still does not take the database; it is full or broken', { error: error.message, after });
    return;
  }
  logger.warn('cannot write the database; retrying until the disk has space', { error: error.message });
  // This disk is full, so a member with free space should lead.
  void handOver(server);
}
