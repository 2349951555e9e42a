/** Starts a complete server in this process. The command, the package's startServer() and tests use it. */
import { randomBytes } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { openBackup, type OpenedBackup } from './wiring/backup.ts';
import type { BootstrapRecord } from './wiring/bootstrap-record.ts';
import { planMemory, type MemoryPlan } from '#server/memory-plan.ts';
import { Scope } from '#server/scope.ts';
import { endsWithin } from '#server/sleep.ts';
import { findInitialCluster } from './bootstrap/initial-members.ts';
import { clientLimits } from './frontend/client-limits.ts';
import { FrontEnd } from './frontend/front-end.ts';
import { importHere, importInThread } from './migrate/import-database.ts';
import { copyInThread } from '#adapters/workers/copy-thread.ts';
import { openReaderThreads } from '#adapters/workers/reader-threads.ts';
import { openStorageThread } from '#adapters/workers/storage-thread.ts';
import { threadVerifier, verifyFileInThread } from '#adapters/workers/verify-thread.ts';
import type { BackupSource } from './bootstrap/repair/repair.ts';
import { collectIntegrityMetrics } from './wiring/metrics/integrity-metrics.ts';
import { Listeners } from './frontend/listeners.ts';
import { LocalMember } from './wiring/local-member.ts';
import type { DataSources, Platform, RepairOptions } from './bootstrap/member-state.ts';
import { collectMemoryMetrics, logMemoryPlan } from './wiring/metrics/memory-metrics.ts';
import { collectServerMetrics } from './wiring/metrics/metrics.ts';
import { collectWaitMetrics } from './wiring/metrics/wait-metrics.ts';
import { Monitoring } from './frontend/monitoring.ts';
import { MemoryMonitor } from './wiring/memory-monitor.ts';
import { FailureReports } from './wiring/failure-reports.ts';
import { httpPeerNetwork, type PeerNetworkDeps } from './wiring/peer-network.ts';
import { startSelfChecks } from './wiring/self-checks.ts';
import type { ConfigFile } from './wiring/start-check.ts';
import { completeRestore } from './restore/restored-start.ts';
import { logSettings } from './wiring/metrics/settings-log.ts';
import { secureEndpoints } from './frontend/secure-endpoints.ts';
import type { StaleDataCheck } from './wiring/stale-data-check.ts';
import { transportClass, type TransportName } from './frontend/transport-class.ts';
import type { CallTracer } from '#adapters/observability/call-tracer.ts';
import { createEtcdMetrics, type EtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { registerProcessMetrics } from '#adapters/observability/process-metrics.ts';
import { NameLookup } from '#adapters/peer/name-lookup.ts';
import { flockHolder } from '#adapters/platform/flock-holder.ts';
import { availableMemoryBytes, memoryLimitBytes } from '#adapters/platform/memory-limit.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { volumeSpace } from '#adapters/platform/volume.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { TimeBudget } from '#core/ports/time-budget.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { warmIndex } from '#adapters/storage/database/warm-index.ts';
import { takeOuterLock } from './bootstrap/directory/outer-lock.ts';

export type { TransportName } from './frontend/transport-class.ts';

/** How long running calls may take to finish when the server stops. The process must exit within 1.5 s. */
const STOP_GRACE_MS = 800;
/** How long a failed start waits for its resources to close, so that a hung disk cannot hide its error. */
const CLOSE_DEADLINE_MS = 5000;

export interface RunningServer {
  readonly member: LocalMember;
  /** The port of each listen-client-url, in their order; 0 for a unix socket. */
  readonly clientPorts: readonly number[];
  stop(): Promise<void>;
}

export interface StartParts {
  readonly logger: RootLogger;
  /** Called at most once, after an unrecoverable failure. The caller must then end the server. */
  readonly onFatal: (what: string, error: Error) => void;
  /** Exceptions in the member's timers and state machines are reported to onFatal. Default: they reach the process. */
  readonly catchesExceptions?: boolean | undefined;
  /** The process runs only this server, which may therefore force garbage collections when memory is short. */
  readonly ownsProcess?: boolean | undefined;
  /** Cancels the start, which then rejects with the signal's reason. It has no effect once the start has resolved. */
  readonly signal?: AbortSignal | undefined;
  /** Called at most once, when the member has found damaged data. The next start repairs it. Default: onFatal is called. */
  readonly onDamage?: (() => void) | undefined;
  /** For a caller that may end the process without stop(): see RunMark.stopRequested(). */
  readonly onRunMark?: RepairOptions['onRunMark'];
  /** Called once this member was removed from the cluster and its peers know it. The server can then be stopped. */
  readonly onRemoved?: (() => void) | undefined;
  /**
   * Both transports speak the same gRPC. quorate's own framing (`h2`, the default) takes a fraction of the time per
   * call.
   */
  readonly transport?: TransportName | undefined;
  /** The file that `config` was read from. The member checks periodically that it could start from it again. */
  readonly configFile?: ConfigFile | undefined;
}

/**
 * Resolves when client requests can succeed. If the server cannot start, rejects with a one-line Error and leaves
 * nothing open.
 */
export async function runServer(config: ServerConfig, deps: StartParts): Promise<RunningServer> {
  const { signal } = deps;
  signal?.throwIfAborted();
  const scope = new Scope();
  const cancel = (): void => scope.abort(signal?.reason);
  signal?.addEventListener('abort', cancel);
  try {
    return await openServer(config, deps, scope);
  } catch (error) {
    const reason: unknown = scope.signal.aborted ? scope.signal.reason : error;
    await endsWithin(new NodeClock(), CLOSE_DEADLINE_MS, scope.close()).catch(() => {});
    throw reason;
  } finally {
    signal?.removeEventListener('abort', cancel);
  }
}

/** What the member and its front end share. */
interface Environment extends PeerNetworkDeps {
  readonly scope: Scope;
  /** Owns the periodic work that a stop ends first: the self-checks and the bootstrap record. */
  readonly periodic: Scope;
  readonly registry: MetricRegistry;
  readonly failures: FailureReports;
  readonly memory: MemoryPlan;
  readonly monitor: MemoryMonitor;
}

async function openServer(config: ServerConfig, deps: StartParts, scope: Scope): Promise<RunningServer> {
  const { logger, configFile } = deps;
  logSettings(logger.child('server'), config);
  const memory = memoryPlanOf(config, logger);
  const failures = new FailureReports(deps.onFatal, deps.catchesExceptions === true);
  const { onFatal, onUncaught } = failures;
  const clock = failures.guard(new NodeClock());
  const registry = new MetricRegistry();
  const metrics = createEtcdMetrics(registry);
  scope.defer(registerProcessMetrics(registry));
  const names = new NameLookup();
  const { lookup } = names;
  const tls = await secureEndpoints(config, { clock, logger, lookup });
  const { pool, refusals } = clientLimits(clock, logger, registry, memory);
  const ownsProcess = deps.ownsProcess === true;
  const monitor = scope.own(
    new MemoryMonitor({ clock, logger: logger.child('server'), plan: memory, pool, ownsProcess }),
  );
  const limits = { refusals, pool };
  const listeners = scope.own(await Listeners.bind(config, tls.client, logger.child('listener'), limits));
  const transport = await transportClass(deps.transport ?? 'h2');
  const common = { config, clock, logger, registry, metrics };
  const monitoring = new Monitoring({ ...common, transport, pool, refusals });
  scope.defer(() => monitoring.stop(0));
  listeners.openToProbes(monitoring.sinks);

  const periodic = scope.child();
  const environment = { scope, periodic, failures, clock, logger, registry, metrics, names, tls: tls.peer, onUncaught };
  const { member, backup } = await openMember(config, deps, { ...environment, memory, monitor });
  monitor.forwardedBytes = () => member.server.node.admission.forwardedBytes;
  monitor.leases = () => member.server.lessor.size;

  const tracer = await callTracer(config, logger);
  scope.defer(() => tracer?.stop(0));
  const frontEnd = new FrontEnd({
    ...common,
    member,
    monitoring,
    transport,
    pool,
    refusals,
    tracer,
    tls: tls.client,
    lookup,
    listBackup: backup?.list,
    onFatal,
  });
  scope.defer(() => frontEnd.stop(0));
  collectMemberMetrics(config, registry, metrics, member);
  collectMemoryMetrics(registry, memory, member, pool);
  periodic.defer(collectWaitMetrics(registry, { member, pool, frontEnd, loop: performance.nodeTiming }));
  monitoring.onSelfCheckRequest = startSelfChecks({
    ...common,
    scope: periodic,
    configFile,
    member,
    backup,
    names,
    tls: tls.peer,
  });
  await member.start();
  if (config.auth.rootPasswordFile !== undefined) await member.requireAuthentication(config.auth.rootPasswordFile);
  frontEnd.usage.start();
  listeners.openToClients(frontEnd.sinks);
  // etcd's line, for which testcontainers waits.
  logger.info('grpc service status changed', { service: '', status: 'SERVING' });
  logger.info('ready to serve client requests');
  // An abort after the last wait has ended the member's periodic work. No request has been read yet.
  scope.signal.throwIfAborted();

  const stop = async (): Promise<void> => {
    try {
      await periodic.close();
      await member.handOver();
      listeners.close();
      await Promise.all([frontEnd.stop(STOP_GRACE_MS), monitoring.stop(STOP_GRACE_MS)]);
      await Promise.all([tracer?.stop(), member.stop()]);
    } finally {
      await scope.close();
    }
  };
  let stopped: Promise<void> | undefined;
  return { member, clientPorts: listeners.clientPorts, stop: () => (stopped ??= stop()) };
}

function memoryPlanOf({ readerThreads, backup }: ServerConfig, logger: RootLogger): MemoryPlan {
  const availableBytes = memoryLimitBytes();
  const hasBackup = backup !== undefined;
  const plan = planMemory({ availableBytes, cpus: availableParallelism(), readerThreads, hasBackup });
  logMemoryPlan(logger.child('server'), plan);
  return plan;
}

/** Opens the member and its backup, and makes the checks that must precede its start. */
async function openMember(
  config: ServerConfig,
  deps: StartParts,
  environment: Environment,
): Promise<{ member: LocalMember; backup: OpenedBackup | undefined }> {
  const { scope, periodic, failures, clock, logger, registry, metrics } = environment;
  const { onFatal, onUncaught } = failures;
  const platform = nodePlatform(config, environment);
  const network = httpPeerNetwork(config, environment);
  const staleCheck = await staleDataCheck(config, platform, { logger, onFatal });
  const backup = await openBackup(config, { scope, clock, logger, registry, staleCheck });
  const record = await bootstrapRecord(config, logger, periodic.signal);
  const member = await LocalMember.open({
    scope,
    config,
    platform,
    network,
    clock,
    logger,
    metrics,
    onFatal,
    onUncaught,
    onRemoved: deps.onRemoved,
    onDamage: deps.onDamage,
    onRunMark: (mark) => {
      failures.runMark = mark;
      deps.onRunMark?.(mark);
    },
    copyVerifier: { verifyFile: verifyFileInThread },
    backup: backup?.makeWriter,
    backupSource: backupSource(config),
    restorer: await restorer(config, logger),
    askRecord: record && (() => record.initialClusterState()),
    checkBackup: checkBackup(config, logger),
    findInitialCluster: (startConfig, signal) => findInitialCluster(startConfig, { clock, logger, signal }),
  });
  failures.flusher = member.flusher;
  await completeRestore(member.state);
  await staleCheck?.beforeStart(member, backup?.list, scope.signal);
  await record?.add(member.state);
  return { member, backup };
}

function collectMemberMetrics(
  { featureGates }: ServerConfig,
  registry: MetricRegistry,
  metrics: EtcdMetrics,
  member: LocalMember,
): void {
  const labels = { featureGates, etcdVersion: ETCD_COMPAT_VERSION, nodeVersion: process.version };
  collectServerMetrics(registry, metrics, member, labels);
  collectIntegrityMetrics(registry, member.integrity, member.state.repairs, member.raft);
}

/** Loads the backup code only for a server that uses a backup. */
async function staleDataCheck(
  config: ServerConfig,
  { files }: Platform,
  { logger, onFatal }: Pick<StartParts, 'logger' | 'onFatal'>,
): Promise<StaleDataCheck | undefined> {
  if (config.backup === undefined && config.restoreFrom === undefined) return undefined;
  const loaded = await import('./wiring/stale-data-check.ts');
  return new loaded.StaleDataCheck({ config, files, logger: logger.child('backup'), onFatal });
}

/** Loads the Kubernetes client only for a server that uses it. */
async function bootstrapRecord(
  config: ServerConfig,
  logger: RootLogger,
  signal: AbortSignal,
): Promise<BootstrapRecord | undefined> {
  if (config.bootstrapConfigMap === undefined) return undefined;
  const loaded = await import('./wiring/bootstrap-record.ts');
  return loaded.BootstrapRecord.open(config, config.bootstrapConfigMap, logger.child('bootstrap'), signal);
}

/** Loads the restore code only with --restore-from. */
async function restorer(config: ServerConfig, logger: RootLogger): Promise<DataSources['restorer']> {
  const { restoreFrom } = config;
  if (restoreFrom === undefined) return undefined;
  const { removeInterrupted, restoreAtStart } = await import('./restore/restore-at-start.ts');
  return {
    cleanUp: () => removeInterrupted(config),
    restore: async (leaveMember, signal) =>
      restoreAtStart(config, restoreFrom, await directoryAccess(), logger.child('restore'), leaveMember, signal),
  };
}

/** Loads the backup code only for a member that is about to bootstrap. */
function checkBackup({ backup, dataDir }: ServerConfig, logger: RootLogger): DataSources['checkBackup'] {
  if (backup === undefined) return undefined;
  return async (cluster, signal) => {
    const { checkBackupUnused } = await import('./restore/bootstrap-guard.ts');
    await checkBackupUnused({ dataDir, url: backup.to, logger: logger.child('bootstrap') }, cluster, signal);
  };
}

async function directoryAccess(): Promise<DirectoryAccess> {
  return (await import('./offline/offline-member.ts')).directoryAccess;
}

/** Loads the restore code only for a repair. */
function backupSource({ backup, dataDir }: ServerConfig): BackupSource | undefined {
  if (backup === undefined) return undefined;
  return async (range, use, signal) =>
    (await import('./restore/state-from-backup.ts')).stateFromBackup(
      backup,
      dataDir,
      await directoryAccess(),
      range,
      use,
      signal,
    );
}

/** Loads the tracing libraries only if tracing is on, because most servers do without. */
async function callTracer({ tracing }: ServerConfig, logger: RootLogger): Promise<CallTracer | undefined> {
  if (tracing === undefined) return undefined;
  const loaded = await import('#adapters/observability/call-tracer.ts');
  logger.info('distributed tracing setup enabled', { ...tracing });
  return new loaded.CallTracer(tracing, logger.child('tracing'));
}

/** The platform of a real server: Node's file system, LMDB and worker threads. */
function nodePlatform({ unsafeNoFsync }: ServerConfig, { memory, monitor }: Environment): Platform {
  const time = new TimeBudget();
  const files = new NodeFileSystem({ unsafeNoFsync });
  const importOnMain = importHere(files, (path) =>
    openDatabase({ path, noSync: unsafeNoFsync, noJournal: true, time }),
  );
  return {
    files,
    flockHolder,
    takeOuterLock,
    openBackend: (path, noSync) => openDatabase({ path, noSync, availableMemoryBytes, time, copy: copyInThread }),
    warmIndex: (path, signal) => warmIndex(path, availableMemoryBytes(), signal),
    openReaders: openReaderThreads,
    openStorageWorker: openStorageThread,
    verifier: threadVerifier,
    importDatabase: (options) =>
      (memory.hasImportThread ? importInThread : importOnMain)({ ...options, workingBytes: memory.importBytes }),
    volume: volumeSpace,
    memory,
    wal: { checkGarbage: () => monitor.checkGarbage() },
    time,
    nonce: () => randomBytes(8).readBigUInt64BE(),
  };
}
