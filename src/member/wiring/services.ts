/** Step 2 of building a member: the client-facing services and the background tasks. */
import { join, dirname } from 'node:path';
import type { AuthDeps } from '#core/apply/auth-command.ts';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import { AuthApi } from '#server/api/auth-api.ts';
import { Authenticator } from '#server/callers/authenticator.ts';
import { ClusterApi } from '#server/api/cluster-api.ts';
import { ServerCore, type CoreDeps, type Server } from '#server/core.ts';
import { StallDetector } from '#server/disk/stall-detector.ts';
import { WriteProgress } from '#server/disk/write-progress.ts';
import { sleep } from '#server/sleep.ts';
import { JobRunner } from '#server/job-runner.ts';
import { BackgroundTasks } from '#server/background/background-tasks.ts';
import { LeaseApi } from '#server/api/lease-api.ts';
import { SimpleTokenProvider, type TokenProvider } from '#server/callers/token-provider.ts';
import { withCopyCredit } from '#server/state/copy-credit.ts';
import { RangeGate } from '#server/state/range-gate.ts';
import { VolumeGuard } from '#server/state/volume-guard.ts';
import { WorkerHistory } from '#server/state/worker-history.ts';
import { WatchDriver } from '#server/state/watch-driver.ts';
import { WatchSource } from '#server/state/watch-source.ts';
import { probeDisk } from '#adapters/storage/disk-probe.ts';
import { DEFAULT_WATCH_HUB_OPTIONS, WatchHub } from '#core/watch/watch-hub.ts';
import { authParts, type AuthPlatform } from './auth.ts';
import { newRandom, type Consensus } from './consensus.ts';
import type { MemberDeps } from './member-deps.ts';
import { memoryOf, type MemberState, type Platform } from '../bootstrap/member-state.ts';
import { coreLimits, backgroundTaskOptions, requestMs } from './raft-settings.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { StatVolume } from '#core/ports/volume.ts';

/** Twice the transport's drain threshold, so that a stream that was full always gets a drain notification. */
const STREAM_BACKLOG_BYTES_MIN = 256 * 1024;
/** How often a request checks whether its token's log entry is applied. */
const TOKEN_POLL_MS = 10;

export interface Services {
  readonly jobs: JobRunner;
  readonly volumes: VolumeGuard | undefined;
  /** The flusher reports its commits here. */
  readonly commitProgress: WriteProgress;
  readonly authParts: AuthDeps;
  readonly server: Server;
  readonly watchDriver: WatchDriver;
  readonly hub: WatchHub;
  readonly workerHistory: WorkerHistory | undefined;
  readonly clusterApi: ClusterApi;
  readonly leaseApi: LeaseApi;
  readonly authApi: AuthApi;
  readonly background: BackgroundTasks;
}

export function makeServices(deps: MemberDeps, auth: AuthPlatform, state: MemberState, consensus: Consensus): Services {
  const { config, clock, logger, platform } = deps;
  const { buffer } = state;
  const { proposals, time } = consensus;
  const forApplying = authParts(state.auth, config.auth, auth);
  const tokens = auth.jwt ?? simpleTokens(deps, auth, forApplying, consensus);
  const jobs = new JobRunner(clock, time);
  const volumeLogger = logger.child('disk');
  const volumes = volumeGuard(platform, state, config.walDir, { clock, logger: volumeLogger });
  const commitProgress = new WriteProgress();
  const memory = memoryOf(platform);
  const readers = platform.openReaders?.(state.backend, memory, logger.child('readers'));
  const rangeGate = new RangeGate(clock, readers);
  rangeGate.warmUp(state.backend, logger.child('backend'));
  const coreDeps: CoreDeps = {
    memberId: state.memberId,
    clusterId: state.clusterId,
    backend: state.backend,
    store: state.store,
    lessor: state.lessor,
    alarms: state.alarms,
    cluster: state.cluster,
    auth: state.auth,
    node: consensus.node,
    transport: consensus.transport,
    calls: consensus.calls,
    applyLoop: consensus.applyLoop,
    requestIds: consensus.requestIds,
    proposals,
    serverVersion: ETCD_COMPAT_VERSION,
    limits: coreLimits(config, memory, deps.rangeChunkBytes),
    jobs,
    authenticator: new Authenticator({
      store: state.auth,
      tokens,
      certificateNames: config.auth.certificateNames,
      snapshotRole: config.auth.snapshotRole,
      partialRanges: config.auth.partialRanges,
    }),
    clock,
    logger: logger.child('server'),
    pendingDataBytes: () => buffer.dataBytes,
    disk: makeStallDetector(deps, state, commitProgress),
    volumes,
    readers,
    rangeGate,
    storage:
      memory.hasStorageThread && config.readerThreads !== 0
        ? platform.openStorageWorker?.(state.backend, logger.child('backend'))
        : undefined,
  };
  const server: Server = { ...coreDeps, core: new ServerCore(coreDeps) };
  const watchDriver = new WatchDriver(clock, time, newRandom(deps, state), config.watchProgressNotifyMs);
  const { store } = server;
  const workerHistory =
    readers && new WorkerHistory({ clock, jobs, logger: server.logger, store, readers }, () => watchDriver.wake());
  return {
    jobs,
    volumes,
    commitProgress,
    authParts: forApplying,
    server,
    watchDriver,
    hub: makeHub(deps, server, consensus, watchDriver, workerHistory),
    workerHistory,
    clusterApi: new ClusterApi(server, sha1),
    leaseApi: new LeaseApi(server),
    authApi: new AuthApi({
      ...server,
      store: state.auth,
      hasher: auth.hasher,
      tokens,
      randomToken: auth.newTokenPrefix,
      base64: (bytes) => Buffer.from(bytes).toString('base64'),
    }),
    background: new BackgroundTasks(server, backgroundTaskOptions(config)),
  };
}

function makeStallDetector(deps: MemberDeps, state: MemberState, commits: WriteProgress): StallDetector {
  const probePath = join(state.databaseDir, 'quorate.mdb-probe');
  return new StallDetector({
    clock: deps.clock,
    logger: deps.logger.child('disk'),
    electionMs: deps.config.electionMs,
    wal: state.walProgress,
    commits,
    commitBytes: () => state.buffer.flushingBytes,
    checkWalDeleted: (done) => state.log.checkDeleted?.(done),
    probe: (onStep) => probeDisk(deps.platform.files, probePath, onStep),
  });
}

function simpleTokens(
  { clock, config }: MemberDeps,
  auth: AuthPlatform,
  { tokens }: AuthDeps,
  { applyLoop }: Consensus,
): TokenProvider {
  return new SimpleTokenProvider({
    tokens,
    monotonicMs: () => clock.monotonicMs(),
    newPrefix: auth.newTokenPrefix,
    appliedIndex: () => applyLoop.appliedIndex,
    pause: () => sleep(clock, TOKEN_POLL_MS),
    waitMs: requestMs(config),
  });
}

function makeHub(
  { config, clock, platform, largeWrites, missedIndexBytesMax }: MemberDeps,
  server: Server,
  { node, applyLoop }: Consensus,
  driver: WatchDriver,
  workerHistory: WorkerHistory | undefined,
): WatchHub {
  const { store, clusterId, memberId } = server;
  const headers = {
    clusterId,
    memberId,
    get raftTerm() {
      return node.term;
    },
    get leaderId() {
      return node.leader;
    },
  };
  const memory = memoryOf(platform);
  const options = {
    ...DEFAULT_WATCH_HUB_OPTIONS,
    missedIndexBytesMax: missedIndexBytesMax ?? memory.consumers['watch-index'],
    get hubBacklogBytesMax() {
      return memory.watchBacklogBytes;
    },
    ...(largeWrites === undefined ? {} : { revisionEventsMax: largeWrites.units }),
    fragmentBytes: config.maxRequestBytes + 512 * 1024,
    streamBacklogBytesMin: STREAM_BACKLOG_BYTES_MIN,
  };
  const hub = new WatchHub(new WatchSource(store, workerHistory), headers, options, () => driver.wake());
  // A compaction may be waiting for watchers to receive the history that it removes.
  hub.onDelivered = () => clock.soon(() => applyLoop.resume());
  return hub;
}

// Selects the volumes whose free space a member checks before it accepts writes.

/** undefined if the platform does not report free space. */
function volumeGuard(
  { volume }: Platform,
  { databaseDir, backend, buffer, store, log }: MemberState,
  walDir: string,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): VolumeGuard | undefined {
  if (volume === undefined) return undefined;
  // A WAL beside the database is taken to be on the same volume.
  const dirs = dirname(walDir) === dirname(databaseDir) ? [databaseDir] : [databaseDir, walDir];
  const copyBytes = (): number => backend.copyBytes?.() ?? 0;
  const database = withCopyCredit(() => volume(databaseDir), copyBytes, clock);
  return new VolumeGuard({
    clock,
    logger,
    volumes: new Map(
      dirs.map((dir): [string, StatVolume] => [dir, dir === databaseDir ? database : () => volume(dir)]),
    ),
    pendingBytes: () => buffer.bytes + buffer.flushingBytes,
    liveKeys: () => store.liveKeys(),
    fileBytes: () => backend.sizeBytes(),
    logUsage: () => log.usage(),
    freePages: () => backend.freePages?.(),
    reusableBytes: () => Math.max(0, backend.sizeBytes() - backend.sizeInUseBytes()),
  });
}
